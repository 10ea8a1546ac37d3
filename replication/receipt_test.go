package replication

import "testing"

func TestAReceiptCommitsNothing(t *testing.T) {
	s := newSolo(t, voters("a", "b", "c"), 3, 1).elected()
	s.step(Message{Type: AppendReply, From: voter("b"), Term: s.state.Term, Index: 2})
	index, err := s.Propose([]byte("batch"))
	if err != nil {
		t.Fatal(err)
	}
	s.AskReceipt()
	var e Effects
	s.Take(&e)
	var toB []MessageType
	for _, m := range e.Messages {
		if m.To.Name == "b" {
			toB = append(toB, m.Type)
		}
	}
	if len(toB) != 2 || toB[0] != Append || toB[1] != Heartbeat {
		t.Fatalf("the follower is sent %v, want the heartbeat behind the append", toB)
	}
	reply := Message{Type: HeartbeatReply, From: voter("b"), Term: s.state.Term, Index: index - 1}
	s.step(reply)
	if s.Received() >= index {
		t.Error("the response to an earlier heartbeat counts as a receipt")
	}
	reply.Index = index
	if sent := s.step(reply); len(sent) > 0 {
		t.Errorf("a receipt makes the leader send %v", sent)
	}
	if s.Received() != index || s.Status().Commit >= index {
		t.Errorf("of %d entries, %d are received and %d committed", index, s.Received(), s.Status().Commit)
	}
}
