// Package memory decides how much state the cluster may hold, so that no member runs out of RAM.
//
// Every member holds all of the state, and a member that runs out of memory is killed again at
// each start. So the smallest budget counts, and not that of a majority. Members report budgets,
// not free memory. The leader subtracts the size of its own state, which is the size that every
// member's state has once it has caught up. The bound therefore also holds for a member that lags,
// is down or receives a snapshot.
//
// A report also has the budgets that its sender knows of the other members. A member that restarts
// thereby learns the budget of a member that is down, unless all of them restarted.
//
// An [Admission] belongs to the process and outlives its sessions. Its owner calls Measured and
// broadcasts Report every [ReportTicks], and calls Decide on every tick.
package memory

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"math"

	"holdfast/node/member/internal/tick"
	"holdfast/node/serving/frontend"
	"holdfast/protocol"
)

// RAM describes the memory of this process.
type RAM struct {
	Limit      int64 // bytes; 0 if unknown
	HoldsStore bool  // the store is on a RAM disk, whose pages count against Limit
}

// RAMStores describes the members whose stores are on a RAM disk. The zero value means none.
type RAMStores struct {
	any    bool
	margin int64 // bytes by which these stores may still grow
	short  bool
	tight  bool
}

// Within lowers a disk's free space, in bytes, to what the stores in RAM may still take.
func (s RAMStores) Within(spare int64) int64 {
	if s.any {
		return min(spare, s.margin)
	}
	return spare
}

// Short reports whether memory is short on a member whose store is in RAM.
func (s RAMStores) Short() bool { return s.short }

// Tight reports whether such a member has less than a sixteenth of its budget left. Full MQTT queues leave an eighth, which
// their dropped messages would use up between two of the usual checkpoints.
func (s RAMStores) Tight() bool { return s.tight }

const (
	// overhead is for the program, the NATS server and the buffers.
	overhead = 96 << 20
	// reserveShare makes MemoryBudget.Reserve an eighth of the budget.
	reserveShare = 8
	// maxCreditBeyondReserve is enough for two million further messages in small streams.
	maxCreditBeyondReserve = 20 << 20
	// ReportTicks is the pause between two measurements of the limit, and between two reports.
	ReportTicks = tick.PerSecond
)

// budget is how many bytes the state, and a store in RAM, may take. The other half of the limit
// is for garbage, for checkpoints, for tables while they grow, for messages that wait for the
// disk, and for the second store that a RAM disk holds during a snapshot transfer.
func (m RAM) budget() int64 { return max(m.Limit/2-overhead, m.Limit/8) }

// memberBudget is the budget of one member.
type memberBudget struct {
	bytes      int64 // its budget less its quarantined stores, if these are in RAM
	holdsStore bool
}

// credit returns MemoryBudget.Credit for a state of so many bytes.
//
// A store in RAM exists twice during a snapshot transfer, so a member whose store fills its budget can afford only a quarter
// of the reserve. The more of the budget the state takes instead, the closer the credit comes to that of a member with a disk.
func (b memberBudget) credit(state int64) int64 {
	reserve := b.bytes / reserveShare
	full := reserve + min(reserve, maxCreditBeyondReserve)
	if !b.holdsStore || state >= b.bytes {
		return full
	}
	least := reserve / 4
	return least + int64(float64(full-least)*float64(state)/float64(b.bytes))
}

// Admission tracks the budgets of all members.
type Admission struct {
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
	ram      RAMStores
}

// storeReport is how many bytes of a member's store in RAM were in use at a tick.
type storeReport struct {
	bytes int64
	tick  uint64
}

// New returns an Admission that knows no budget yet.
func New(self string, members []string, logger *slog.Logger) *Admission {
	return &Admission{self: self, members: members, logger: logger,
		budgets: make(map[string]memberBudget), stores: make(map[string]storeReport)}
}

// SetMembers changes the members whose budgets count.
func (a *Admission) SetMembers(members []string) { a.members = members }

// Measured takes this member's own limit, and the bytes of its quarantined stores.
func (a *Admission) Measured(memory RAM, quarantined int64) {
	if memory.Limit <= 0 {
		return
	}
	own := memberBudget{bytes: memory.budget(), holdsStore: memory.HoldsStore}
	if memory.HoldsStore {
		own.bytes = max(own.bytes-quarantined, 0)
	}
	a.budgets[a.self] = own
}

// Decide finds the member with the least memory left, given the bytes of the state and of this
// member's store. It returns false if no budget is known.
func (a *Admission) Decide(state, store int64, now uint64) (frontend.MemoryBudget, bool) {
	a.smallest, a.ram = "", RAMStores{}
	freeWithCredit := int64(math.MaxInt64)
	for _, name := range a.members {
		b, known := a.budgets[name]
		if !known {
			continue
		}
		used := state
		if b.holdsStore {
			theirs := a.stores[name]
			if now-theirs.tick > 3*ReportTicks { // the member is down, and will get a store like this one
				theirs.bytes = 0
			}
			used += max(store, theirs.bytes)
			// A further quarter of the reserve is for overwrites.
			a.ram = RAMStores{any: true, margin: a.ram.Within(b.bytes + b.credit(state) + b.bytes/reserveShare/4 - used)}
		}
		freeWithCredit = min(freeWithCredit, b.bytes+b.credit(state)-used)
		// Among equals this member is named, because the state includes the memory of its own clients.
		isEqual := b.bytes-used == a.budget-a.used
		if a.smallest == "" || b.bytes-used < a.budget-a.used || (isEqual && name == a.self) {
			a.smallest, a.budget, a.used = name, b.bytes, used
		}
	}
	if a.smallest == "" {
		return frontend.MemoryBudget{}, false
	}
	// Refusals end when noticeably more is free, and not with every message that goes.
	again := min(a.budget/64, 4<<20)
	switch free := a.budget - a.used; {
	case !a.refusing && free <= again/4:
		a.refusing = true
		a.logger.Error("not enough memory: the largest streams and clients cannot grow; reads, acknowledgements, overwrites, deletes and purges continue",
			"member", a.smallest, "budget", a.budget, "used", a.used)
	case a.refusing && free > again:
		a.refusing = false
		a.logger.Info("there is enough memory again", "budget", a.budget, "used", a.used)
	}
	a.ram.short = a.refusing && a.budgets[a.smallest].holdsStore
	a.ram.tight = a.budget-a.used < a.budget/16 && a.budgets[a.smallest].holdsStore
	return frontend.MemoryBudget{
		Limit: a.budget - (a.used - state), Reserve: a.budget / reserveShare, Refusing: a.refusing,
		Credit: freeWithCredit - (a.budget - a.used), StoreInRAM: a.budgets[a.smallest].holdsStore, Whole: a.budget,
	}, true
}

// RAMStores returns the state of the stores in RAM, as of the last decision.
func (a *Admission) RAMStores() RAMStores { return a.ram }

// Use returns the budget of the member that has the least left, and the bytes of it that are used.
func (a *Admission) Use() (budget, used int64) { return a.budget, a.used }

// Shortage describes a shortage of memory and its remedy. It returns "" if there is none.
func (a *Admission) Shortage() string {
	if !a.refusing {
		return ""
	}
	what, remedy := "the streams, consumers and clients take", ""
	if a.budgets[a.smallest].holdsStore {
		what, remedy = "the streams, consumers, clients and the store on its RAM disk take", ", discard its quarantined stores"
	}
	return fmt.Sprintf("the largest streams and clients cannot grow, and small ones only for a while: member %s has a memory budget of %d MiB, and %s %d MiB; "+
		"shrink the largest holder that `holdfast status` names%s, or give %[1]s more memory (MemoryMax=, MemoryHigh=)",
		a.smallest, a.budget>>20, what, a.used>>20, remedy)
}

const reportVersion byte = 1

// Report returns the body of a frame.Memory: the version, the bytes in use of the sender's store,
// and for each member whose budget it knows the name, the bytes and 1 if its store is in RAM.
func (a *Admission) Report(store int64) []byte {
	body := binary.AppendUvarint([]byte{reportVersion}, uint64(store))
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

// Receive takes the body of a frame.Memory. A budget that the sender reports for a third member
// counts only if none is known for that member.
func (a *Admission) Receive(from string, body []byte, now uint64) error {
	r := protocol.Reader{Rest: body}
	size := func() int64 { return int64(min(r.Uvarint(), math.MaxInt64/4)) }
	if r.Byte() != reportVersion {
		r.Fail()
	}
	store, budgets := size(), make(map[string]memberBudget)
	for len(r.Rest) > 0 && !r.Failed() {
		name := string(r.Bytes(r.Uvarint()))
		budgets[name] = memberBudget{bytes: size(), holdsStore: r.Byte() == 1}
	}
	if err := r.Done("memory report"); err != nil {
		return err
	}
	a.stores[from] = storeReport{bytes: store, tick: now}
	for _, name := range a.members {
		_, known := a.budgets[name]
		if b, reported := budgets[name]; reported && name != a.self && (name == from || !known) {
			a.budgets[name] = b
		}
	}
	return nil
}
