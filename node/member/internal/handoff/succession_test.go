package handoff

import (
	"testing"

	"holdfast/node/member/internal/membertest"
	"holdfast/protocol"
	"holdfast/replication"
)

// A member waits for the leader that hands over, and not when another one takes over.
func TestSuccessionIsForTheNextLeader(t *testing.T) {
	c := deposed(t)
	c.Receive("n2", []byte{signalBegins})
	if c.checkIncoming(); c.in.from != "n2" {
		t.Errorf("it waits for %q", c.in.from)
	}
	c.Receive("n3", []byte{signalEnds})
	if c.in.from != "n2" {
		t.Error("somebody else ended it")
	}
	err := c.replica.StepRaft("n3", replication.AppendMessage(nil, &replication.Message{
		Type: replication.Heartbeat, From: protocol.Voter{Name: "n3", Store: 9}, To: protocol.Voter{Name: "n1", Store: 7}, Lineage: membertest.Lineage, Term: 3}))
	if err != nil {
		t.Fatal(err)
	}
	if c.checkIncoming(); c.in.from != "" {
		t.Errorf("n3 leads, and it waits for %q", c.in.from)
	}
}

// A hand-over has ended when the new leader says so, not when another member does.
func TestOnlyTheHeirEndsAHandover(t *testing.T) {
	c := deposed(t)
	c.Receive("n2", []byte{signalServes})
	if c.Receive("n3", []byte{signalEnded}); c.out.ended {
		t.Error("n3 ended it, and n2 leads")
	}
	if c.Receive("n2", []byte{signalEnded}); !c.out.ended {
		t.Error("n2 did not end it")
	}
}
