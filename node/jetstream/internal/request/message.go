package request

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
)

// Conflicting reports whether a request names its message in two ways. Only
// next-by-subject goes together with a sequence or a time to start at.
func Conflicting(body *server.JSApiMsgGetRequest) bool {
	return body.Seq > 0 && body.LastFor != "" ||
		body.Seq > 0 && body.StartTime != nil ||
		body.StartTime != nil && body.LastFor != "" ||
		body.LastFor != "" && body.NextFor != ""
}

// FindMessage returns the message that a request names.
func FindMessage(s *machine.Stream, body *server.JSApiMsgGetRequest) (machine.Stored, bool) {
	seq := body.Seq
	if body.StartTime != nil {
		seq = s.SequenceAt(body.StartTime.UnixNano())
	}
	switch {
	case seq > 0 && body.NextFor == "":
		return s.Message(seq)
	case body.NextFor != "":
		return s.Next(max(seq, 1), body.NextFor)
	default:
		return s.Last(body.LastFor)
	}
}
