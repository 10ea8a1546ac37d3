package bridging

import (
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/packet"
)

// After a cut, the far side repeats the messages whose acknowledgements it has missed. The site may have changed their topics since.
//
// The rule: a repeated message is delivered, but replaces no value that the site has yet to send.

// redeliveries is what a dialer knows of its earlier lines.
type redeliveries struct {
	stored map[uint16]uint64 // the fingerprint of the last retained message with each packet ID
	cutAt  int64             // the log's time from which no line has sent anything
}

func fingerprint(p *packet.Packet) uint64 {
	return 31*mqttlog.ValueDigest([]byte(p.Topic)) + mqttlog.ValueDigest(p.Payload)
}

// noteStored precedes the acknowledgement of a message.
func (in *inbound) noteStored(p *packet.Packet) {
	if !p.Retain || !in.line.sender.hasTwoWay {
		return
	}
	r := &in.line.dialer.redeliveries
	if r.stored == nil {
		r.stored = map[uint16]uint64{}
	}
	r.stored[p.ID] = fingerprint(p)
}

// isOutdated reports whether the rule takes the retain flag from a message.
func (in *inbound) isOutdated(p *packet.Packet) bool {
	l := in.line
	if !p.Retain || !l.subscriber.isDraining || in.newest[p.Topic].retained > 0 {
		return false
	}
	_, subject, _ := in.localTopic(p.Topic)
	own := in.unconfirmedValue(subject)
	if own == nil {
		return false
	}
	r := &l.dialer.redeliveries
	if p.Duplicate && r.stored[p.ID] == fingerprint(p) {
		return true
	}
	// A new leader knows no packet IDs, and Aedes changes them. The other signs also fit a response to the site's value.
	// So they count only if the far side cannot have seen that.
	return own.Born >= r.cutAt && (p.Duplicate || in.recall(p.Topic, subject).has(mqttlog.ValueDigest(p.Payload)))
}

// unconfirmedValue returns the site's own value or removal if that has yet to cross, or nil.
func (in *inbound) unconfirmedValue(subject string) (own *Message) {
	l := in.line
	switch seq := l.site.registry().RetainedOf(subject); {
	case seq == 0:
		own = in.queuedRemoval(subject)
	case l.session.Bridge.Unconfirmed[seq]:
		own, _ = l.site.Broker.Read(l.site.registry().RetainedStream, seq)
	}
	if own == nil || natsmap.HasBridge(own.Header, l.dialer.mark(), subject) {
		return nil
	}
	return own
}
