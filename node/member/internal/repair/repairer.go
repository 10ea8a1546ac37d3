package repair

import (
	"log/slog"
	"slices"

	"holdfast/node/machine"
	"holdfast/node/member/internal/frame"
	"holdfast/node/member/internal/tick"
	"holdfast/protocol"
	"holdfast/wal"
)

// holesPerTick bounds the average work of a tick: with more holes, some ticks are skipped.
const holesPerTick = 2000

// Host is the session that a Repairer works for.
type Host interface {
	// LeadTerm reports whether this member serves as the leader and is not handing over.
	LeadTerm() (term uint64, steady bool)
	// ProposeNow gives a batch the present time, and appends it to the log.
	ProposeNow(batch *machine.Batch) (index uint64, err error)
	Background(work, done func())
	StoreFailed(err error)
}

// Store is the part of wal.Store that a Repairer uses.
type Store interface {
	Path() string
	Mark(index uint64) (protocol.Mark, bool)
	Holes() []wal.Hole
	HadReadError() bool
	Intact(h wal.Hole) ([]wal.Part, error)
	Repair(parts []wal.Part) error
	KeepCorrupt(index uint64) (path string, err error)
}

// Links is the part of liveness.Links that a Repairer uses.
type Links interface {
	Names() []string
}

// Config is what a Repairer needs.
type Config struct {
	Host    Host
	Peers   *frame.Peers
	Ticks   *tick.Counter
	Logger  *slog.Logger
	Store   Store
	Machine *machine.Machine
	Links   Links
	Totals  *Totals // they outlive the session
	Random  func() uint64
	// Receiving reports whether this member receives a snapshot, or has one that is not installed yet.
	Receiving func() bool
	// Scrub asks for a round of the scrub.
	Scrub func()
}

// Repairer repairs the store of one session, and helps the other members to repair theirs.
type Repairer struct {
	cfg       Config
	fetcher   fetcher
	responder responder
	judge     judge

	listed  []wal.Hole // the last result of Store.Holes
	entries map[uint64]*entry
	open    []*entry // those that are not unused, in the order in which they were found
	storing bool
	leads   bool
	lostAt  uint64 // the log index of the latest declared loss that this session has seen

	unreported report
}

// report counts the events of one second, so that a bad disk floods neither the log nor the links.
type report struct {
	found, repaired int
	bytes           uint64
}

// New returns a Repairer that knows of no hole yet.
func New(cfg Config) *Repairer {
	r := &Repairer{cfg: cfg}
	r.fetcher = fetcher{cfg: &r.cfg, sources: make(map[string]*source)}
	r.responder = responder{cfg: &r.cfg, reading: make(map[string]int)}
	r.judge = judge{cfg: &r.cfg}
	return r
}

// Linked records a new link. The process may have another store than before, so it is asked anew.
func (r *Repairer) Linked(name string) {
	r.Unlinked(name)
	r.fetcher.sources[name] = &source{}
	for _, h := range r.listed {
		e := r.entries[h.Index]
		if slices.Contains(e.excused, name) {
			e.excused = nil
		}
		e.hurry()
	}
	r.retryUnused()
}

// retryUnused begins another pass for the holes without a message that may be filled now. A follower may
// still need the whole entry, and so does every backup and snapshot below level 4.
func (r *Repairer) retryUnused() {
	for _, h := range r.listed {
		e := r.entries[h.Index]
		if e.step == unused && (e.obstacle != nil || slices.ContainsFunc(e.absent, r.fetcher.asks)) {
			r.reopen(e)
		}
	}
}

// Unlinked forgets the responses of a process.
func (r *Repairer) Unlinked(name string) {
	delete(r.fetcher.sources, name)
	for _, e := range r.open {
		delete(e.asked, name)
		e.denials = 0
	}
}

// Receive takes the body of a frame.Repair.
func (r *Repairer) Receive(from string, body []byte) error {
	m, err := decodeMessage(body)
	if err != nil {
		return err
	}
	switch m.kind {
	case typeRequest:
		r.responder.respond(from, m)
	case typeResponse:
		r.fetcher.receive(from, &m, r.entries)
		r.advance()
	case typeRepaired:
		r.cfg.Scrub()
	case typeClear:
		r.clear(m.number)
	case typeClearOf:
		r.clearOf(r.cfg.Machine.StreamOf(machine.Incarnation(m.stream)), m.consumer, m.number)
	case typeGiveUp:
		r.excuse(m.names)
	}
	return nil
}

func (r *Repairer) broadcast(m message) {
	body := m.encode()
	for _, name := range r.cfg.Links.Names() {
		r.cfg.Peers.Send(name, frame.Repair, body)
	}
}

// Busy reports whether a pass is in progress, which needs its ticks on time.
func (r *Repairer) Busy() bool {
	return slices.ContainsFunc(r.open, func(e *entry) bool { return e.step < resting })
}

// Tick looks for new holes, and continues the passes.
func (r *Repairer) Tick() {
	if r.cfg.Ticks.Every(tick.PerSecond) {
		r.report()
	}
	if r.cfg.Ticks.Every(maxPauseTicks) {
		r.retryUnused()
	}
	r.judge.tick()
	if !r.cfg.Ticks.Every(1 + uint64(len(r.listed)/holesPerTick)) {
		return
	}
	if r.list(); len(r.open) == 0 {
		return
	}
	_, leads := r.cfg.Host.LeadTerm()
	lostAt := max(r.lostAt, r.cfg.Machine.Losses().Index)
	for _, e := range r.open {
		if leads && !r.leads || lostAt > r.lostAt {
			e.hurry()
		}
		if e.step == resting && (r.cfg.Ticks.Now() >= e.due || !slices.Equal(e.listed, e.holes)) {
			e.begin()
		}
	}
	r.leads, r.lostAt = leads, lostAt
	r.advance()
	r.judge.begin(r.open)
}

// list brings the entries up to date with the store's list of holes.
func (r *Repairer) list() {
	if holes := r.cfg.Store.Holes(); !slices.Equal(holes, r.listed) {
		r.relist(holes)
	}
	r.open = slices.DeleteFunc(r.open, func(e *entry) bool {
		e.isOpen = e.step < unused
		return !e.isOpen
	})
}

func (r *Repairer) relist(holes []wal.Hole) {
	before := r.entries
	r.listed, r.entries = holes, make(map[uint64]*entry, len(before))
	for len(holes) > 0 {
		index, n := holes[0].Index, 1
		for n < len(holes) && holes[n].Index == index {
			n++
		}
		e := before[index]
		if delete(before, index); e == nil {
			e = &entry{index: index, found: r.cfg.Ticks.Now(), step: unused}
			r.unreported.found++
		}
		if !slices.Equal(e.listed, holes[:n]) {
			if e.listed = slices.Clone(holes[:n]); e.step == unused {
				r.reopen(e)
			}
		}
		r.entries[index], holes = e, holes[n:]
	}
	for _, e := range before { // the order has no effect
		e.step, e.listed = gone, nil
	}
}

func (r *Repairer) reopen(e *entry) {
	if e.begin(); !e.isOpen {
		r.open, e.isOpen = append(r.open, e), true
	}
}

func subset(names, of []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(of, name) })
}

// report logs the events of the last second. Disks of one batch age together, so a repair makes all
// members scrub.
func (r *Repairer) report() {
	events := r.unreported
	r.unreported = report{}
	if events.found > 0 {
		r.cfg.Logger.Info("unreadable log entries found", "entries", events.found, "file", r.cfg.Store.Path())
	}
	if events.repaired > 0 {
		r.cfg.Logger.Warn("corrupt log entries repaired; replace the disk if this recurs", "entries", events.repaired, "bytes", events.bytes, "file", r.cfg.Store.Path())
		r.cfg.Scrub()
		r.broadcast(message{kind: typeRepaired})
	}
}

// ReleaseMachine drops the references to the state machine of a session that has ended.
func (r *Repairer) ReleaseMachine() {
	r.cfg.Machine, r.judge.inquiry = machine.New(machine.Options{}), nil
}
