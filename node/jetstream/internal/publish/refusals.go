package publish

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// The state machine counts the messages that a stream's limits refuse. A shortage keeps a message from the log, so the
// leader counts it. The shortage has an alarm while it lasts, and a publisher with a reply subject gets an error. So
// the ledger needs only the messages whose publishers never learn of it.

// The counts join each batch that the account proposes anyway. refusalPause lies between two batches of their own, so that
// a flood of refused messages does not wear the disk.
const refusalPause = int64(time.Minute)

// unrecorded has the refusals that the log does not have yet. A change of leader loses them, except those of the outbox,
// whose notices then come again.
type unrecorded struct {
	counts map[machine.Incarnation]machine.Refusals
	dueAt  int64 // of the next batch of their own
}

// countShortage counts a publish that is refused before it reaches the log.
func (p *Publisher) countShortage(s *machine.Stream, reply, header []byte, why frontend.Shortage) {
	p.Admission.Refused(why)
	if !learnsOfRefusal(s, reply, header) {
		p.CountDropped(s, why)
	}
}

// CountDropped counts a message that a shortage has kept out of a stream.
func (p *Publisher) CountDropped(s *machine.Stream, why frontend.Shortage) {
	counts := p.unrecorded.counts[s.Incarnation()]
	switch why {
	case frontend.OfDisk:
		counts.NoSpace++
	case frontend.OfMemory:
		counts.NoMemory++
	default:
		counts.Overload++
	}
	p.unrecorded.counts[s.Incarnation()] = counts
}

// CountForbidden counts a message that a stream does not store, because its owner lacks the right.
func (p *Publisher) CountForbidden(s *machine.Stream) {
	counts := p.unrecorded.counts[s.Incarnation()]
	counts.Rights++
	p.unrecorded.counts[s.Incarnation()] = counts
}

// countRejected counts a message that has failed a check before the log, and whose publisher does not learn of that.
func (p *Publisher) countRejected(s *machine.Stream) {
	counts := p.unrecorded.counts[s.Incarnation()]
	counts.Headers++
	p.unrecorded.counts[s.Incarnation()] = counts
}

// deviceHeader begins the header of an MQTT device's message. Its node waits for the response, but MQTT 3.1.1 cannot
// pass an error on to the device.
const deviceHeader = "NATS/1.0\r\nNmqtt-Pub:"

// IsFromDevice reports whether a header is that of an MQTT device's message.
func IsFromDevice(header []byte) bool { return bytes.HasPrefix(header, []byte(deviceHeader)) }

// hearsErrors reports whether the publisher of a message learns of a refusal. A message within an atomic batch needs no
// reply subject for that. Its refusal fails the commit, which gets the error or is counted.
func hearsErrors(reply, header []byte) bool {
	if len(reply) == 0 {
		return len(natsheader.Value(header, server.JSBatchId)) > 0 && commitOf(header) == commitNot
	}
	return !IsFromDevice(header)
}

func learnsOfRefusal(s *machine.Stream, reply, header []byte) bool {
	return hearsErrors(reply, header) && !s.Config().NoAck
}

// declareSender tells the state machine if nobody will learn of a refusal of the publishes that the caller adds next.
func (p *Publisher) declareSender(heard bool, publishes int) {
	switch {
	case heard:
	case p.storesOwn:
		p.Batcher.Builder().SentBy(p.ownSender, publishes)
	default:
		p.Batcher.Builder().SentBy(machine.SenderUnheard, publishes)
	}
}

// proposeRefusals starts a batch for the counts that have found no other.
func (p *Publisher) proposeRefusals(now int64) {
	u := &p.unrecorded
	if len(u.counts) == 0 || now < u.dueAt {
		return
	}
	p.Batcher.MakeRoom(len(u.counts) * frontend.CommandOverhead)
	p.RecordRefusals()
	u.dueAt = now + refusalPause
}

// RecordRefusals adds the counts to the open batch, without closing it. Call it before each batch closes. The counts of
// the outbox are then in the batch that settles their notices, so each of its messages is counted exactly once.
func (p *Publisher) RecordRefusals() {
	u := &p.unrecorded
	if len(u.counts) == 0 {
		return
	}
	for _, stream := range slices.Sorted(maps.Keys(u.counts)) {
		p.Batcher.Builder().CountRefusals(stream, u.counts[stream])
	}
	clear(u.counts)
}
