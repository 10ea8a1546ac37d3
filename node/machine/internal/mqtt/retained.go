package mqtt

import (
	"cmp"
	"slices"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/topictree"
	"holdfast/node/machine/internal/msgindex"
)

// The stream of retained messages has one message for each topic. Its subject begins with a token for the QoS, because
// the machine cannot read a stored message. So the tree follows from the stream, and is in no checkpoint.

// RetainedCount returns the number of retained messages.
func (r *Registry) RetainedCount() int { return r.retained.Len() }

// LastRetained returns the last sequence of the stream of retained messages, which must exist.
func (r *Registry) LastRetained() uint64 { return r.all.streams.Messages(r.RetainedStream).LastSeq() }

// RetainedOf returns the sequence of the retained message of a subject, or 0.
func (r *Registry) RetainedOf(subject string) uint64 {
	if one := r.retained.Get(subject); one != nil {
		return one.Seq
	}
	return 0
}

// RetainedMatching returns the retained messages that a pattern matches, the oldest first.
func (r *Registry) RetainedMatching(pattern string) (list []mqttlog.Retained) {
	r.retained.Covered(pattern, func(one *mqttlog.Retained) { list = append(list, *one) })
	slices.SortFunc(list, func(a, b mqttlog.Retained) int { return cmp.Compare(a.Seq, b.Seq) })
	return r.withoutHidden(list, pattern)
}

// Retain notes a message of the stream. The caller has removed the earlier message of its topic.
func (r *Registry) Retain(stored string, seq uint64) {
	one, added := r.retained.Put(stored[mqttlog.RetainedPrefix:])
	*one = mqttlog.Retained{Seq: seq, QoS: stored[0] - '0'}
	r.doubtValue(stored[mqttlog.RetainedPrefix:], seq)
	if added {
		r.chargeRetained(int64(mqttlog.RetainedMemory + len(stored)))
	}
}

func (r *Registry) forgetRetained(stored string, seq uint64) {
	r.forgetValue(seq)
	if mqttlog.IsRetainedSubject(stored) && r.RetainedOf(stored[mqttlog.RetainedPrefix:]) == seq {
		r.retained.Delete(stored[mqttlog.RetainedPrefix:])
		r.chargeRetained(-int64(mqttlog.RetainedMemory + len(stored)))
	}
}

func (r *Registry) clearRetained() {
	r.forgetValues()
	r.retained = topictree.Browsable[mqttlog.Retained]()
	r.chargeRetained(-r.retainedMemory)
}

func (r *Registry) chargeRetained(bytes int64) {
	r.retainedMemory += bytes
	*r.all.memory += bytes
}

func (r *Registry) restoreRetained() {
	messages := r.all.streams.Messages(r.RetainedStream)
	if messages == nil {
		return
	}
	messages.Index().Each(func(seq uint64, record *msgindex.Record) bool {
		if stored := messages.Subjects().Name(record.Subject); mqttlog.IsRetainedSubject(stored) {
			r.Retain(stored, seq)
		}
		return true
	})
}

// queueRetained queues the retained messages that a new subscription gets with QoS 1 or 2 (MQTT-3.3.1-9). The member of the
// connection sends the others. From feature.RetainedReplays on, beginReplay takes its place.
func (r *Registry) queueRetained(sub *Subscription) {
	if sub.QoS == 0 {
		return
	}
	s := sub.session
	for _, one := range r.RetainedMatching(sub.Pattern) {
		at := Place{r.RetainedStream, one.Seq}
		if one.QoS > 0 && (sub.Rights == "" || sub.Rights.Permit(r.all.subjectAt(at)[mqttlog.RetainedPrefix:])) {
			s.push(Delivery{origin: sub.origin, QoS: min(one.QoS, sub.QoS), Retain: true}, r.hold(at))
		}
	}
	r.fill(s)
	s.enforceLimit()
	r.enforceTotals()
}
