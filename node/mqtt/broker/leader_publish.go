package broker

import (
	"maps"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// stoppedTicks is how long the leader remembers a connection that it has refused. Its host closes it much sooner.
const stoppedTicks = 60 * ticksPerSecond

// publishing is the leader's state for publishes.
type publishing struct {
	// stopped has the connections of MQTT 3 whose publish this leader has refused, with the tick. Their clients repeat
	// everything behind that publish, so storing it now would double it and change the order.
	stopped    map[mqttlog.Connection]uint64
	transforms map[*server.SubjectTransformConfig]server.SubjectTransformer
	subject    []byte
}

func (p *publishing) forgetOld(now uint64) {
	maps.DeleteFunc(p.stopped, func(_ mqttlog.Connection, at uint64) bool { return now-at > stoppedTicks })
	p.transforms = nil
}

// storedSubject returns the subject under which a stream stores a message.
func (p *publishing) storedSubject(s *machine.Stream, subject []byte) []byte {
	config := s.Config().SubjectTransform
	if config == nil {
		return subject
	}
	if p.transforms == nil {
		p.transforms = map[*server.SubjectTransformConfig]server.SubjectTransformer{}
	}
	if p.transforms[config] == nil {
		transform, err := server.NewSubjectTransform(config.Source, config.Destination)
		if err != nil || config.Destination == "" {
			return subject
		}
		p.transforms[config] = transform
	}
	changed, err := p.transforms[config].Match(string(subject))
	if err != nil || changed == "" || len(changed) > machine.MaxSubject {
		return subject
	}
	return []byte(changed)
}

// publish takes a host's request, whose flags name the copies that the message may need.
func (l *leader) publish(c *mqttlog.Command, m *frontend.Message) {
	if _, isStopped := l.publishing.stopped[c.From]; isStopped && c.Has(mqttlog.Stops) {
		l.respond(response{from: c.From, request: c.Request, failure: superseded})
		return
	}
	if l.isOfEarlierLine(c, m) {
		l.respond(response{from: c.From, request: c.Request, failure: unavailable})
		return
	}
	if !l.registry().IsOpen() {
		l.open()
		l.refusePublish(c, mqttlog.StreamRefused, "a stream of the MQTT broker was deleted")
		return
	}
	stream := l.chooseCopies(c, m)
	m = l.withRecordedSender(m, stream)
	if cause, detail := l.admit(c, m, stream); cause != 0 {
		l.refusePublish(c, cause, detail)
		return
	}
	if c.QoS == 0 && !c.Has(mqttlog.Live) {
		l.deferRetained(c, m)
	} else {
		l.makeRoom(frontend.CopiesSize(c, m))
		before := l.batcher.Builder().Slots()
		l.writePublish(c, m, stream)
		copies := l.batcher.Builder().Slots() - before - 1
		l.batcher.Attach()
		l.batcher.Wait(frontend.Waiter{Completion: publisherAnswered{}, ExtraSlots: uint8(copies)}, awaited)
	}
	if c.Has(mqttlog.RetainedCopy) {
		l.retainedIn = l.batcher.OpenNumber()
	}
	l.noteNewTopic(c, m)
}

// isOfEarlierLine reports whether a bridge has read a message under an earlier leader. Storing it now could put it behind newer
// ones. It is not acknowledged, so the far side repeats it like any other message of a broken connection.
func (l *leader) isOfEarlierLine(c *mqttlog.Command, m *frontend.Message) bool {
	return c.Has(mqttlog.Stops) && !l.isOwnConnection(c.From) && natsmap.IsBridged(m.Header)
}

// awaited stands for the address of a client that waits for a batch.
var awaited = []byte{0}

// publisherAnswered tells the Batcher that a publisher gets its response, and will probably publish again at once.
type publisherAnswered struct{}

func (publisherAnswered) Applied(*frontend.Waiter, []byte, *machine.Result) bool { return true }
func (publisherAnswered) Refused(*frontend.Waiter)                               {}

func (l *leader) refusePublish(c *mqttlog.Command, cause mqttlog.Cause, detail string) {
	if c.StopsIfRefused() {
		if l.publishing.stopped == nil {
			l.publishing.stopped = map[mqttlog.Connection]uint64{}
		}
		l.publishing.stopped[c.From] = l.ticks
	}
	l.refuse(c, cause, detail)
}

// chooseCopies takes the copies that a message does not need out of its flags. It returns the stream for its subject, or nil.
//
// The hosts read a message from its last copy. So the usual reading, which a stream stores and no session waits for, is
// written once.
func (l *leader) chooseCopies(c *mqttlog.Command, m *frontend.Message) (stream *machine.Stream) {
	if c.Has(mqttlog.StreamCopy) {
		stream = l.account.Match(m.Subject)
	}
	if stream == nil {
		c.Flags &^= mqttlog.StreamCopy
	}
	isReadable := c.Has(mqttlog.RetainedCopy) || (stream != nil && stream.Config().SubjectTransform == nil)
	if isReadable && !c.Has(mqttlog.KeepsQoS0) && l.batcher.Decided(l.subscribeIn) && !l.registry().Queues(string(m.Subject)) {
		c.Flags &^= mqttlog.QueueCopy
	}
	return stream
}

// writePublish adds a publish with its copies to the open batch.
func (l *leader) writePublish(c *mqttlog.Command, m *frontend.Message, stream *machine.Stream) {
	var queue, retained machine.Incarnation
	if r := l.registry(); r != nil { // the sessions may have moved since a deferred publish arrived
		queue, retained = r.QueueStream, r.RetainedStream
	}
	l.writeCopies(c, m, stream, retained, queue)
}

// writeCopies is writePublish for the given streams. Nothing keeps a copy for the incarnation 0, but the hosts can read it.
func (l *leader) writeCopies(c *mqttlog.Command, m *frontend.Message, stream *machine.Stream, retained, queue machine.Incarnation) {
	batch := l.batcher.Builder()
	batch.MQTT(c)
	if c.Has(mqttlog.StreamCopy) {
		batch.Publish(stream.Incarnation(), l.publishing.storedSubject(stream, m.Subject), m.Header, m.Payload)
	}
	if c.Has(mqttlog.RetainedCopy) {
		l.publishing.subject = mqttlog.RetainedSubject(l.publishing.subject[:0], c.QoS, m.Subject)
		batch.Publish(retained, l.publishing.subject, m.Header, m.Payload)
	}
	if c.Has(mqttlog.QueueCopy) {
		batch.Publish(queue, m.Subject, m.Header, m.Payload)
	}
}

// flagsOfPublish returns the flags of a message that reaches its subscribers through the log.
func flagsOfPublish(retain bool) mqttlog.Flags {
	flags := mqttlog.Live | mqttlog.StreamCopy | mqttlog.QueueCopy
	if retain {
		flags |= mqttlog.Retain | mqttlog.RetainedCopy
	}
	return flags
}
