package source

import (
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// The rule: after a restore of an invited site, its MQTT clients get only the commands that the hub does not know to have reached
// the site. If the hub cannot tell, they get only the commands from after the restore. A mirror that has stopped below
// feature.RestoredMirrors gives them none of its backlog.
//
// The machine begins a hold in both cases. The leader notes the time, and asks the hub for the ack floor of the mirror's consumer.
// It commits the floor before it asks for messages, because that request lowers the floor.

// hold returns the kind of the mirror's hold.
func (f *fetcher) hold() machine.HoldKind {
	if kind := f.stream.Course().Hold.Kind; kind != machine.NoHold && f.isInvitedMirror() {
		return kind
	}
	return machine.NoHold
}

// needsHoldTime reports whether the mirror has a hold that no leader has seen.
func (f *fetcher) needsHoldTime() bool {
	return f.hold() != machine.NoHold && f.stream.Course().Hold.Since == 0 && f.inFlight == 0
}

func (f *fetcher) proposeHold(kind machine.HoldKind, floor uint64) {
	f.set.Batcher.MakeRoom(frontend.CommandOverhead)
	f.set.Batcher.Builder().HoldFeed(f.stream.Incarnation(), kind, floor)
	f.await(0, nil, wire.Receipt{})
}

// takeFloor takes the response to a reset without headers and payload, which leaves the floor as it is. A site may not ask
// for the consumer's info. If the hub has another history by now, the shift that follows makes the floor void.
func (f *fetcher) takeFloor(floor uint64) {
	if floor == 0 {
		f.proposeHold(machine.HoldByTime, 0)
	} else {
		f.proposeHold(machine.HoldByFloor, floor)
	}
	f.endRemote()
	f.broken = true
}

// holdEnd returns the log's time up to which the origin's messages are held by their age, or 0.
func (f *fetcher) holdEnd() int64 {
	if f.hold() != machine.HoldByTime {
		return 0
	}
	return f.stream.Course().Hold.Since
}

// isHeld reports whether MQTT clients must not get a message of the origin.
func (f *fetcher) isHeld(o *machine.Origin) bool {
	if end := f.holdEnd(); end != 0 {
		return f.set.Node.Now()-f.ageOf(o.Stamp) < end
	}
	return f.hold() == machine.HoldByFloor && o.Seq <= f.stream.Course().Hold.Floor
}

// boundHold comes before the proposal of a message. It ends a hold by time before the first newer message, so that
// no wrong clock can hold a later one.
func (f *fetcher) boundHold(o *machine.Origin) {
	if f.holdEnd() != 0 && !f.isHeld(o) && !f.hasBoundHold {
		f.proposeHold(machine.HoldByFloor, o.Seq-1)
		f.hasBoundHold = true
	}
}
