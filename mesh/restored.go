package mesh

import (
	"slices"

	"holdfast/protocol"
)

// This file is rule P12. The log of a store that `holdfast restore` made ends with a
// protocol.RestoredFounding. Nobody is electable in that lineage, so it never acknowledges anything.

// restored reports whether the store holds a backup on which no lineage has been founded.
func (s *Status) restored() bool {
	return slices.ContainsFunc(s.Configuration.Voters, protocol.Voter.IsBackup)
}

// isRestore reports whether a view is that of a restored cluster before its first start: a store
// holds a backup, and all others do too or are blank. A blank store that replaced a lineage as late
// as the backup's shows that the cluster may have started before.
func isRestore(view []*Status) bool {
	i := slices.IndexFunc(view, (*Status).restored)
	return i >= 0 && !slices.ContainsFunc(view, func(s *Status) bool {
		return !s.restored() && (!s.Blank() || s.Replaced.Epoch >= view[i].Lineage.Epoch)
	})
}

// crossesRestore reports whether one of the foundings is a restore.
func crossesRestore(foundings []protocol.Founding) bool {
	return slices.ContainsFunc(foundings, func(f protocol.Founding) bool { return f.Voter.IsBackup() })
}
