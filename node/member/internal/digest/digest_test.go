package digest

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"holdfast/node/member/internal/frame"
	"holdfast/node/member/internal/tick"
	"holdfast/protocol"
)

// comparedMember has a log with one entry for each tick of the log's clock.
type comparedMember struct {
	*Comparison
	applied, flaw uint64
	summaries     int
	down          bool
}

func (m *comparedMember) Applied() uint64 { return m.applied }
func (m *comparedMember) Stamp() int64    { return int64(tick.Duration(m.applied)) }
func (m *comparedMember) Summary() uint64 { m.summaries++; return m.applied + m.flaw }

func (m *comparedMember) apply(entries int) {
	for range entries {
		m.applied++
		m.EntryApplied(m)
	}
}

type comparedCluster map[string]*comparedMember

func newComparedCluster(t *testing.T) comparedCluster {
	c := comparedCluster{}
	for _, name := range []string{"a", "b", "c"} {
		c.start(t, name, protocol.Identity{Store: 1})
	}
	return c
}

func (c comparedCluster) start(t *testing.T, name string, identity protocol.Identity) {
	m := &comparedMember{}
	m.Comparison = New(&frame.Peers{Self: name, Members: []string{"a", "b", "c"}}, identity, 0, slog.New(slog.DiscardHandler))
	m.broadcast = func(_ byte, body []byte) {
		for _, to := range c {
			if to == m {
				continue
			}
			if err := to.Receive(name, body); err != nil {
				t.Fatal(err)
			}
		}
	}
	c[name] = m
}

// run lets time pass while each member applies so many entries in a tick.
func (c comparedCluster) run(d time.Duration, entries int) {
	for range tick.Count(d) {
		for _, name := range []string{"a", "b", "c"} {
			if m := c[name]; !m.down {
				m.apply(entries)
				m.Tick(m)
			}
		}
	}
}

func (c comparedCluster) wantAlarm(t *testing.T, words string, names ...string) {
	t.Helper()
	for _, name := range names {
		if alarms := c[name].alarms; words == "" && len(alarms) > 0 || words != "" && (len(alarms) != 1 || !strings.Contains(alarms[0], words)) {
			t.Errorf("%s has the alarms %q, want %q", name, alarms, words)
		}
	}
}

func TestMembersThatAreNeverAtTheSameIndexAreCompared(t *testing.T) {
	c := newComparedCluster(t)
	c["a"].apply(400)
	c["b"].apply(123)
	c.run(time.Minute, 1)
	c.wantAlarm(t, "", "a", "b", "c")
	c["c"].flaw = 1
	c.run(15*time.Second, 1)
	c.wantAlarm(t, "the state of c differs from that of the majority (a, b); wipe c", "a", "b", "c")

	alarm := c["a"].alarms[0]
	c["c"].down = true
	c.run(2*time.Minute, 1)
	c.wantAlarm(t, alarm, "a")

	c.start(t, "c", protocol.Identity{Store: 2})
	c.run(3*time.Second, 1)
	c.wantAlarm(t, "", "a", "b", "c")
}

func TestNobodyIsBlamedWithoutAMajority(t *testing.T) {
	c := newComparedCluster(t)
	c["a"].flaw, c["c"].down = 1, true
	c.run(time.Second, 1)
	c.run(4*time.Second, 0)
	c.wantAlarm(t, "the states of a, b differ at log index 50, and no majority", "a", "b")

	c["c"].down = false
	c["c"].apply(50)
	c.run(4*time.Second, 0)
	c.wantAlarm(t, "at log index 50 the state of a differs from that of the majority (b, c)", "a", "b", "c")
}

func TestOtherLineagesAreNotCompared(t *testing.T) {
	c := newComparedCluster(t)
	c.start(t, "c", protocol.Identity{Store: 1, Lineage: protocol.Lineage{Epoch: 2}})
	c["c"].flaw = 1
	c.run(20*time.Second, 1)
	c.wantAlarm(t, "", "a", "b", "c")
}

func TestDigestsAreRare(t *testing.T) {
	c := newComparedCluster(t)
	c.run(time.Second, 10_000) // replays hours of the log
	c.run(time.Hour, 0)
	if n := c["a"].summaries; n != 2 {
		t.Errorf("%d digests, want one while catching up and one when idle", n)
	}
}

func TestMalformedDigestReportsAreRefused(t *testing.T) {
	whole := digestReport{digests: make([]stateDigest, 1)}.encode()
	for _, body := range [][]byte{nil, whole[:len(whole)-1], digestReport{digests: make([]stateDigest, keptDigests+1)}.encode()} {
		if _, err := decodeDigestReport(body); err == nil {
			t.Errorf("a report of %d bytes is accepted", len(body))
		}
	}
}
