package statusbuilder

import (
	"testing"
	"time"

	"holdfast/node/status/collect/peerreport"
	"holdfast/node/status/nodestatus"
)

func TestAMemberThatSaysNothingOfItsAccountsDoesNotDiffer(t *testing.T) {
	p := memberReports{own: peerreport.Report{Accounts: "digest"}}
	p.exchange.Receive("n2", []byte(`{"version":"0.1.0","role":"follower","commit":7}`))
	s := nodestatus.Status{Name: "n1", Members: []nodestatus.MemberStatus{{Name: "n1", Connected: true}, {Name: "n2", Connected: true}}}
	if p.describe(&s); len(s.UpkeepWarnings(time.Now())) > 0 || s.Members[1].Role != "follower" {
		t.Errorf("%+v", s.Members)
	}
}

func TestTheLeaderIsHeardAnewOnEachLink(t *testing.T) {
	var p memberReports
	s := &nodestatus.Status{Name: "n1", Leader: "n2"}
	for range 2 {
		p.exchange.Linked("n2")
		p.exchange.Receive("n3", []byte(`{"role":"follower"}`))
		if p.hasHeardLeader(s) {
			t.Error("the leader counts as heard before its report")
		}
		p.exchange.Receive("n2", []byte(`{"version":"2.0.0","role":"leader"}`))
		if !p.hasHeardLeader(s) {
			t.Error("the leader does not count as heard after its report")
		}
		p.exchange.Unlinked("n2")
	}
	if s.Leader = s.Name; !p.hasHeardLeader(s) {
		t.Error("a leader waits for its own report")
	}
}
