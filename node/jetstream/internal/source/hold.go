package source

import (
	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// The rule: after a restore of an invited site, its MQTT clients get only the commands that the hub does not know to have reached
// the site. If the hub cannot tell, they get only the commands from after its first start. A mirror that has stopped
// below feature.RestoredMirrors gives them none of its backlog.
//
// A retained message is never held, and neither is a clearing. The backup may have given a device an older value, from a session's
// queue or at a subscription. The site cannot know which message of a topic is the last, so the device gets all of them in order.
//
// The machine begins a hold in both cases. The leader notes the time, and asks the hub how far the site has ever come. That floor
// is a sequence of one history. Each shift replaces it with the floor of the new history, however much later that comes. The
// time stands in if the hub has commands from before its own restore, and does not know whether they have reached the site.
// If the site's clock misses a later downtime, that time can also hold back commands from after the first start.
//
// A hub of release 1.1 names only its consumer's ack floor, which a request for messages lowers. So the leader commits the floor first.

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

// floorHeader returns the header of a reset that leaves the ack floor as it is, and asks for the origin's identity. A site may
// not ask for the consumer's info.
func floorHeader() []byte {
	return append(wire.AppendLine([]byte(wire.HeaderLine), server.JSStreamIdentity, ""), wire.CRLF...)
}

// reachedIn returns the value of wire.Reached in a response of the site's hub, or 0.
func (f *fetcher) reachedIn(header []byte) uint64 {
	if !f.isInvitedMirror() {
		return 0
	}
	seq, _ := wire.ParseNumber(natsheader.Value(header, wire.Reached))
	return seq
}

// takeFloor takes the response to a reset with floorHeader.
func (f *fetcher) takeFloor(header []byte, ackFloor uint64) {
	floor, identity := max(ackFloor, f.reachedIn(header)), wire.IdentityIn(header)
	isOtherHistory := identity != "" && f.identity != "" && identity != f.identity
	if floor == 0 || isOtherHistory { // the shift to another history brings its own floor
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

// isHeld reports whether the hold covers a message of the origin. MQTT clients then get it only if it is retained.
func (f *fetcher) isHeld(o *machine.Origin) bool {
	if end := f.holdEnd(); end != 0 {
		return f.set.Node.Now()-f.ageOf(o.Stamp) < end
	}
	return f.hold() == machine.HoldByFloor && o.Seq <= f.stream.Course().Hold.Floor
}

// boundHold comes before the proposal of a message. It turns a hold by time into a floor before the first newer message, so that
// no wrong clock can hold a later one of this history.
func (f *fetcher) boundHold(o *machine.Origin) {
	if f.holdEnd() != 0 && !f.isHeld(o) && !f.hasBoundHold {
		f.proposeHold(machine.HoldByFloor, o.Seq-1)
		f.hasBoundHold = true
	}
}
