package member

import (
	"errors"

	"holdfast/node/jetstream"
)

// A planned change of leader keeps what a client sends in its order. Each NATS server goes
// over from the old leader to the new one at some moment. What it had before comes to the
// new leader in forwarded frames, what it has afterwards comes from the bus, and may be
// there sooner. So the new leader keeps that until the old one has forwarded everything.

// What a frameSuccession says.
const (
	successionEnds   byte = 0 // the old leader: everything is forwarded
	successionBegins byte = 1 // the old leader: somebody else is to lead
	successionServes byte = 2 // the new leader: forward what you kept
	successionEnded  byte = 3 // the new leader: everything has come
	successionStops  byte = 4 // any member: it is stopping, so it is no successor
)

// successionLimit is how long a new leader waits for something from the old one, in ticks.
const successionLimit = 50 // 1 s

// succession is what a member knows of a leader that hands over.
type succession struct {
	from  string // who hands over; "" for nobody
	heard uint64 // tick at which something was forwarded, or this member began to lead
}

func (l *life) tellSuccession(what byte) { l.broadcast(frameSuccession, []byte{what}) }

func (l *life) heardSuccession(from string, body []byte) error {
	if len(body) != 1 || body[0] > successionStops {
		return errors.New("decode succession: malformed")
	}
	switch body[0] {
	case successionBegins:
		l.succession = succession{from: from, heard: l.now}
	case successionEnds:
		if l.succession.from == from {
			l.endSuccession()
		}
		l.environment.Send(from, frameSuccession, []byte{successionEnded})
	case successionServes:
		l.handover.heir = from
	case successionEnded: // every member answers, and only the new leader had to wait
		l.handover.ended = l.handover.ended || from == l.handover.heir
	case successionStops:
		l.stopping.add(from)
	}
	return nil
}

// succeed is for a member that has begun to serve.
func (l *life) succeed() {
	if l.succession.from != "" {
		l.succession.heard = l.now
		l.doors.each((*jetstream.Door).Await)
	}
	l.tellSuccession(successionServes)
}

// followSuccession is called with every tick.
func (l *life) followSuccession() {
	status, _ := l.replica.Raft()
	leader := status.Leader.Name
	switch {
	case l.succession.from == "":
	case leader != "" && leader != l.options.Name && leader != l.succession.from: // another one took over
		l.succession = succession{}
	case l.serving && l.now-l.succession.heard >= successionLimit:
		l.endSuccession()
	}
}

func (l *life) endSuccession() {
	l.succession = succession{}
	if l.serving {
		l.doors.each((*jetstream.Door).Proceed)
	}
}
