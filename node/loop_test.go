package node

import (
	"slices"
	"testing"
)

// A frame may arrive between the loop's first look at the mailbox and the end of its first turn.
func TestTheMailboxTakesAFrameDuringTheFirstTurn(t *testing.T) {
	box, l := newMailbox(), newLoop(nil)
	box.take(&l.mail)
	box.putFrame(frame{from: "n2", body: []byte("early")})
	box.take(&l.mail)
	if len(l.mail.frames) != 1 {
		t.Errorf("%d frames arrived", len(l.mail.frames))
	}
}

// A call may close the link or the writer whose goroutine would run it.
func TestOnlyTheLoopsGoroutineGetsCalls(t *testing.T) {
	box, taken := newMailbox(), newMail()
	box.putFrame(frame{from: "n2", kind: 1})
	box.call(func() {})
	box.putFrame(frame{from: "n2", kind: 2})
	if box.takeIf(&taken, new(pace).isBrief) || len(taken.frames) > 0 {
		t.Fatal("a brief turn took mail with a call")
	}
	box.take(&taken)
	if len(taken.calls) != 1 || !slices.EqualFunc(taken.frames, []byte{1, 2}, func(f frame, kind byte) bool { return f.kind == kind }) {
		t.Errorf("the loop got %d calls and the frames %v", len(taken.calls), taken.frames)
	}
}
