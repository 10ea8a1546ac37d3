package main

import (
	"context"
	"errors"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// unsteady is a stream that gives these answers, one after the other.
type unsteady struct {
	jetstream.Stream
	answers []error
}

func (s *unsteady) GetMsg(context.Context, uint64, ...jetstream.GetMsgOpt) (*jetstream.RawStreamMsg, error) {
	err := s.answers[0]
	s.answers = s.answers[1:]
	return nil, err
}

// A leader that dies before it answers is no lost message.
func TestOnlyAMissingMessageIsLost(t *testing.T) {
	for _, found := range []error{nil, jetstream.ErrMsgNotFound, jetstream.ErrStreamNotFound} {
		s := &unsteady{answers: []error{nats.ErrNoResponders, context.DeadlineExceeded, &jetstream.APIError{ErrorCode: 10008}, found}}
		if err := read(context.Background(), s, 1); !errors.Is(err, found) || len(s.answers) != 0 {
			t.Errorf("%v, want %v; %d answers are left", err, found, len(s.answers))
		}
	}
}
