package httpapi

import (
	"bytes"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
)

// replica reads single messages from this node's state of a stream, at a small part of the cost of a request.
type replica struct {
	*request
	stream, identity string
}

// openReplica returns nil unless this node has all that the leader has now. The caller must have got the message known
// through the NATS server. That proves its permission, and shows whether its requests lead to this very stream.
func openReplica(r *request, stream string, known *message) *replica {
	var info *server.StreamInfo
	err := r.tryIfAllowed(streamInfoSubject(stream), func(r *request) (err error) {
		info, err = streamInfo(r, stream)
		return err
	})
	if err != nil {
		return nil // the requests for the messages report an error that matters
	}
	opened, _ := inspect(r, func(a *machine.Account) *replica {
		s := a.Stream(stream)
		if s == nil || !s.Created().Equal(info.Created) || isBehind(s, &info.State) {
			return nil
		}
		if stored, found := s.Message(known.Seq); !found || stored.Stamp != known.Time.UnixNano() {
			return nil
		}
		return &replica{r, stream, s.Identity()}
	})
	return opened
}

// isBehind reports whether this node has yet to apply a change of the messages that the leader's state includes.
func isBehind(s *machine.Stream, leader *server.StreamState) bool {
	own := s.State()
	// While the last sequence stays the same, a stream only loses messages.
	return own.LastSeq < leader.LastSeq || own.LastSeq == leader.LastSeq && own.Msgs > leader.Msgs
}

// get finds a sequence, the next message of a filter, or its last one. It returns nil if there is none. It reports false
// if the leader must be asked instead, as for a stream that was replaced or a message that is corrupt here.
func (p *replica) get(which server.JSApiMsgGetRequest) (m *server.StoredMsg, ok bool) {
	type outcome struct {
		m  *server.StoredMsg
		ok bool
	}
	got, _ := inspect(p.request, func(a *machine.Account) outcome {
		s := a.Stream(p.stream)
		if s == nil || s.Identity() != p.identity {
			return outcome{}
		}
		stored, found := find(s, which)
		if !found {
			return outcome{ok: true}
		}
		read, isReadable := p.api.ReadMessage(stored.Location)
		if !isReadable {
			return outcome{}
		}
		whole := server.StoredMsg{
			Subject: string(read.Subject), Sequence: stored.Seq, Header: bytes.Clone(read.Header), Data: bytes.Clone(read.Payload),
			Time: time.Unix(0, stored.Stamp).UTC(),
		}
		return outcome{&whole, true}
	})
	return got.m, got.ok
}

func find(s *machine.Stream, which server.JSApiMsgGetRequest) (machine.Stored, bool) {
	switch {
	case which.NextFor != "":
		return s.Next(which.Seq, which.NextFor)
	case which.LastFor != "":
		return s.Last(which.LastFor)
	}
	return s.Message(which.Seq)
}
