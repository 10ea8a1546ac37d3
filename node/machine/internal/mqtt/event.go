package mqtt

import (
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine/internal/command"
)

// Event is an effect of a command that a member's broker has to follow. Sessions show the state after the whole entry.
type Event struct {
	Kind    mqttlog.EventKind
	Outcome mqttlog.Outcome
	Flags   mqttlog.Flags // of the command
	Account string
	From    mqttlog.Connection
	Request uint64
	Session *Session
	// Pattern and Group are the filter of a subscription.
	Pattern, Group string

	Place Place // of a message in a user's stream; an Offered or a Stored one also has a Location
	// Reply is the reply subject of a Stored message, or of a Published one that is Unstored.
	Reply string
	// StoredAt is a time of the log. The stream lets the Stored message expire Lifetime nanoseconds later.
	StoredAt, Lifetime int64
	IsShared           bool          // a shared subscription matches the Stored message
	Cause              mqttlog.Cause // of a Displaced message

	// The other fields belong to Published.
	QoS byte
	// Location is that of the message, even if no stream keeps it. Its subject begins after SubjectAt bytes.
	Location  command.Location
	SubjectAt int
	// Stream and Refusal name the stream that has refused the message, and give its reason.
	Stream  string
	Refusal error
}

// Has reports whether the event has any of the flags.
func (e *Event) Has(flags mqttlog.Flags) bool { return e.Flags&flags != 0 }

func (r *Registry) emit(e Event) {
	e.Account = r.Account
	*r.all.events = append(*r.all.events, e)
}

func (r *Registry) respond(c *mqttlog.Command, outcome mqttlog.Outcome) {
	if c.Request != 0 {
		r.emit(Event{Kind: mqttlog.Responded, Outcome: outcome, From: c.From, Request: c.Request, Pattern: c.Subscription.Pattern, Group: c.Subscription.Group})
	}
}

func (r *Registry) announceReady(s *Session) {
	if s.Connected && s.readyIn != r.all.index {
		s.readyIn = r.all.index
		r.emit(Event{Kind: mqttlog.Ready, From: s.Holder, Session: s})
	}
}
