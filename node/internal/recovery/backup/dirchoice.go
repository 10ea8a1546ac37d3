package backup

import (
	"fmt"
	"slices"
	"strings"

	"holdfast/protocol"
)

// Choose is Find for a restore. Without a name, it refuses a directory whose newest backup may be that of a cluster which
// had lost its data. The nightly backup often runs between a loss and its repair.
func (d *Dir) Choose(name string) (*Stored, error) {
	newest, err := d.Find(name)
	if err != nil || name != "" {
		return newest, err
	}
	rivals := d.rivalsOf(newest)
	if len(rivals) == 0 {
		return newest, nil
	}
	return nil, fmt.Errorf("the directory has backups of several histories, because the cluster has started empty or from an older "+
		"store; the newest may lack your data, so choose one:\n%s\n%s",
		describeChoice(newest.run, newest.manifest), strings.Join(rivals, "\n"))
}

// RefuseLeft asks for a choice if the operator has left the lineage of the newest backup for that of an earlier one. The
// backups alone do not show an undone restore until the next backup.
func (d *Dir) RefuseLeft(newest *Stored, prefers func(kept, left protocol.Lineage) bool) error {
	for _, r := range slices.Backward(d.runs) {
		m, err := d.manifest(r)
		if err == nil && prefers(m.History.End.lineage(), newest.manifest.History.End.lineage()) {
			return fmt.Errorf("the newest backup is from a restore that was undone, so choose one:\n%s, before that restore\n%s",
				describeChoice(r, m), describeChoice(newest.run, newest.manifest))
		}
	}
	return nil
}

// rivalsOf describes the last backup of each earlier chain that no founding has ended. A founding, as after a restore,
// keeps the first entry and raises the epoch.
func (d *Dir) rivalsOf(newest *Stored) (rivals []string) {
	own := newest.manifest.History
	firstEpoch := own.End.lineage().Epoch
	isJudged := make(map[int]bool) // by chain
	for _, r := range slices.Backward(d.runs) {
		if isJudged[r.chain] {
			continue
		}
		m, err := d.manifest(r)
		if err != nil { // it cannot be restored, and --list says why
			continue
		}
		epoch := m.History.End.lineage().Epoch
		if r.chain == newest.run.chain {
			firstEpoch = epoch
			continue
		}
		isJudged[r.chain] = true
		if m.History.Origin != own.Origin || epoch >= firstEpoch {
			rivals = append(rivals, describeChoice(r, m))
		}
	}
	return rivals
}

func describeChoice(r run, m *manifest) string {
	return fmt.Sprintf("  --backup %s   %.1f MiB, up to log index %d", r.name, mebibytes(m.Header.Bytes), m.Header.Index)
}
