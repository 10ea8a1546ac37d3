package wal

import (
	"holdfast/internal/feature"
	"holdfast/protocol"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/pack"
)

// A backlog is many entries that are already committed when they reach the store, because its member
// has missed them. Nothing can replace them, so they go straight into packs.
const (
	// A backlog has more than 1/leastBacklogShare of Options.JournalBytes: 512 KiB. Less is not worth a transaction.
	leastBacklogShare = 8
	// At least 1/leastSmallShare of it is in small entries. Large ones are written once anyway.
	leastSmallShare = 4
)

// backlog returns the first entries of a plan if they are worth packing at that level, and otherwise none.
func (s *Store) backlog(p *plan, level int) []protocol.Entry {
	var count int
	var bytes, small int64
	for ; count < len(p.entries) && p.entries[count].Index <= p.commit; count++ {
		size := int64(len(p.entries[count].Data))
		if bytes += size; size < layout.LargeBytes {
			small += size
		}
	}
	if bytes <= s.opt.JournalBytes/leastBacklogShare || small < bytes/leastSmallShare || level < feature.Packs ||
		s.Room() < s.Reserve()+2*bytes { // packs would borrow from the reserve, and a backlog frees no pages of the index
		return nil
	}
	return p.entries[:count]
}

// commitBacklog commits a frame that begins with a backlog. The backlog has the plaintext of those entries.
func (s *Store) commitBacklog(backlog []protocol.Entry, f layout.Frame, writes []*protocol.Write) error {
	var packs []*pack.Builder
	for i := range backlog {
		if i == 0 || !packs[len(packs)-1].Takes(&backlog[i]) {
			packs = append(packs, &pack.Builder{})
		}
		packs[len(packs)-1].Add(&backlog[i], layout.Form{})
	}
	for _, p := range packs {
		p.Encode(s.key)
	}
	return s.transact(&transaction{frame: f, writes: writes, backlog: len(backlog), relocation: relocation{packs: packs}})
}
