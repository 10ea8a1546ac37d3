package member

import (
	"errors"
	"fmt"
	"testing"

	"holdfast/mesh/transport"
	"holdfast/protocol"
	"holdfast/wal"
)

// A store that a newer release went on with, or one too old for this release, is left alone:
// setting it aside would copy everything anew, to meet the same again.
func TestNewerFormatStopsTheMember(t *testing.T) {
	for _, found := range []int{1, 3} {
		s := &session{}
		s.StoreFailed(fmt.Errorf("apply entry 7: %w", protocol.CheckVersion("the batch", found, 2)))
		if s.ended != endStop || !errors.Is(s.cause, ErrUnreadable) || !errors.Is(s.cause, protocol.ErrUnknownFormat) {
			t.Errorf("version %d for 2 ended by %v: %v", found, s.ended, s.cause)
		}
	}
	s := &session{}
	if s.StoreFailed(fmt.Errorf("commit: %w", wal.ErrInvalidWrite)); s.ended != endStop {
		t.Errorf("one that takes no such write ended by %v", s.ended)
	}
	s = &session{}
	if s.StoreFailed(protocol.ErrMalformed); s.ended != endQuarantine {
		t.Errorf("a damaged one ended by %v", s.ended)
	}
}

// A committed entry that cannot be applied is the same on every member: if they set their
// stores aside for it, nothing would be left.
func TestAnEntryThatCannotBeAppliedStopsTheMember(t *testing.T) {
	s := openAlone(t, nil).session
	s.released = []protocol.Entry{{Index: 1, Kind: protocol.KindBatch, Data: []byte("no batch")}}
	s.apply(0)
	if s.ended != endStop || !errors.Is(s.cause, ErrUnreadable) {
		t.Errorf("ended by %v: %v", s.ended, s.cause)
	}
}

// What does not fit into a frame between members would never be committed.
func TestAnEntryThatIsTooLargeIsNotProposed(t *testing.T) {
	if _, err := (&session{}).Propose(make([]byte, transport.DefaultMaxFrame)); err == nil {
		t.Error("proposed")
	}
}
