package wal

import "sync/atomic"

// generations count readers. So the committing goroutine can tell when all readers are gone that
// began before a transaction, while others begin all the time.
type generations struct {
	newest atomic.Uint32
	active [2]atomic.Int64 // readers of the newest generation, and of the one before

	// These belong to the committing goroutine.
	turned  uint64 // the transaction after which the newest generation began
	settled uint64 // no reader is left that began before this transaction
}

// enter counts a reader that is about to begin. The reader subtracts one from the result when it ends.
func (g *generations) enter() *atomic.Int64 {
	active := &g.active[g.newest.Load()%2]
	active.Add(1)
	return active
}

// settle returns the newest transaction, up to last, before which no remaining reader began.
// It does not wait.
func (g *generations) settle(last uint64) uint64 {
	for g.settled != last && g.active[(g.newest.Load()+1)%2].Load() == 0 {
		if g.settled = g.turned; g.turned != last {
			g.turned = last
			g.newest.Add(1) // a reader that is not counted yet begins to read later
		}
	}
	return g.settled
}
