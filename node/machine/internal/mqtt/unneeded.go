package mqtt

import (
	"holdfast/node/machine/internal/ram"
	"holdfast/node/machine/internal/workbudget"
)

// This file removes a message from the queue stream when its last queue lets go of it.

// removeIfUnneeded removes a message from a queue stream, unless a delivery or a list refers to it.
func (all *Accounts) removeIfUnneeded(at Place) {
	all.steps++
	if all.held[at.Stream].find(at.Seq) != nil {
		return
	}
	lists := all.countLists(at)
	if lists > 0 {
		return
	}
	all.steps += workbudget.Remove
	all.unneeded = at
	all.streams.Remove(at)
}

// countLists returns the number of lists that have a message of a queue stream.
//
// Sessions with different rights or overlapping filters share no list, so one pattern can have thousands. If each of them searched
// all others for each of its messages, a fleet would stop the member for seconds. So such a stream gets listCounts.
func (all *Accounts) countLists(at Place) int {
	of := all.tracks[at.Stream]
	if of == nil {
		return 0
	}
	if of.counts == nil && of.namesakes() > fewLists {
		of.counts = of.countEntries()
	}
	if of.counts == nil {
		return len(all.findEntries(of, at.Seq, all.subjectAt(at)))
	}
	return int(of.counts.pages[at.Seq/pageCounts][at.Seq%pageCounts])
}

// namesakes returns the number of tracks that repeat the pattern of another. of may be nil.
func (of *tracksOfStream) namesakes() int {
	if of == nil {
		return 0
	}
	return len(of.all) - of.byPattern.Len()
}

// listCounts has the number of lists for each sequence of a stream. A restored member may lack it, so Registry.used must not count it.
type listCounts struct {
	pages map[uint64]countPage // none has only zeros
	peak  int                  // see ram.Shrunk
}

// pageCounts lets neighbouring sequences share the overhead of the map.
const pageCounts = 8

type countPage [pageCounts]int32

// add does nothing if c is nil.
func (c *listCounts) add(seq uint64, lists int) {
	if c == nil {
		return
	}
	page := c.pages[seq/pageCounts]
	page[seq%pageCounts] += int32(lists)
	if page != (countPage{}) {
		c.pages[seq/pageCounts] = page
		return
	}
	delete(c.pages, seq/pageCounts)
	c.pages = ram.Shrunk(c.pages, &c.peak)
}

func (of *tracksOfStream) countEntries() *listCounts {
	c := &listCounts{pages: map[uint64]countPage{}}
	for t := range of.all {
		for _, b := range t.blocks {
			c.addBlock(b)
		}
	}
	return c
}

// addBlock visits each page once, because a fleet has millions of entries.
func (c *listCounts) addBlock(b *block) {
	for i := 0; i < len(b.entries); {
		number := b.seqAt(i) / pageCounts
		page := c.pages[number]
		for ; i < len(b.entries) && b.seqAt(i)/pageCounts == number; i++ {
			page[b.seqAt(i)%pageCounts]++
		}
		c.pages[number] = page
	}
}
