package backup

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/protocol"
)

// Prefers reports whether an operator is known to have left one lineage, and to have kept another.
type Prefers func(kept, left protocol.Lineage) bool

// Choose is Find for a restore. Without a name, it refuses a directory with several chains. The newest backup may then be
// that of a drill, or of a cluster which had lost its data. The backups cannot tell a drill from a real restore.
func (d *Dir) Choose(name string, prefers Prefers) (*Stored, error) {
	newest, err := d.Find(name)
	if err != nil || name != "" {
		return newest, err
	}
	if err := d.refuseLeft(newest, prefers); err != nil {
		return nil, err
	}
	rivals := d.rivalsOf(newest, prefers)
	if len(rivals) == 0 {
		return newest, nil
	}
	return nil, fmt.Errorf("the directory has backups of several histories, because the cluster was restored, or has started empty or "+
		"from an older store; choose the newest, unless it is from a drill or lacks your data:\n%s, the newest\n%s",
		describeChoice(newest.run, newest.manifest), strings.Join(rivals, "\n"))
}

// refuseLeft asks for a choice if the operator has left the lineage of the newest backup for that of an earlier one. The
// backups alone do not show an undone restore until the next backup.
func (d *Dir) refuseLeft(newest *Stored, prefers Prefers) error {
	for _, r := range slices.Backward(d.runs) {
		m, err := d.manifest(r)
		if err == nil && prefers(m.History.End.lineage(), newest.manifest.History.End.lineage()) {
			return fmt.Errorf("the newest backup is from a restore that was undone, so choose one:\n%s, before that restore\n%s",
				describeChoice(r, m), describeChoice(newest.run, newest.manifest))
		}
	}
	return nil
}

// rivalsOf describes the last readable backup of each other chain. It also names the unreadable ones that are newer.
func (d *Dir) rivalsOf(newest *Stored, prefers Prefers) (rivals []string) {
	own := newest.manifest.History
	isDescribed := map[int]bool{newest.run.chain: true}
	for _, r := range slices.Backward(d.runs) {
		if isDescribed[r.chain] {
			continue
		}
		m, err := d.manifest(r)
		if err != nil {
			rivals = append(rivals, fmt.Sprintf("  %s cannot be restored: %v", r.name, err))
			continue
		}
		isDescribed[r.chain] = true
		choice := describeChoice(r, m)
		// The old stores may have returned by accident, so an undone restore is a choice too.
		// A restore raises the epoch, so a lower epoch belongs to the history before it.
		kept, left := own.End.lineage(), m.History.End.lineage()
		if m.History.Origin == own.Origin && left.Epoch >= kept.Epoch && prefers(kept, left) {
			choice += ", from a restore that was undone"
		}
		rivals = append(rivals, choice)
	}
	return rivals
}

func describeChoice(r run, m *manifest) string {
	h := m.Header
	contents := fmt.Sprintf("up to log index %d", h.Index)
	if h.Contents != nil {
		contents = h.Contents.String()
	}
	return fmt.Sprintf("  --backup %s   %s UTC, %s, %.1f MiB", r.name, h.Time.UTC().Format(time.DateTime), contents, mebibytes(h.Bytes))
}
