package backup

import (
	"fmt"
	"maps"
	"regexp"
	"slices"

	"holdfast/internal/host/atomicfile"
)

// Prune keeps the newest keep complete backups, and the last complete backup of each chain. An incomplete
// backup stays wherever a complete one would, but does not count. Prune removes the other backups, and
// then the files that no backup needs.
func (d *Dir) Prune(keep int) error {
	for _, r := range d.beyond(keep) {
		if err := d.removeManifest(r); err != nil {
			return err
		}
		fmt.Fprintf(d.report, "removed backup %s\n", r.name)
	}
	return d.removeUnneeded()
}

// beyond returns the backups that Prune removes, oldest first.
func (d *Dir) beyond(keep int) (surplus []run) {
	sizes := make(map[string]int64)
	served := make(map[int]bool) // the chains that have a complete backup
	for _, r := range slices.Backward(d.runs) {
		if keep <= 0 && served[r.chain] {
			surplus = append(surplus, r)
			continue
		}
		m, err := d.manifest(r)
		if err == nil {
			_, err = d.measure(r.dataFiles(m), sizes)
		}
		if err == nil {
			keep, served[r.chain] = keep-1, true
		}
	}
	slices.Reverse(surplus)
	return surplus
}

func (d *Dir) removeManifest(r run) error {
	if err := d.files.root.Remove(r.manifestFile()); err != nil {
		return err
	}
	d.runs = slices.DeleteFunc(d.runs, func(other run) bool { return other == r })
	return nil
}

// removeUnneeded removes the files that no backup needs.
func (d *Dir) removeUnneeded() error {
	unneeded, err := d.storedData()
	if err != nil {
		return err
	}
	for _, r := range d.runs {
		m, err := d.manifest(r)
		if err != nil {
			fmt.Fprintf(d.report, "warning: %v; no data is removed while that backup is kept; delete that file, or replace it from a copy\n", err)
			return nil
		}
		for _, name := range r.dataFiles(m) {
			delete(unneeded, name)
		}
	}
	// A manifest must not come back after a power loss, without its files.
	if err := atomicfile.SyncDir(d.files.path(manifestsDir)); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(unneeded)) {
		if err := d.files.root.Remove(name); err != nil {
			return err
		}
	}
	return nil
}

// storedData returns the set of the checkpoints and parts that the directory has. Its size does not depend
// on what the manifests claim.
func (d *Dir) storedData() (map[string]bool, error) {
	stored := make(map[string]bool)
	for dir, ours := range map[string]*regexp.Regexp{checkpointsDir: backupName, entriesDir: partName} {
		names, err := d.files.names(dir)
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			if ours.MatchString(name) {
				stored[dir+"/"+name] = true
			}
		}
	}
	return stored, nil
}

// discard removes the files of a failed run, which may have filled the node's own disk. A file stays
// if it has repaired an older backup. What cannot be removed is left to Prune.
func (d *Dir) discard(added []string) {
	unneeded := make(map[string]bool)
	for _, name := range added {
		unneeded[name] = true
	}
	for _, r := range d.runs {
		m, err := d.manifest(r)
		if isFault(err) {
			continue
		}
		if err != nil {
			return
		}
		for _, name := range r.dataFiles(m) {
			delete(unneeded, name)
		}
	}
	for name := range unneeded {
		d.files.root.Remove(name)
	}
}
