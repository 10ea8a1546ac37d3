package simulation

import (
	"bytes"
	"strings"

	"holdfast/protocol"
)

// checks sees everything that happens and ends the run when something happens
// that must not. Each property has a file of its own.
type checks struct {
	dates   dateCheck
	world   *world
	history *history

	responses *responses

	acked, lost, foundings, faults int
	seen                           map[string]int    // see saw
	account                        map[string]string // by host: what its last founding said of itself

	entries   map[entryKey]entryRecord
	consumers map[consumerKey]*consumerTruth
	named     map[string][]*consumerTruth // by stream and consumer, in the order in which they came
	acks      map[consumerKey]*acknowledgements
	replies   map[string]delivery // by the subject of the acknowledgement
	tries     map[string]*pullTry // of clients in groups, by inbox
	pins      map[consumerKey]*pinning
	unpins    map[string][]*unpinTry // by stream and consumer
	leaders   map[leaderKey]protocol.StoreID
	digests   map[digestKey]digest
	flipped   bool // bytes of a message were changed on a disk
	diverged  bool // a test has made the state of a member differ
	time      timeCheck
	touch     map[*host]contact // with the leader, by follower
	copies    map[string]int    // begun since the faults ended, by host
	rests     map[string]bool   // by host: its last copy was interrupted and goes on
	observed  uint64
}

func newChecks(w *world) *checks {
	c := &checks{
		world: w, seen: map[string]int{}, account: map[string]string{}, entries: map[entryKey]entryRecord{},
		consumers: map[consumerKey]*consumerTruth{}, acks: map[consumerKey]*acknowledgements{}, replies: map[string]delivery{},
		leaders: map[leaderKey]protocol.StoreID{}, digests: map[digestKey]digest{},
		named: map[string][]*consumerTruth{}, tries: map[string]*pullTry{}, pins: map[consumerKey]*pinning{}, unpins: map[string][]*unpinTry{},
		touch: map[*host]contact{}, copies: map[string]int{}, rests: map[string]bool{},
	}
	c.history = newHistory(c)
	c.responses = newResponses(w)
	return c
}

// saw counts something that not every run comes to. A test asks for all of it, by its
// words, in the runs that are always made (simulation_test.go).
func (c *checks) saw(what string) { c.seen[what]++ }

// observe looks at a member after each round of its loop.
func (w *world) observe(p *process) {
	w.checks.oneLeader(p)
	w.checks.sameState(p)
	w.checks.inContact(p)
	w.checks.wholePair(p)
	w.checks.observed++
	if w.checks.observed%32 == 0 {
		w.checks.floors(p)
	}
}

// heard takes note of a log line.
func (c *checks) heard(p *process, line string) {
	switch {
	case strings.Contains(line, "other deliveries than were sent"):
		c.world.fail("wrong foresight: %s says %q", p.host.name, line)
	case c.world.plan.operated:
	case strings.Contains(line, " founded from "):
		c.account[p.host.name] = line
	case strings.Contains(line, "requesting snapshot"):
		delete(c.rests, p.host.name)
		c.copyAsked(p)
	case strings.Contains(line, "requesting the rest of the snapshot"):
		c.rests[p.host.name] = true
	case strings.Contains(line, "snapshot received") && c.rests[p.host.name]:
		c.saw("copy went on after its link broke")
	case strings.Contains(line, "accepted the leader's snapshot offer"):
		c.copying(p, line)
	case strings.Contains(line, "log clock initialized"):
		c.clockSet(p)
	case strings.Contains(line, "INFO serving as leader term="):
		c.leads(p)
	case strings.Contains(line, "finalizing the upgrade"):
		c.world.finalizes(p)
	case strings.Contains(line, "log compacted"):
		c.saw("live message was written again")
	case strings.Contains(line, "log clock stepped"):
		c.clockStepped(p)
	}
}

// ended judges a process that ended by itself.
func (c *checks) ended(h *host, err error) {
	c.world.fail("%s cannot go on: %v", h.name, err)
}

// textOf is the part of a payload that tells messages apart.
func textOf(payload []byte) string {
	text, _, _ := bytes.Cut(payload, []byte{0})
	return string(text)
}
