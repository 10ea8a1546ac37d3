package jetstream

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
	"holdfast/test/tier"
)

// copyModel knows nothing of positions. A message is owed if a source had its subject when it was published. In the
// end, the copy has stored every owed message or names it in a gap, and it has stored no message twice.
type copyModel struct {
	*sites
	t       *testing.T
	random  *rand.Rand
	choices [][][]string // lists of sources, each with its filters; nil for a mirror
	inexact bool         // a gap may have messages that have arrived
	steady  bool         // an origin elsewhere keeps its leader, which alone knows what it has removed during an outage
	config  server.StreamConfig
	filters []string // of all configured sources
	owed    []uint64 // sequences of the origin
	arrived map[uint64]bool
	read    uint64 // the copy's last sequence that arrived covers
	gaps    []machine.NotedGap
	history []string
}

var (
	// No two sources of one list share a subject.
	someSubjects = [][][]string{
		{}, {{""}}, {{"r.*"}}, {{"r.> x.>"}}, {{"r.a"}}, {{"r.b"}}, {{"r.a x.a"}}, {{"r.a", "r.b"}}, {{"r.b y.b", "r.c"}},
		{{"r.a"}, {"r.b"}}, {{"r.c"}, {"r.a", "r.b x.b"}}, {{"r.a"}, {"r.b"}, {"r.c"}},
	}
	// An origin does not know the subjects of the messages that it has dropped, so only these name every gap.
	allSubjects = [][][]string{{}, {{""}}, {{"r.*"}}, {{"r.>"}}, {{"r.> x.>"}}}
	// A wider filter may name messages in a gap that a narrower one has copied.
	oneFilter = [][][]string{{}, {{"r.*"}}, {{"r.* x.$1"}}, {{"r.* y.$1"}}}
)

func TestASourceNeitherSkipsNorRepeats(t *testing.T) {
	tier.Long(t)
	limited := server.StreamConfig{MaxMsgs: 6, MaxAge: 2 * time.Minute}
	for name, c := range map[string]struct {
		origin  server.StreamConfig
		choices [][][]string
		inexact bool
		steady  bool
	}{
		"an origin that keeps all": {choices: someSubjects},
		"an origin with limits":    {origin: limited, choices: oneFilter},
		"a limit per subject":      {origin: server.StreamConfig{MaxMsgsPer: 2}, choices: oneFilter[1:], steady: true},
		"limits and a filter":      {origin: limited, choices: [][][]string{{{"r.a"}}, {{"r.a x.a"}}}, steady: true},
		"a mirror":                 {origin: limited},
		"limits and wider filters": {origin: limited, choices: allSubjects, inexact: true},
		"an interest stream":       {origin: server.StreamConfig{Retention: server.InterestPolicy}, choices: oneFilter[1:]},
		"a work queue":             {origin: server.StreamConfig{Retention: server.WorkQueuePolicy}, choices: someSubjects},
	} {
		t.Run(name, func(t *testing.T) {
			atBothDistances(t, func(t *testing.T, remote bool) {
				for seed := range uint64(modelSeeds) {
					m := &copyModel{sites: newSites(t, remote, c.origin), t: t, choices: c.choices, inexact: c.inexact, steady: c.steady}
					m.random, m.arrived = rand.New(rand.NewPCG(seed, 0)), make(map[uint64]bool)
					m.note("seed %d", seed)
					m.run()
				}
			})
		})
	}
}

const modelSeeds = 10

func (m *copyModel) note(format string, args ...any) {
	m.history = append(m.history, fmt.Sprintf(format, args...))
}

func (m *copyModel) fail(format string, args ...any) {
	m.t.Fatalf("%s, after:\n%s\n%s", fmt.Sprintf(format, args...), strings.Join(m.history, "\n"), &m.copy.log)
}

func (m *copyModel) run() {
	if m.choices == nil {
		m.filters = []string{""}
		m.copy.createStream(server.StreamConfig{Name: "S", Mirror: m.source()})
	} else {
		m.config = m.trimmedHub()
		m.config.Discard = server.DiscardNew
		m.configure(m.choices[1+m.random.IntN(len(m.choices)-1)])
	}
	m.wait(time.Second) // a copy misses nothing before its first contact
	for range 60 {
		m.act()
		m.observe()
	}
	if m.choices != nil {
		m.config.MaxMsgs, m.config.MaxMsgSize = -1, -1
		m.configure([][]string{{"r.*"}})
	}
	m.reconnect()
	m.observe()
	for _, seq := range m.owed {
		named := slices.ContainsFunc(m.gaps, func(g machine.NotedGap) bool { return !g.AtOrigin && g.First <= seq && seq <= g.Last })
		if !m.arrived[seq] && !named {
			m.fail("message %d is skipped", seq)
		}
	}
	if origin := m.origin.machine.Stream("O").Config(); origin.MaxMsgs <= 0 && origin.MaxMsgsPer <= 0 && len(m.gaps) > 0 {
		m.fail("the origin has dropped nothing, but the gaps are %v", m.gaps)
	}
	for _, g := range m.gaps {
		if m.arrived[g.First] && !m.inexact {
			m.fail("the gap %v begins with a message that has arrived", g)
		}
	}
}

func (m *copyModel) act() {
	action := m.random.IntN(12)
	if m.choices == nil && slices.Contains([]int{3, 4, 6, 7}, action) { // these need sources or subjects
		return
	}
	switch action {
	case 0, 1, 2:
		for range 1 + m.random.IntN(4) {
			m.publish()
		}
	case 3, 4:
		m.configure(m.choices[m.random.IntN(len(m.choices))])
	case 5:
		m.down = !m.down
		m.note("the line is down: %v", m.down)
	case 6:
		m.config.MaxMsgs, m.config.MaxMsgSize = []int64{-1, -1, 3}[m.random.IntN(3)], []int32{-1, -1, 200}[m.random.IntN(3)]
		m.note("the copy takes %d messages of %d bytes", m.config.MaxMsgs, m.config.MaxMsgSize)
		m.copy.updateStream(m.config)
	case 7:
		m.note("the copy is purged, and stores a message of its own")
		call[server.JSApiStreamPurgeResponse](m.copy, "STREAM.PURGE.S", nil)
		m.copy.publishWith("own", "", "0")
	case 8:
		side := m.random.IntN(2)
		if m.steady && side == 1 && m.copy != m.origin {
			return
		}
		m.note("a new leader on side %d", side)
		[]*fixture{m.copy, m.origin}[side].replaceLeader()
	default:
		d := []time.Duration{time.Second, 5 * time.Second, time.Minute}[m.random.IntN(3)]
		m.note("%v pass", d)
		m.wait(d)
	}
}

func (m *copyModel) publish() {
	subject := []string{"r.a", "r.b", "r.c"}[m.random.IntN(3)]
	seq, padding := m.origin.machine.Stream("O").LastSeq()+1, []int{0, 0, 0, 200}[m.random.IntN(4)]
	m.note("publish %d to %s with %d more bytes", seq, subject, padding)
	m.origin.publish(subject, fmt.Sprint(seq, strings.Repeat(" ", padding)))
	if slices.ContainsFunc(m.filters, func(filter string) bool { return filter == "" || server.SubjectMatchesFilter(subject, filter) }) {
		m.owed = append(m.owed, seq)
	}
}

func (m *copyModel) configure(sources [][]string) {
	m.note("the sources are %q", sources)
	m.config.Sources, m.filters = nil, nil
	for _, filters := range sources {
		m.config.Sources = append(m.config.Sources, m.source(filters...))
		for _, filter := range filters {
			from, _, _ := strings.Cut(filter, " ")
			m.filters = append(m.filters, from)
		}
	}
	m.copy.updateStream(m.config)
}

// observe reads the new messages and the gaps of the copy. Limits that were lowered remove only messages that it has read.
func (m *copyModel) observe() {
	s := m.copy.machine.Stream("S")
	for stored, ok := s.Next(m.read+1, ""); ok; stored, ok = s.Next(stored.Seq+1, "") {
		message, _ := m.copy.door.env.Reader.Read(stored.Location)
		seq, _ := strconv.ParseUint(strings.TrimSpace(string(message.Payload)), 10, 64)
		if seq > 0 && m.arrived[seq] {
			m.fail("message %d is repeated", seq)
		}
		m.arrived[seq], m.read = true, stored.Seq
	}
	for _, g := range m.copy.machine.Gaps() {
		if !slices.Contains(m.gaps, g) {
			m.gaps = append(m.gaps, g)
		}
	}
}
