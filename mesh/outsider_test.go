package mesh

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"holdfast/protocol"
)

// blankFounder is n1 of n1, n2 and n4, all blank and linked. n1 is the one to found.
type blankFounder struct {
	*Core
	peers []Status
}

const testListenTicks = 7

func newBlankFounder() *blankFounder {
	f := &blankFounder{peers: []Status{{Member: "n2", Store: 2}, {Member: "n4", Store: 4}}}
	f.Core = New(Options{Self: "n1", Members: []string{"n1", "n2", "n4"}, ListenTicks: testListenTicks, Random: rand.New(rand.NewPCG(1, 1))},
		Local{Status: Status{Member: "n1", Store: 1}})
	for _, s := range f.peers {
		f.Connected(s.Member, s)
	}
	return f
}

// hear gives it a status of each peer, over the wire. m is what n2 says.
func (f *blankFounder) hear(t *testing.T, m Message) {
	t.Helper()
	for _, s := range f.peers {
		m.Type, m.Status = TypeStatus, s
		decoded, err := DecodeMessage(AppendMessage(nil, &m))
		if err != nil {
			t.Fatal(err)
		}
		f.Step(s.Member, decoded)
		m = Message{}
	}
}

// asks reports whether it asks the others to found within that many ticks.
func (f *blankFounder) asks(ticks int) bool {
	for range ticks {
		f.Tick()
	}
	var e Effects
	f.Take(&e)
	return slices.ContainsFunc(e.Messages, func(e Envelope) bool { return e.Message.Type == TypeConfirm })
}

var formerMember = Status{Member: "n3", Store: 3, Lineage: protocol.Lineage{Epoch: 1, ID: 9}, Epoch: 1, Term: 1, LastTerm: 1, LastIndex: 40}

func TestFirstBootWaitsUntilAllHaveListened(t *testing.T) {
	f := newBlankFounder()
	f.hear(t, Message{})
	if f.asks(testListenTicks - 1) {
		t.Error("it founds before it has listened itself")
	}
	f.hear(t, Message{Listening: true})
	if f.asks(3 * testListenTicks) {
		t.Error("it founds while n2 listens")
	}
	f.Outsider(Status{Member: "n3", Store: 3}) // has no data
	f.hear(t, Message{})
	if !f.asks(1) {
		t.Error("it does not found")
	}
}

func TestOutsiderWithDataStopsAFirstBoot(t *testing.T) {
	for name, learn := range map[string]func(*blankFounder){
		"heard here":  func(f *blankFounder) { f.Outsider(formerMember); f.hear(t, Message{}) },
		"heard by n2": func(f *blankFounder) { f.hear(t, Message{Outsiders: []string{"n3"}}) },
	} {
		f := newBlankFounder()
		learn(f)
		if f.asks(100) || !strings.Contains(f.View().Waiting, "n3 (has data but is not in the member list)") {
			t.Errorf("%s: it founds, or does not say why not: %s", name, f.View().Waiting)
		}
		if err := f.Found(nil); err == nil {
			t.Errorf("%s: an operator founds without naming n3", name)
		}
		if err := f.Found([]string{"n3"}); err != nil || !f.asks(1) {
			t.Errorf("%s: found --without n3: %v", name, err)
		}
	}
}

// An outsider that connects only after the founding raises an alarm. A former member of this
// very lineage does not.
func TestLateOutsiderRaisesAnAlarm(t *testing.T) {
	c := formed(t, switches{}, "n1", "n2", "n4")
	core := c.nodes["n1"].core
	removed := formerMember
	removed.Lineage = lineage1
	if core.Outsider(removed); len(core.View().Alarms) != 0 {
		t.Errorf("alarms %q", core.View().Alarms)
	}
	core.Outsider(formerMember)
	if alarms := core.View().Alarms; len(alarms) != 1 || !strings.Contains(alarms[0], "n3 is not in the member list and is running with data") {
		t.Errorf("alarms %q", alarms)
	}
}
