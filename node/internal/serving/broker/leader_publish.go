package broker

import (
	"fmt"
	"maps"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/internal/serving/frontend"
	"holdfast/node/machine"
)

// stoppedTicks is how long the leader remembers a connection that it has refused. Its host closes it much sooner.
const stoppedTicks = 60 * ticksPerSecond

// smallRetainedBytes is the size up to which a retained message may always grow, so that no limit freezes the state of a
// device whose values differ in length. The number of topics bounds what this adds.
const smallRetainedBytes = 1 << 10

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
	if !l.registry().IsOpen() {
		l.open()
		l.refusePublish(c, mqttlog.StreamRefused, "a stream of the MQTT broker was deleted")
		return
	}
	stream := l.chooseCopies(c, m)
	if cause, detail := l.admit(c, m, stream); cause != 0 {
		l.refusePublish(c, cause, detail)
		return
	}
	if c.QoS == 0 && !c.Has(mqttlog.Live) {
		l.deferCommand(m)
	} else {
		l.makeRoom(copiesSize(c, m))
		before := l.batcher.Builder().Slots()
		l.writePublish(c, m, stream)
		copies := l.batcher.Builder().Slots() - before - 1
		l.batcher.Attach()
		l.batcher.Wait(frontend.Waiter{Completion: publisherAnswered{}, ExtraSlots: uint8(copies)}, awaited)
	}
	if c.Has(mqttlog.RetainedCopy) {
		l.retainedIn = l.batcher.OpenNumber()
	}
}

// awaited stands for the address of a client that waits for a batch.
var awaited = []byte{0}

// publisherAnswered tells the Batcher that a publisher gets its response, and will probably publish again at once.
type publisherAnswered struct{}

func (publisherAnswered) Applied(*frontend.Waiter, []byte, *machine.Result) bool { return true }
func (publisherAnswered) Refused(*frontend.Waiter)                               {}

func (l *leader) refusePublish(c *mqttlog.Command, cause mqttlog.Cause, detail string) {
	if c.Has(mqttlog.Stops) && c.Request != 0 { // no client repeats a message with QoS 0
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
	if isReadable && l.batcher.Decided(l.subscribeIn) && !l.registry().Queues(string(m.Subject)) {
		c.Flags &^= mqttlog.QueueCopy
	}
	return stream
}

func copiesSize(c *mqttlog.Command, m *frontend.Message) (size int) {
	for _, kind := range [...]mqttlog.Flags{mqttlog.StreamCopy, mqttlog.RetainedCopy, mqttlog.QueueCopy} {
		if c.Has(kind) {
			size += len(m.Subject) + len(m.Header) + len(m.Payload) + frontend.CommandOverhead
		}
	}
	return size
}

// admit charges the disks and the memory for a message. It returns why the message is refused, or 0.
func (l *leader) admit(c *mqttlog.Command, m *frontend.Message, stream *machine.Stream) (mqttlog.Cause, string) {
	r, size := l.registry(), len(m.Header)+len(m.Payload)
	disk := frontend.DiskBytes(size, len(m.Subject))
	if l.admission.Overloaded() {
		return mqttlog.Overload, ""
	}
	if stream != nil {
		if cause := l.admitToStream(stream, m, disk); cause != 0 {
			return cause, fmt.Sprintf("stream %s", stream.Name())
		}
	}
	if c.Has(mqttlog.RetainedCopy) && len(m.Payload) > 0 { // a removal frees space
		if cause := l.admitRetained(r, m, disk); cause != 0 {
			return cause, ""
		}
	}
	if !c.Has(mqttlog.QueueCopy) {
		return 0, ""
	}
	switch {
	case !l.admission.TakeMemory(mqttlog.MessageMemory+mqttlog.DeliveryMemory, frontend.ForReplacing):
		return mqttlog.NoMemory, ""
	case len(m.Payload) > 0 && !l.admission.TakeDisk(disk):
		return mqttlog.NoSpace, ""
	}
	return 0, ""
}

func (l *leader) admitToStream(stream *machine.Stream, m *frontend.Message, disk int64) mqttlog.Cause {
	switch {
	case l.Incomplete(stream), l.account.Outbox().Behind() && stream.RepublishesIntoStream():
		l.admission.Refused(frontend.OfQueue)
		return mqttlog.Overload
	case !l.admission.TakeMessageMemory(stream, l.publishing.storedSubject(stream, m.Subject), m.Header):
		l.admission.Refused(frontend.OfMemory)
		return mqttlog.NoMemory
	case !l.admission.TakeDiskFor(stream, disk):
		l.admission.Refused(frontend.OfDisk)
		return mqttlog.NoSpace
	}
	return 0
}

func (l *leader) admitRetained(r *machine.MQTTRegistry, m *frontend.Message, disk int64) mqttlog.Cause {
	stream, replaced := l.Machine.StreamOf(r.RetainedStream), r.RetainedOf(string(m.Subject))
	isNew := replaced == 0
	topics, bytes := maxRetained(r.Limits)
	_, used := stream.Size()
	switch {
	case isNew && (used >= bytes || uint64(r.RetainedCount()) >= topics):
		return mqttlog.RetainedLimit
	case !isNew && used >= 2*bytes && len(m.Header)+len(m.Payload) > smallRetainedBytes && outgrows(m, stream, replaced):
		return mqttlog.RetainedLimit
	case isNew && !l.admission.TakeMemory(mqttlog.RetainedMemory+machine.MessageMemory(len(m.Subject), 0, 0), frontend.ForGrowth):
		return mqttlog.NoMemory
	case !l.admission.TakeDisk(disk):
		return mqttlog.NoSpace
	}
	return 0
}

// outgrows reports whether a message is larger than the retained message that it replaces. The index has only the size of
// the whole command in the log, so this encodes the new message too.
func outgrows(m *frontend.Message, retained *machine.Stream, replaced uint64) bool {
	old, _ := retained.Message(replaced)
	var batch machine.Batch
	batch.Reset(0)
	emptyLen := batch.Len()
	batch.Publish(retained.Incarnation(), mqttlog.RetainedSubject(nil, 0, m.Subject), m.Header, m.Payload)
	return batch.Len()-emptyLen > int(old.Size)
}

// writePublish adds a publish with its copies to the open batch.
func (l *leader) writePublish(c *mqttlog.Command, m *frontend.Message, stream *machine.Stream) {
	batch := l.batcher.Builder()
	var queue, retained machine.Incarnation
	if r := l.registry(); r != nil { // the sessions may have moved since a deferred publish arrived
		queue, retained = r.QueueStream, r.RetainedStream
	}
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

// publishWill writes the one command that publishes a will and removes it. Nobody could repeat a will, so the limits of
// the disks and the memory do not refuse it. The sessions bound what it can add.
func (l *leader) publishWill(s *machine.MQTTSession) {
	w := s.Will
	c := &mqttlog.Command{Kind: mqttlog.Publish, From: s.Holder, ClientID: s.ClientID, QoS: w.QoS}
	c.Flags = mqttlog.WithWill | flagsOfPublish(w.Retain)
	m := &frontend.Message{Subject: []byte(w.Subject), Header: w.Header, Payload: w.Payload}
	stream := l.chooseCopies(c, m)
	l.makeRoom(copiesSize(c, m))
	l.admission.ChargeDisk(int64(copiesSize(c, m)))
	l.writePublish(c, m, stream)
}

// flagsOfPublish returns the flags of a message that reaches its subscribers through the log.
func flagsOfPublish(retain bool) mqttlog.Flags {
	flags := mqttlog.Live | mqttlog.StreamCopy | mqttlog.QueueCopy
	if retain {
		flags |= mqttlog.Retain | mqttlog.RetainedCopy
	}
	return flags
}
