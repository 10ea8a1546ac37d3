package wal

import (
	"errors"
	"slices"

	"holdfast/internal/feature"
	"holdfast/wal/internal/directory"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/pack"
)

const (
	// packStepBytes is about how much one call of Pack reads. With
	// little free space, a step is 1/packStepShare of that space.
	packStepBytes = 2 << 20
	packStepShare = 8
	// The newest entries wait until they have 1/leastPackShare of Options.JournalBytes: 64 KiB. A
	// smaller pack would compress badly, and not be worth its transaction.
	leastPackShare = 64
)

// Unpacked returns the index at which the last call of Pack has ended, also in an earlier process. It
// may be lower after a power loss.
func (s *Store) Unpacked() uint64 {
	st := s.states.Load().durable
	return min(directory.PackBookmark.Get(s.opt.mark, st.head.Tag), st.checkpoint.Index+1)
}

// Pack moves small entries out of the index and of kept frames into packs in the segment file. A pack is compressed if
// compress returns true for the data of any of its entries, and such an entry is packed even if it is
// large or in a plain pack. Compress may be nil. The indices ascend. Pack does nothing below level 4, and stops at
// the first index above the checkpoint.
//
// It returns how many of the indices it has dealt with, and how many bytes it has moved. The others are
// too many for one step, or too few for a pack: under 512. Any goroutine may call it, and readers and an Export
// notice nothing. The errors are those of Commit.
func (s *Store) Pack(indices []uint64, compress func(data []byte) bool) (done int, moved int64, err error) {
	if s.Level() < feature.Packs {
		return 0, 0, nil
	}
	s.relocating.Lock()
	defer s.relocating.Unlock()
	least := s.opt.JournalBytes / leastPackShare
	c := packChoice{compress: compress, budget: max(min(packStepBytes, s.Room()/packStepShare), least)}
	err = s.newReader().view(func(r *Reader) error {
		for ; done < len(indices) && indices[done] <= r.st.checkpoint.Index && c.budget > 0; done++ {
			if err := c.consider(r, indices[done]); err != nil && !errors.Is(err, ErrNotPresent) {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return 0, 0, err
	}
	if c.open != nil && c.spanned < least {
		if first, _ := slices.BinarySearch(indices, c.open.First()); done-first < pack.FullEntries {
			done, c.packs = first, c.packs[:len(c.packs)-1]
		}
	}
	var x relocation
	for _, p := range c.packs {
		p.Encode(s.key)
		if stored, saved := p.Bytes(); saved > 0 || p.freesSpace {
			x.packs, moved = append(x.packs, &p.Builder), moved+stored+saved
		}
	}
	if err := s.relocate(x); err != nil {
		return 0, 0, err
	}
	if done > 0 {
		directory.PackBookmark.Set(s.opt.mark, s.states.Load().durable.head.Tag, indices[done-1]+1)
	}
	return done, moved, nil
}

// newPack is worth storing if it frees pages of the index or kept frames, or if it has shrunk.
type newPack struct {
	pack.Builder
	freesSpace bool
}

// packChoice sorts entries into new packs.
type packChoice struct {
	compress func(data []byte) bool
	budget   int64 // bytes that may still be read

	packs   []*newPack
	open    *newPack // the last of the packs, if it may take more
	spanned int64    // bytes of all entries since its first one
	before  uint64   // the first index of the stored pack that follows it, or zero
	redone  uint64   // the last index of the stored pack that was last read for compression
	read    remains
}

// consider adds an entry to a pack, unless it has to stay as it is.
func (c *packChoice) consider(r *Reader, index uint64) error {
	next, err := r.packFrom(index)
	if err != nil {
		return err
	}
	if c.before != 0 && index >= c.before { // the ranges of packs do not overlap
		c.open = nil
	}
	if c.before = 0; next != nil {
		if c.before = next.First(); next.Covers(index) {
			c.open = nil
			return c.considerPacked(r, &next.Pack, index)
		}
	}
	e, err := r.locate(index)
	size, loose := e.size, e.loose()
	c.spanned += int64(size)
	nothingToDo := !loose && c.compress == nil
	if err != nil || nothingToDo {
		return err
	}
	c.budget -= int64(size)
	m := &c.read
	if err := r.readRemains(m, index); err != nil || m.hole != nil {
		return err
	}
	if c.compress != nil && c.compress(m.Data) {
		m.Packing = layout.Compressed
	} else if !loose {
		return nil
	}
	if c.open == nil || !c.open.Takes(&m.Entry) {
		c.open, c.spanned = &newPack{}, int64(size)
		c.packs = append(c.packs, c.open)
	}
	c.open.Add(&m.Entry, m.Form)
	c.open.freesSpace = c.open.freesSpace || loose
	return nil
}

// considerPacked replaces a plain pack by a compressed one, if an entry of it asks for that.
// A backlog is packed before it is applied, when nobody knows its streams.
func (c *packChoice) considerPacked(r *Reader, stored *layout.Pack, index uint64) error {
	if c.compress == nil || stored.Packing == layout.Compressed || index <= c.redone || stored.Entry(index) == nil {
		return nil
	}
	m := &c.read
	err := r.readRemains(m, index)
	if c.budget -= int64(len(m.Data)); err != nil || m.hole != nil || !c.compress(m.Data) {
		return err
	}
	c.redone = stored.Last()
	p := &newPack{}
	for e := range stored.Remaining {
		if err := r.readRemains(m, e.Index); err != nil || m.hole != nil {
			return err
		}
		c.budget -= int64(len(m.Data))
		p.Add(&m.Entry, layout.Form{Packing: layout.Compressed})
	}
	c.packs = append(c.packs, p)
	return nil
}
