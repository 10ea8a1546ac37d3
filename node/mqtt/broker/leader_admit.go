package broker

import (
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// This file decides whether the copies of a message fit. A full store refuses a copy that needs lasting space, unless
// it is for a small writer. Any other copy passes through the store's reserve.

// admit charges the disks and the memory for a message. It returns why the message is refused, or 0.
func (l *leader) admit(c *mqttlog.Command, m *frontend.Message, stream *machine.Stream) (cause mqttlog.Cause, detail string) {
	if l.admission.Overloaded() || l.isImporting() {
		return mqttlog.Overload, ""
	}
	switch {
	case stream == nil:
	case l.Incomplete(stream), stream.AwaitsOutboxFor(m.Header):
		l.admission.Refused(frontend.OfQueue)
		cause = mqttlog.Overload
	default:
		cause = l.admitToStream(stream, m)
	}
	if cause == mqttlog.NoSpace && c.Has(mqttlog.RetainedCopy) && l.isRemoval(m) {
		cause = l.pass(m, frontend.ForState)
	}
	if cause != 0 {
		return cause, "stream " + stream.Name()
	}
	if c.Has(mqttlog.RetainedCopy) {
		if l.isRemoval(m) { // like any delete, it always works
			return 0, ""
		}
		cause = l.admitRetained(c, m)
	}
	if cause == 0 && c.Has(mqttlog.QueueCopy) {
		cause = frontend.AdmitQueued(l.admission, l.registry(), c, m)
	}
	return cause, ""
}

func diskBytesOf(m *frontend.Message) int64 {
	return frontend.DiskBytes(len(m.Header)+len(m.Payload), len(m.Subject))
}

// isRemoval reports whether a retained message removes another, and carries little else.
func (l *leader) isRemoval(m *frontend.Message) bool {
	return len(m.Payload) == 0 && len(m.Header) <= frontend.SmallRetainedBytes && l.registry().RetainedOf(string(m.Subject)) != 0
}

func (l *leader) admitToStream(stream *machine.Stream, m *frontend.Message) mqttlog.Cause {
	switch {
	case !l.admission.TakeMessageMemory(stream, l.publishing.storedSubject(stream, m.Subject), m.Header):
		l.admission.Refused(frontend.OfMemory)
		return mqttlog.NoMemory
	case !l.admission.TakeDiskFor(stream, diskBytesOf(m)):
		l.admission.Refused(frontend.OfDisk)
		return mqttlog.NoSpace
	}
	return 0
}

func (l *leader) admitRetained(c *mqttlog.Command, m *frontend.Message) mqttlog.Cause {
	stream := l.Machine.StreamOf(l.registry().RetainedStream)
	topics := l.admission.For(frontend.RetainedTopics, stream)
	switch retained := frontend.Retaining(l.Machine, l.registry(), m); {
	case l.exceedsRetainedLimit(c, m, retained):
		return mqttlog.RetainedLimit
	case retained.IsNew() && !topics.TakeMemory(mqttlog.RetainedMemory+machine.MessageMemory(len(m.Subject), 0, 0), frontend.ForGrowth):
		return mqttlog.NoMemory
	case l.admission.TakeDisk(diskBytesOf(m)):
		return 0
	case !retained.IsNew() && !retained.Grows():
		return l.pass(m, frontend.ForPassing)
	case l.admission.TakeSmall(stream, diskBytesOf(m)):
		return 0
	}
	return mqttlog.NoSpace
}

// pass charges the reserve for a copy. It returns why the copy is refused, or 0.
func (l *leader) pass(m *frontend.Message, use frontend.ReserveUse) mqttlog.Cause {
	fits := l.admission.Pass(diskBytesOf(m), use)
	if !fits {
		return mqttlog.NoSpace
	}
	return 0
}
