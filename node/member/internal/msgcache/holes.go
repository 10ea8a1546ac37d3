package msgcache

import (
	"sort"

	"holdfast/node/machine"
	"holdfast/node/member/internal/tick"
	"holdfast/wal"
)

// knownHoles keeps readers that wait for a repair away from the bad sector, which may take seconds to fail.
type knownHoles struct {
	store *wal.Store
	ticks *tick.Counter
	list  []wal.Hole // a copy of Store.Holes
	asOf  uint64     // tick
}

func (k *knownHoles) refresh() { k.list, k.asOf = k.store.Holes(), k.ticks.Now() }

// touch reports whether some bytes are in a hole that a read has met, and that was there at this tick.
func (k *knownHoles) touch(at machine.Location) bool {
	if len(k.list) == 0 || !k.listed(at) {
		return false
	}
	if k.asOf != k.ticks.Now() {
		k.refresh()
	}
	return k.listed(at)
}

func (k *knownHoles) listed(at machine.Location) bool {
	i := sort.Search(len(k.list), func(i int) bool {
		h := k.list[i]
		return h.Index > at.Index || h.Index == at.Index && h.To > at.Offset
	})
	return i < len(k.list) && k.list[i].Index == at.Index && k.list[i].From < at.Offset+at.Size
}
