package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/site"
	"holdfast/internal/host/atomicfile"
	"holdfast/internal/host/shell"
	"holdfast/internal/host/sitepath"
)

// fetcher copies into the directory what it has not seen: later deployments, edits on the machines, and keys that git
// has left out. It changes no machine. A file of the directory keeps its previous version unless that was deployed.
// An existing file outside the directory may belong to other sites too, so it stays as it is.
type fetcher struct {
	*search
	dir    string
	out    io.Writer
	secure bool // the directory has, or gets, shared files

	offers map[string][]offer // by the path in the directory
	gone   []string           // the paths of files that a later deployment has removed
}

// offer is a machine's version of a file.
type offer struct {
	*origin
	plan.Found
	path   string // on the machine
	shared bool
	edited bool
	wanted bool // the directory has not seen it
}

func fetch(ctx context.Context, options Options, connect connector) error {
	s, err := newSearch(options, connect)
	if err != nil {
		return err
	}
	defer s.connected.close()
	if err := s.run(ctx); err != nil {
		return fmt.Errorf("nothing was fetched:\n%w", err)
	}
	f := &fetcher{search: s, dir: options.Directory, out: options.Out, offers: map[string][]offer{}}
	lost := len(s.local) == 0
	_, shares := s.origins[0].Files[plan.ConfigDirectory+site.SharedFile]
	f.secure = sitepath.IsFile(filepath.Join(f.dir, site.SharedFile)) || (lost && shares)
	for _, o := range s.origins {
		if err := f.collect(o); err != nil {
			return on(o.member, err)
		}
	}
	if err := f.apply(); err != nil {
		return err
	}
	if err := f.completeGuesses(); err != nil {
		return err
	}
	if err := f.noteSeen(); err != nil {
		return err
	}
	if lost {
		if err := f.completeLost(); err != nil {
			return err
		}
	}
	if err := s.absence(); err != nil {
		return fmt.Errorf("the fetch is incomplete; repeat it when all machines take part:\n%w", err)
	}
	return nil
}

// collect notes the files of a machine.
func (f *fetcher) collect(o *origin) error {
	for path, found := range o.Files {
		name, isConfig := strings.CutPrefix(path, plan.ConfigDirectory)
		_, recorded := o.Record.Files[path]
		source, local := o.sources[name]
		if !isConfig || found.Default || (!recorded && (!local || source.Missing)) {
			continue
		}
		place, shared := f.placeOf(o, name)
		if !site.MayHave(name, shared && f.secure) {
			return fmt.Errorf("its record names the file %q, which no directory may have; nothing was fetched", name)
		}
		next := offer{origin: o, Found: found, path: path, shared: shared, edited: o.Edited(path)}
		// The directory has the shared files of every deployment in its history.
		later := !o.known && !(shared && slices.Contains(f.history.IDs(), o.Record.ID()))
		// A secret is needed even if no setting names it. An old store key still opens the archive's older times.
		leftOut := site.LeftOut(f.dir, filepath.Join(o.dir, name))
		needed := !sitepath.IsFile(place) && (source.Missing || o.sources == nil || leftOut || slices.Contains(markingFiles, name))
		secret := source.Secret || site.IsSecret(name) // a directory that lacks an include has no sources
		laterSecret := secret && !f.hasReplaced(o, path, hashOf(place))
		unseen := o.member.Unseen(path, found) && sitepath.IsFile(place) && (next.edited || laterSecret)
		next.wanted = later || needed || unseen
		f.offers[place] = append(f.offers[place], next)
		if own := filepath.Join(o.dir, name); later && shared && sitepath.IsFile(own) && !sitepath.Same(own, place) {
			f.gone = append(f.gone, own)
		}
	}
	for name, source := range o.sources {
		path := plan.ConfigDirectory + name
		base, hasBase := f.baseOf(o, path)
		removed := !o.known && o.Record.Files[path] == nil && (!hasBase || base != "")
		if removed && !source.Missing && source.Path == filepath.Join(o.dir, name) && !o.Edited(path) {
			f.gone = append(f.gone, source.Path)
		}
	}
	return nil
}

// hasReplaced reports whether a version of a file is from a later deployment than that of a machine.
func (f *fetcher) hasReplaced(o *origin, path, hash string) bool {
	for _, local := range f.local {
		last := local.member.Last
		if last.Supersedes(o.Record) && slices.Contains(last.Files[path], hash) {
			return true
		}
	}
	return false
}

// placeOf returns the path of a machine's file in the directory. It follows links, so a shared file stays shared.
func (f *fetcher) placeOf(o *origin, name string) (path string, shared bool) {
	shared = slices.Contains(o.Record.Shared, plan.ConfigDirectory+name)
	source, local := o.sources[name]
	if o.Record.ID() == "" {
		shared = f.seemsShared(o, name)
	}
	// Only a later deployment can have moved a file between a member's directory and the shared files.
	moved := !o.known && o.Record.ID() != "" && source.Shared != shared && f.secure && sitepath.Outside(name) == name
	switch {
	case local && !source.Missing && !moved:
		return resolved(source.Path), source.Shared
	case shared && f.secure:
		return resolved(filepath.Join(f.dir, name)), true
	}
	own := filepath.Join(o.dir, name)
	if source.Shared { // the link makes way for the member's own file
		return filepath.Join(resolved(filepath.Dir(own)), filepath.Base(own)), false
	}
	return resolved(own), false
}

// baseOf returns the hash that a file had when the directory last deployed or fetched, or "" if there was no such
// file. Only the copy of the machine's record has that. Git leaves the copy alone, so it may be from another time.
func (f *fetcher) baseOf(o *origin, path string) (hash string, ok bool) {
	last := o.member.Last
	if len(last.Files) == 0 || !f.history.EndsWith(last.ID(), o.member.Name) {
		return "", false
	}
	return strings.Join(last.Files[path], ""), true
}

// apply decides on all files before it writes the first.
func (f *fetcher) apply() error {
	versions := map[string][]offer{}
	for place, offers := range f.offers {
		current := currentOf(offers)
		if len(current) == 0 || (len(current) == 1 && current[0].Hash == hashOf(place)) {
			continue
		}
		for _, o := range current {
			if o.Content == nil {
				return fmt.Errorf("%s: %s is too large, and nothing was fetched; copy it to %s yourself", o.member, o.path, place)
			}
		}
		if len(current) > 1 && !current[0].chosen {
			return fmt.Errorf("%s and %s have different versions of %s, and nothing was fetched; name the host of the one that counts with --from",
				current[0].member.Name, current[1].member.Name, place)
		}
		if rival := f.absentRival(current[0]); rival != "" && sitepath.IsFile(place) && !current[0].chosen {
			return fmt.Errorf("%s has missed this directory's deployment to %s, so they may have different versions of %s, and nothing was fetched; "+
				"--from %s takes its version", current[0].member.Name, rival, place, shell.Quote(current[0].member.Destination))
		}
		versions[place] = current
	}
	for _, place := range slices.Sorted(maps.Keys(versions)) {
		if err := f.take(place, versions[place]); err != nil {
			return err
		}
	}
	for _, place := range slices.Compact(slices.Sorted(slices.Values(f.gone))) {
		if !site.Within(f.dir, filepath.Dir(place)) {
			fmt.Fprintf(f.out, "the machine has no %s; it lies outside this directory, so it stays\n", place)
			continue
		}
		backup := freeBackup(place)
		if err := os.Rename(place, backup); err != nil {
			return err
		}
		fmt.Fprintf(f.out, "the machine has no %s; this directory's file is now %s\n", place, backup)
	}
	if len(versions)+len(f.gone) == 0 {
		fmt.Fprintln(f.out, "this directory has seen all files of the machines")
	}
	return nil
}

// currentOf returns the different versions that the directory lacks, and that no later deployment has replaced. That of
// the chosen machine comes first.
func currentOf(offers []offer) (current []offer) {
	replaced := func(o offer) bool {
		return slices.ContainsFunc(offers, func(other offer) bool { return other.Record.Supersedes(o.Record) })
	}
	// A version that the directory has seen counts too if a wanted version does not build on it.
	forked := func(o offer) bool {
		return o.Record.ID() != "" && !replaced(o) && slices.ContainsFunc(offers, func(other offer) bool {
			return other.wanted && (other.edited || !replaced(other)) && !slices.Contains(other.Record.Lineage, o.Record.ID())
		})
	}
	// Without IDs, a machine with unseen files may also be behind, so the others have a say.
	unordered := slices.ContainsFunc(offers, func(o offer) bool { return o.wanted && !o.edited && o.Record.ID() == "" })
	for _, o := range offers {
		repeated := slices.ContainsFunc(current, func(other offer) bool { return other.Hash == o.Hash })
		// An edit builds on the version that the other machines of its deployment still have.
		editedElsewhere := slices.ContainsFunc(offers, func(other offer) bool {
			return other.edited && other.wanted && slices.Contains(other.Record.Files[other.path], o.Hash)
		})
		counts := o.wanted || forked(o) || (unordered && !o.edited && o.Record.ID() == "")
		if counts && !repeated && (o.edited || (!replaced(o) && !editedElsewhere)) {
			current = append(current, o)
		}
	}
	return current
}

// absentRival returns a member whose machine shows no deployment now, and whose last one a shared file does not build
// on. The directory's file then stands for that machine's version.
func (f *fetcher) absentRival(o offer) string {
	if !o.shared || o.known || slices.Contains(f.history.IDs(), o.Record.ID()) {
		return ""
	}
	for _, name := range slices.Sorted(maps.Keys(f.local)) {
		last := f.history.Latest(name)
		absent := f.machineOf(f.local[name].member).Record.ID() == ""
		if absent && last != "" && !slices.Contains(o.Record.Lineage, last) {
			return name
		}
	}
	return ""
}

// putBeside writes a version that does not replace the directory's file.
func (f *fetcher) putBeside(place string, o offer) error {
	beside := freeBackup(place + "." + o.member.Name)
	if err := writeFile(beside, o.Content, 0o600); err != nil {
		return err
	}
	fmt.Fprintf(f.out, "%s has another version of %s; it is now %s\n", o.member.Name, place, beside)
	return nil
}

// take writes the first version of a file, and the others beside it.
func (f *fetcher) take(place string, versions []offer) error {
	for _, other := range versions[1:] {
		if err := f.putBeside(place, other); err != nil {
			return err
		}
	}
	o := versions[0]
	base, _ := f.baseOf(o.origin, o.path)
	ours, err := os.ReadFile(place)
	note, mode := "", fs.FileMode(0o600)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case hashOf(place) == o.Hash:
		return nil
	case base == o.Hash:
		fmt.Fprintf(f.out, "kept %s, which has changed only here\n", place)
		return nil
	case !site.Within(f.dir, place):
		fmt.Fprintf(f.out, "kept %s, which lies outside this directory; merge the machine's version into it, or the next deployment undoes that version\n", place)
		return f.putBeside(place, o)
	case base != hashOf(place) || o.edited:
		backup := freeBackup(place)
		if err := writeFile(backup, ours, mode); err != nil {
			return err
		}
		note = fmt.Sprintf("; the previous version is %s, and any change in it that %s lacks must be made again", backup, o.member.Name)
	}
	if info, err := os.Stat(place); err == nil {
		mode = info.Mode().Perm()
	}
	if err := writeFile(place, o.Content, mode); err != nil {
		return err
	}
	fmt.Fprintf(f.out, "fetched %s from %s%s\n", place, o.member.Name, note)
	return nil
}

// noteSeen comes after the files, so the directory never claims a deployment that it lacks.
func (f *fetcher) noteSeen() error {
	var entries plan.History
	slices.SortStableFunc(f.origins, func(a, b *origin) int { return cmp.Compare(len(a.Record.Lineage), len(b.Record.Lineage)) })
	for _, o := range f.origins {
		seen := o.Record
		seen.Files = map[string][]string{}
		maps.Copy(seen.Files, o.Record.Files)
		for _, offers := range f.offers {
			for _, offer := range offers {
				if offer.origin == o {
					seen.Files[offer.path] = []string{offer.Hash}
				}
			}
		}
		if len(seen.Files) > 0 {
			if err := writeRecord(o.dir, seen); err != nil {
				return err
			}
		}
		if o.known || seen.ID() == "" {
			continue
		}
		have := slices.Concat(f.history, entries).IDs()
		for _, id := range seen.Lineage {
			if !slices.Contains(have, id) && id != seen.ID() {
				entries = append(entries, plan.Deployment{ID: id})
			}
		}
		if len(entries) == 0 || entries[len(entries)-1].ID != seen.ID() {
			entries = append(entries, plan.Deployment{ID: seen.ID()})
		}
		last := &entries[len(entries)-1]
		last.Members = append(last.Members, o.member.Name)
	}
	return appendHistory(f.dir, entries...)
}

// completeLost says what no machine has.
func (f *fetcher) completeLost() error {
	s, err := site.Open(f.dir)
	if err != nil {
		return errors.Join(err, site.Ignore(f.dir))
	}
	if err := site.Ignore(f.dir, s.Secrets()...); err != nil {
		return err
	}
	if err := f.checkDeployable(); err != nil {
		fmt.Fprintf(f.out, "The directory cannot deploy yet: %v\n", err)
	} else {
		fmt.Fprintln(f.out, "The directory can deploy again.")
	}
	if lost := s.DescribeLost(); lost != "" {
		fmt.Fprintf(f.out, "All clients keep working. No machine has these files; restore those of which you have a copy:\n%s"+
			"docs/operate/certificates.md has the steps for the authority, and users.md those for the passwords.\n", lost)
	}
	if !s.Secure {
		return nil
	}
	return os.MkdirAll(filepath.Join(f.dir, site.ClientsDir), 0o700)
}

// checkDeployable returns the reason why a deployment would refuse the directory.
func (f *fetcher) checkDeployable() error {
	d, err := openDirectory(f.dir)
	if err != nil {
		return err
	}
	var observed []*plan.Machine
	for _, member := range d.members {
		observed = append(observed, f.machineOf(member))
	}
	return d.checkCertified(observed)
}

func writeFile(path string, content []byte, mode fs.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return atomicfile.Write(path, content, mode)
}

// freeBackup returns a name for a previous version that replaces no earlier one.
func freeBackup(path string) string {
	backup := path + site.BackupSuffix
	for number := 2; sitepath.Exists(backup); number++ {
		backup = fmt.Sprintf("%s.%d%s", path, number, site.BackupSuffix)
	}
	return backup
}

// resolved follows the links of a path, as far as the path exists.
func resolved(path string) string {
	target, err := filepath.EvalSymlinks(path)
	if err != nil && filepath.Dir(path) != path {
		return filepath.Join(resolved(filepath.Dir(path)), filepath.Base(path))
	}
	return target
}
