// Package space tracks the free disk space of all members, so that a full disk refuses new
// messages and nothing else.
//
// The leader admits a publish only while its own disk and the disks of a majority have space for
// it beyond the reserve of their stores (wal.Store.Reserve). Every member reports its spare space
// to the others, and the leader subtracts the bytes that it has proposed since each report.
//
// The owner of a [Monitor] calls Measure on every tick. After each measurement it calls Admit if
// the member serves, and StopAdmitting if it does not. It calls Lead before the member begins to serve.
package space

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"

	"holdfast/node/member/internal/frame"
	"holdfast/node/member/internal/memory"
	"holdfast/node/member/internal/tick"
	"holdfast/replication"
)

const (
	// measureTicks is the pause between two measurements of the disk.
	measureTicks = 5 // 100 ms
	// reportTicks is the pause between two reports.
	reportTicks = 10 // 200 ms
	// A ring at its max_bytes may use 1/turnoverShare of the reserve. It returns that space two checkpoints
	// later. Compaction may use more, so it can still free the entries that the ring shares with other streams.
	turnoverShare = 4
	// The last message may reach this far into the reserve. Otherwise a few bytes would always stay free,
	// and the refusal would not be reported.
	lastMessageBytes = 4 << 10
	// plenty is the spare space of a member that has not reported yet.
	plenty = math.MaxInt64
)

// Store is the part of wal.Store that a Monitor uses.
type Store interface {
	Room() int64
	Reserve() int64
	DataThatFits(spare int64) int64
}

// Replica is the part of replica.Replica that a Monitor uses.
type Replica interface {
	Raft() (status replication.Status, holding bool)
	Stores(name string) bool
}

// Config is what a Monitor needs.
type Config struct {
	Peers   *frame.Peers
	Ticks   *tick.Counter
	Logger  *slog.Logger
	Store   Store
	Replica Replica
	// Admit tells the front ends how many bytes of new messages they may take, and how many those
	// streams may take that discard an old message for each new one.
	Admit func(bytes, turnover int64)
	// AdmitReserve tells them the cluster's space beyond the reserve, which may be negative, and the size of the reserve.
	AdmitReserve func(spare, reserve int64)
}

// Monitor tracks the free space for one session. All sizes are in bytes.
type Monitor struct {
	cfg Config

	spare    int64 // here, beyond the reserve; negative while the reserve is in use
	reserve  int64
	low      bool
	measured bool
	ram      memory.RAMStores
	reported map[string]report // by the linked members
	proposed int64             // in this session
	refusal  string            // why new messages are refused; "" while they are admitted
	// quorumShort: this member serves, and it or a majority is short of space.
	quorumShort bool
}

// report is another member's spare space.
type report struct {
	spare    int64
	proposed int64 // Monitor.proposed when the report arrived
}

// New returns a Monitor that has not measured yet.
func New(cfg Config) *Monitor { return &Monitor{cfg: cfg, reported: make(map[string]report)} }

// Proposed counts the bytes of a proposed entry.
func (m *Monitor) Proposed(bytes int) { m.proposed += int64(bytes) }

// SetRAMStores sets the bound for stores that are on a RAM disk.
func (m *Monitor) SetRAMStores(ram memory.RAMStores) { m.ram = ram }

// Local returns this member's space beyond the reserve, and the size of the reserve.
func (m *Monitor) Local() (spare, reserve int64) { return m.spare, m.reserve }

// Headroom is like Local, but lowers spare to what a majority has.
func (m *Monitor) Headroom() (spare, reserve int64) {
	spare, _ = m.quorumSpare(m.cfg.Peers.Members, m.cfg.Replica.Stores)
	return min(spare, m.spare), m.reserve
}

// Refusing reports whether this member leads and refuses new messages.
func (m *Monitor) Refusing() bool { return m.refusal != "" }

// NeedsCheckpoints is like Short, but is also true on a leader whose followers are full. Its compaction
// frees their space, and advances only with its own checkpoints. For a store in RAM it becomes true before any refusal.
func (m *Monitor) NeedsCheckpoints() bool { return m.Short() || m.quorumShort || m.ram.Tight() }

// Exhausted reports whether this member's store is using its reserve.
func (m *Monitor) Exhausted() bool { return m.spare < 0 }

// Low reports whether this member should leave the leadership to a Spacious one. It becomes true while
// some space is left, so that no message has to be refused, and ends when this member is spacious.
func (m *Monitor) Low() bool { return m.low }

// Spacious reports whether a member has well more free space than a member that becomes Low.
func (m *Monitor) Spacious(name string) bool { return m.spareOf(name) > m.reserve }

// Short reports whether dead entries should be dropped at once, because this disk is short of space
// or a member whose store is in RAM is short of memory.
func (m *Monitor) Short() bool { return m.diskShort() || m.ram.Short() }

func (m *Monitor) diskShort() bool { return m.isShort(m.spare) }

// isShort reports whether so little is left beyond the reserve that a refusal would not end.
func (m *Monitor) isShort(spare int64) bool { return m.reserve > 0 && spare <= m.reserve/4 }

// Retainable returns how many bytes of log may be kept for other members.
func (m *Monitor) Retainable() int64 {
	if !m.measured { // a checkpoint may begin directly after a start
		return plenty
	}
	return m.ram.Within(m.spare) / 2
}

// Measure measures the disk and reports to the other members, each if it is due. It returns
// whether it has measured. The store of an idle member, if it has plenty of space, is asked once a second.
func (m *Monitor) Measure(idle bool) bool {
	if !m.cfg.Ticks.Every(measureTicks) {
		return false
	}
	if !idle || m.spare <= m.reserve || m.cfg.Ticks.Every(tick.PerSecond) {
		m.measureStore()
	}
	m.low = m.spare < m.reserve/2 || m.low && m.spare <= m.reserve
	if m.cfg.Ticks.Every(reportTicks) {
		m.cfg.Peers.Broadcast(frame.Space, encodeReport(m.spare))
	}
	return true
}

func (m *Monitor) measureStore() {
	m.reserve, m.measured = m.cfg.Store.Reserve(), true
	m.spare = m.cfg.Store.Room() - m.reserve
}

// Lead gives the front ends their budget before they lead. Sources and the outbox propose at once, and
// could use up the reserve before the next measurement is due.
func (m *Monitor) Lead() {
	m.measureStore()
	m.Admit()
}

// StopAdmitting ends any refusal, because only a member that serves refuses messages.
func (m *Monitor) StopAdmitting() { m.refusal, m.quorumShort = "", false }

// Admit tells the front ends how many bytes of new messages the cluster has space for.
func (m *Monitor) Admit() {
	spare, who := m.clusterSpare()
	m.cfg.AdmitReserve(spare, m.reserve)
	m.quorumShort = m.isShort(spare)
	turnover := min(spare, maxReported) + m.reserve/turnoverShare
	// A refusal ends when noticeably more is free, and not with every freed page.
	refusing, again := m.Refusing(), int64(0)
	if refusing {
		again = m.reserve / 4
	}
	refuse := spare <= again
	switch {
	case refuse && !refusing:
		m.cfg.Logger.Error("no free space for new messages: publishes are refused; reads, acknowledgements, deletes and purges continue",
			"member", who, "reserve", m.reserve, "spare", spare)
	case !refuse && refusing:
		m.cfg.Logger.Info("there is free space for new messages again", "spare", spare)
		m.refusal = ""
	}
	var budget int64
	if refuse {
		m.refusal = fmt.Sprintf("publishes are refused: the store of %s has no free space beyond its reserve; delete or purge messages, free up space on its disk (`holdfast status` there lists quarantined stores), or raise store_limit_mb if it is set there", who)
	} else {
		budget = m.cfg.Store.DataThatFits(spare) + lastMessageBytes
	}
	m.cfg.Admit(m.ram.Within(budget), m.ram.Within(turnover))
}

// clusterSpare returns the least spare space among this member, a majority of the members and a
// majority of the voters. It also returns the member that sets this bound.
func (m *Monitor) clusterSpare() (spare int64, who string) {
	status, _ := m.cfg.Replica.Raft()
	spare, who = m.quorumSpare(m.cfg.Peers.Members, m.cfg.Replica.Stores)
	voters := make([]string, 0, len(status.Configuration.Voters))
	for _, voter := range status.Configuration.Voters {
		voters = append(voters, voter.Name)
	}
	if other, name := m.quorumSpare(voters, m.cfg.Replica.Stores); other < spare {
		spare, who = other, name
	}
	if m.spare < spare {
		spare, who = m.spare, m.cfg.Peers.Self
	}
	return spare, who
}

// quorumSpare returns the spare space of a majority of the named members, and the member that sets
// this bound. It ignores members that do not store new entries, because they are not linked or need
// a snapshot first. While too few members store, the log stands still for another reason than space.
func (m *Monitor) quorumSpare(names []string, stores func(name string) bool) (spare int64, who string) {
	type share struct {
		spare int64
		name  string
	}
	var storing []share
	for _, name := range names {
		if _, linked := m.reported[name]; name == m.cfg.Peers.Self || linked && stores(name) {
			storing = append(storing, share{m.spareOf(name), name})
		}
	}
	need := len(names)/2 + 1
	if len(storing) < need {
		return plenty, m.cfg.Peers.Self
	}
	slices.SortFunc(storing, func(a, b share) int { return cmp.Compare(b.spare, a.spare) })
	return storing[need-1].spare, storing[need-1].name
}

// spareOf returns a member's spare space, less the bytes proposed since its report.
func (m *Monitor) spareOf(name string) int64 {
	if name == m.cfg.Peers.Self {
		return m.spare
	}
	r, ok := m.reported[name]
	if !ok {
		return plenty
	}
	return r.spare - (m.proposed - r.proposed)
}

// Shortage describes a shortage of space and its remedy, or returns "". Free is the number of bytes
// that this member's store can still take.
func (m *Monitor) Shortage() (text string, free int64) {
	free = m.spare + m.reserve
	status, holding := m.cfg.Replica.Raft()
	leads := holding && status.Role == replication.Leader
	switch {
	case m.refusal != "":
		return m.refusal, free
	case m.diskShort() && leads:
		return "this member's store has almost no free space beyond its reserve: free up space on its disk, or raise store_limit_mb if it is set", free
	case m.diskShort():
		return "this member's store has almost no free space beyond its reserve: new messages are accepted while a majority has space, until this member can no longer replicate them; free up space on its disk, or raise store_limit_mb if it is set", free
	}
	return "", free
}

// Receive takes the body of a frame.Space.
func (m *Monitor) Receive(from string, body []byte) error {
	spare, err := decodeReport(body)
	if err != nil {
		return err
	}
	m.reported[from] = report{spare: spare, proposed: m.proposed}
	return nil
}

// Linked reports to a member whose link has come up, so that it knows this disk before it can lead with this member's vote.
func (m *Monitor) Linked(name string) {
	if !m.measured {
		m.measureStore()
	}
	m.cfg.Peers.Send(name, frame.Space, encodeReport(m.spare))
}

// Unlinked forgets the report of a member whose link is lost.
func (m *Monitor) Unlinked(name string) { delete(m.reported, name) }

const (
	reportVersion byte = 1
	// maxReported is the largest value in a report. More space makes no difference.
	maxReported = int64(1) << 30
)

// encodeReport returns the body of a frame.Space: the version and the spare bytes.
func encodeReport(spare int64) []byte {
	return binary.LittleEndian.AppendUint64([]byte{reportVersion}, uint64(min(spare, maxReported)))
}

func decodeReport(body []byte) (spare int64, err error) {
	if len(body) != 9 || body[0] != reportVersion {
		return 0, errors.New("decode free space report: malformed")
	}
	if spare = int64(binary.LittleEndian.Uint64(body[1:])); spare > maxReported || spare < -maxReported {
		return 0, errors.New("decode free space report: out of bounds")
	}
	return spare, nil
}
