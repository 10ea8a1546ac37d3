package explore

import (
	"slices"

	"holdfast/protocol"
)

// This file has the operator's commands that work on the store of a stopped node.

// Backup keeps the log that a running member has applied. It replaces an earlier backup.
func (w *World) Backup(i int) bool {
	n := w.nodes[i]
	if !n.leads() || n.applied == 0 || n.applied > n.store.Last() {
		return false
	}
	w.backup = slices.Clone(n.store.entries[:n.applied])
	return true
}

// Restore moves a member's store away, restores the backup there, and starts the member (rule P12).
func (w *World) Restore(i int) bool {
	if w.backup == nil {
		return false
	}
	w.kill(i)
	n := w.nodes[i]
	s := n.blank()
	s.entries = w.backup
	_, epoch := s.foundings()
	index, term := s.last()
	// Like the real one, the ID depends only on the backup. It is apart from all IDs that members draw.
	id := mix(uint64(w.backup[index-1].Lineage.ID)^term<<16, 0xa0761d6478bd642f+2*index) | 1<<63
	founding := protocol.RestoredFounding(protocol.Attempt{Epoch: epoch + 1, ID: protocol.AttemptID(id)}, index+1)
	s.identity.Lineage = protocol.Lineage(founding.Attempt)
	s.entries = append(slices.Clip(w.backup), protocol.Entry{
		Index: index + 1, Term: term + 1, Lineage: s.identity.Lineage, Kind: protocol.KindFound, Data: protocol.AppendFounding(nil, founding),
	})
	s.hard = protocol.HardState{Term: term + 1, Commit: index + 1, Release: index + 1}
	n.aside, n.store, n.gaveUp = n.store, s, false
	w.judge.restores(s.identity.Lineage)
	w.start(i)
	return true
}

// mayRename reports whether a member with data can take the name of a blank node that its file lacks.
func (w *World) mayRename(from, to int) bool {
	a, b := w.nodes[from], w.nodes[to]
	return !a.store.identity.Lineage.Blank() && b.store.identity.Lineage.Blank() && a.file&(1<<from) != 0 && a.file&(1<<to) == 0
}

// Rename gives a member's store another name, also in its own file, and starts it under that name.
// The old name stays down, with a blank store.
func (w *World) Rename(from, to int) bool {
	if !w.mayRename(from, to) {
		return false
	}
	w.kill(from)
	w.kill(to)
	a, b := w.nodes[from], w.nodes[to]
	b.store, b.file, b.gaveUp = a.store, a.file&^(1<<from)|1<<to, false
	a.store, a.gaveUp = a.blank(), false
	s := b.store
	if c := s.configuration(); len(c.Voters) == 1 && c.Voters[0].Store == s.identity.Store && len(c.Members) <= 1 {
		hard := s.hard
		hard.Term, hard.Vote = hard.Term+1, s.identity.Store
		s.commit(&protocol.Write{HardState: &hard, Entries: []protocol.Entry{{
			Index: s.Last() + 1, Term: hard.Term, Lineage: s.identity.Lineage, Kind: protocol.KindConfig,
			Data: protocol.AppendConfiguration(nil, protocol.NewConfiguration(w.voter(to))),
		}}})
	}
	w.start(to)
	return true
}
