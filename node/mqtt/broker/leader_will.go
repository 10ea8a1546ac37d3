package broker

import (
	"fmt"
	"maps"
	"strings"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// Nobody could repeat a will, so it is never refused. But a device can leave any number of wills, so their copies need space as
// those of any message do. A copy that does not fit is left out, and the will's own entry counts it as lost.

// endedWills has the connections whose will a command in flight publishes or cancels, each with the number of its batch. The
// machine would ignore a further command for such a will, but not the count of its lost copies.
type endedWills map[mqttlog.Connection]uint64

func (e endedWills) forgetOld(batcher *frontend.Batcher) {
	maps.DeleteFunc(e, func(_ mqttlog.Connection, batch uint64) bool { return batcher.Decided(batch) })
}

// noteEndedWill follows a command that ends the will of a session, if it has one. s may be nil.
func (l *leader) noteEndedWill(s *machine.MQTTSession) {
	if s != nil && s.Will != nil {
		l.endedWills[s.Holder] = l.batcher.OpenNumber()
	}
}

// hasWill reports whether a session will still have its will after the commands in flight. s may be nil.
func (l *leader) hasWill(s *machine.MQTTSession) bool {
	return s != nil && s.Will != nil && l.batcher.Decided(l.endedWills[s.Holder])
}

// willBytes estimates the disk space of one copy of a will, which may be nil.
func willBytes(w *mqttlog.Will) int64 {
	if w == nil {
		return 0
	}
	return frontend.DiskBytes(len(w.Header)+len(w.Payload), len(w.Subject))
}

// publishWill writes the one command that publishes a will and removes it. The hosts need one copy in any case, and the caller
// has charged the reserve for that.
func (l *leader) publishWill(s *machine.MQTTSession) {
	if l.sharesQueues() && l.isDeleted(s.User) {
		l.forgetWill(s, "its user was deleted")
		return
	}
	r, w := l.registry(), s.Will
	c := &mqttlog.Command{Kind: mqttlog.Publish, From: s.Holder, ClientID: s.ClientID, QoS: w.QoS}
	c.Flags = mqttlog.WithWill | flagsOfPublish(w.Retain) | l.qos0Flag(w.Subject)
	m := &frontend.Message{Subject: []byte(w.Subject), Header: w.Header, Payload: w.Payload}
	stream := l.chooseCopies(c, m)
	m = l.withRecordedSender(m, stream)
	l.makeRoom(frontend.CopiesSize(c, m) + len(s.ClientID) + len(s.User) + maxDetailBytes + 2*frontend.CommandOverhead)

	lost := l.admitWill(c, m, stream)
	c.Flags &^= lost.copies
	queue := r.QueueStream
	if lost.copies != 0 && !c.Has(mqttlog.RetainedCopy|mqttlog.QueueCopy) {
		c.Flags |= mqttlog.QueueCopy
		queue = 0
	}
	if lost.copies&mqttlog.QueueCopy != 0 {
		c.QoS = 0 // with a higher QoS, the hosts would leave the persistent sessions to the machine
	}
	l.writeCopies(c, m, stream, r.RetainedStream, queue)
	l.noteNewTopic(c, m)
	if lost.copies != 0 {
		l.countLostWill(s, &lost)
	}
	l.noteEndedWill(s)
}

// lostCopies are the copies of a will that do not fit.
type lostCopies struct {
	copies  mqttlog.Flags
	details []string
}

// note takes the result of a copy's admission.
func (lost *lostCopies) note(kind mqttlog.Flags, place string, cause mqttlog.Cause) {
	if cause != 0 {
		lost.copies |= kind
		lost.details = append(lost.details, fmt.Sprintf("%s: %s", place, cause))
	}
}

// admitWill charges the copies that fit. A stream counts the loss of its copy too, because its readers lack a message.
func (l *leader) admitWill(c *mqttlog.Command, m *frontend.Message, stream *machine.Stream) (lost lostCopies) {
	r := l.registry()
	if stream != nil {
		cause := l.admitToStream(stream, m)
		lost.note(mqttlog.StreamCopy, "stream "+stream.Name(), cause)
		switch cause {
		case mqttlog.NoSpace:
			l.batcher.Builder().CountRefusals(stream.Incarnation(), machine.Refusals{NoSpace: 1})
		case mqttlog.NoMemory:
			l.batcher.Builder().CountRefusals(stream.Incarnation(), machine.Refusals{NoMemory: 1})
		}
	}
	// A will always replaces a retained message, or a dead device would stay "online". Its session frees as much space.
	if c.Has(mqttlog.RetainedCopy) && len(m.Payload) > 0 && r.RetainedOf(string(m.Subject)) == 0 {
		cause := l.admitRetained(c, m)
		lost.note(mqttlog.RetainedCopy, "retained messages", cause)
	}
	isQueued, _ := r.Receivers(string(m.Subject), c.QoS, frontend.PassingBacklogBytes)
	if isQueued || c.Has(mqttlog.KeepsQoS0) {
		cause := frontend.AdmitQueued(l.admission, r, c, m)
		lost.note(mqttlog.QueueCopy, "queues of sessions", cause)
	}
	return lost
}

func (l *leader) countLostWill(s *machine.MQTTSession, lost *lostCopies) {
	count := mqttlog.Reported{
		ClientID: s.ClientID, User: s.User, Cause: mqttlog.UnstoredWill, Messages: 1,
		Detail: shortened("its will (" + strings.Join(lost.details, ", ") + ")"),
	}
	l.batcher.Builder().MQTT(&mqttlog.Command{Kind: mqttlog.Report, Counts: []mqttlog.Reported{count}})
}
