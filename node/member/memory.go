package member

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"math"
	"time"

	"holdfast/node/jetstream"
	"holdfast/protocol"
)

// Memory is admitted like disk space. Every member holds all of the state, and one that runs
// out of memory is killed again at each start, so the smallest budget counts and not that of a
// majority. Members report budgets, not free memory: the leader subtracts the size of its own
// state, which is the size that every member's state has once it has caught up. So the bound
// also holds for a member that lags, is down or receives a snapshot.
//
// A report also has the budgets that its sender knows of the others. A member that restarts
// thereby learns the budget of one that is down, unless all of them restarted.

// Memory is the RAM of this process.
type Memory struct {
	// Limit is what the machine and the control groups allow, in bytes; 0: unknown.
	Limit int64
	// HoldsStore says that the store is on a RAM disk, whose pages count against Limit.
	HoldsStore bool
}

const (
	// memoryOverhead is for the program, the NATS server and the buffers.
	memoryOverhead = 96 << 20
	// reserveShare: the reserve (see jetstream.MemoryBudget) is an eighth of the budget, on top of it.
	reserveShare = 8
	// memoryTicks is the pause between two looks at the limit, and between two reports.
	memoryTicks = uint64(time.Second / TickInterval)
)

// budget is how many bytes the state, and a store in RAM, may take. The other half of the limit
// is for garbage, for checkpoints, for tables while they grow, for messages that wait for the
// disk, and for the second store that a RAM disk holds during a snapshot transfer.
func (m Memory) budget() int64 { return max(m.Limit/2-memoryOverhead, m.Limit/8) }

// memberBudget is what one member can hold.
type memberBudget struct {
	bytes      int64 // its budget less its quarantined stores, if these are in RAM
	holdsStore bool
}

// memoryAdmission follows the budgets of all members. It outlives the stores of a member.
type memoryAdmission struct {
	self    string
	members []string
	logger  *slog.Logger
	budgets map[string]memberBudget // kept while a member is down
	stores  map[string]storeReport

	// As of the last decision.
	smallest string // the member with the least memory left; "": no budget is known
	budget   int64  // of that member
	used     int64  // of that budget
	refusing bool
	ram      ramStores
}

// storeReport is how many bytes of a member's store in RAM were in use at a tick.
type storeReport struct {
	bytes int64
	tick  uint64
}

func newMemoryAdmission(o *Options) memoryAdmission {
	return memoryAdmission{self: o.Name, members: o.Members, logger: o.Logger,
		budgets: make(map[string]memberBudget), stores: make(map[string]storeReport)}
}

// measured takes this member's own limit, and the bytes of its quarantined stores.
func (a *memoryAdmission) measured(memory Memory, quarantined int64) {
	if memory.Limit <= 0 {
		return
	}
	own := memberBudget{bytes: memory.budget(), holdsStore: memory.HoldsStore}
	if memory.HoldsStore {
		own.bytes = max(own.bytes-quarantined, 0)
	}
	a.budgets[a.self] = own
}

// decide finds the member with the least memory left, given the bytes of the state and of this
// member's store. It returns false if no budget is known.
func (a *memoryAdmission) decide(state, store int64, tick uint64) (jetstream.MemoryBudget, bool) {
	a.smallest, a.ram = "", ramStores{}
	for _, name := range a.members {
		b, known := a.budgets[name]
		if !known {
			continue
		}
		used := state
		if b.holdsStore {
			theirs := a.stores[name]
			if tick-theirs.tick > 3*memoryTicks { // it is down, and will get a store like this one
				theirs.bytes = 0
			}
			used += max(store, theirs.bytes)
			a.ram = ramStores{any: true, margin: a.ram.within(b.bytes + b.bytes/reserveShare/2 - used)}
		}
		if a.smallest == "" || b.bytes-used < a.budget-a.used {
			a.smallest, a.budget, a.used = name, b.bytes, used
		}
	}
	if a.smallest == "" {
		return jetstream.MemoryBudget{}, false
	}
	// Refusals end when noticeably more is free, and not with every message that goes.
	again := min(a.budget/64, 4<<20)
	switch free := a.budget - a.used; {
	case !a.refusing && free <= again/4:
		a.refusing = true
		a.logger.Error("not enough memory: new messages, streams and consumers are refused; reads, acknowledgements, overwrites, deletes and purges go on",
			"member", a.smallest, "budget", a.budget, "used", a.used)
	case a.refusing && free > again:
		a.refusing = false
		a.logger.Info("there is enough memory again", "budget", a.budget, "used", a.used)
	}
	a.ram.short = a.refusing && a.budgets[a.smallest].holdsStore
	return jetstream.MemoryBudget{Limit: a.budget - (a.used - state), Reserve: a.budget / reserveShare, Refusing: a.refusing}, true
}

// shortage says that memory is short and what to do, or is "".
func (a *memoryAdmission) shortage() string {
	if !a.refusing {
		return ""
	}
	what, remedy := "the streams and consumers take", ""
	if a.budgets[a.smallest].holdsStore {
		what, remedy = "the streams, the consumers and the store on its RAM disk take", ", discard its quarantined stores"
	}
	return fmt.Sprintf("new messages, streams and consumers are refused: member %s has a memory budget of %d MiB, and %s %d MiB; "+
		"delete or purge streams, delete consumers, shorten duplicate windows%s, or give %[1]s more memory (MemoryMax=, MemoryHigh=)",
		a.smallest, a.budget>>20, what, a.used>>20, remedy)
}

const memoryVersion byte = 1

// encode returns the body of a frameMemory: the version, the bytes in use of the sender's store,
// and for each member whose budget it knows the name, the bytes and 1 if its store is in RAM.
func (a *memoryAdmission) encode(store int64) []byte {
	body := binary.AppendUvarint([]byte{memoryVersion}, uint64(store))
	for _, name := range a.members {
		if b, known := a.budgets[name]; known {
			body = append(binary.AppendUvarint(protocol.AppendText(body, name), uint64(b.bytes)), 0)
			if b.holdsStore {
				body[len(body)-1] = 1
			}
		}
	}
	return body
}

// heard takes a report. What it says of other members counts only where nothing is known.
func (a *memoryAdmission) heard(from string, body []byte, tick uint64) error {
	r := protocol.Reader{Rest: body}
	size := func() int64 { return int64(min(r.Uvarint(), math.MaxInt64/4)) }
	if r.Byte() != memoryVersion {
		r.Fail()
	}
	store, budgets := size(), make(map[string]memberBudget)
	for len(r.Rest) > 0 && !r.Failed() {
		name := string(r.Bytes(r.Uvarint()))
		budgets[name] = memberBudget{bytes: size(), holdsStore: r.Byte() == 1}
	}
	if err := r.Done("report of memory"); err != nil {
		return err
	}
	a.stores[from] = storeReport{bytes: store, tick: tick}
	for _, name := range a.members {
		_, known := a.budgets[name]
		if b, reported := budgets[name]; reported && name != a.self && (name == from || !known) {
			a.budgets[name] = b
		}
	}
	return nil
}
