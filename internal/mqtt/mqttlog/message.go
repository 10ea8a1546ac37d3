package mqttlog

import (
	"cmp"
	"slices"
)

// Terms are how a client gets a message that matches one or more of its subscriptions.
type Terms struct {
	QoS    byte
	Retain bool
	IDs    []uint32
}

// Add takes one more subscription into account. The client gets one copy, with the highest QoS (MQTT-3.3.4-2) and all
// identifiers (MQTT-3.3.4-4).
func (t *Terms) Add(sub *Subscription, qos byte, retain bool) {
	t.QoS = max(t.QoS, min(qos, sub.QoS))
	t.Retain = t.Retain || (retain && sub.RetainAsPublished)
	if sub.ID != 0 {
		t.IDs = append(t.IDs, sub.ID)
	}
}

// Copy is how a client gets a message through its subscriptions with one identifier, or through those without any.
type Copy struct {
	ID     uint32
	QoS    byte
	Retain bool
}

// Terms returns those of the copy.
func (c Copy) Terms() Terms {
	t := Terms{QoS: c.QoS, Retain: c.Retain}
	if c.ID != 0 {
		t.IDs = []uint32{c.ID}
	}
	return t
}

// Copies take the place of Terms for a client that gets a message once for each identifier (MQTT-3.3.4-5).
type Copies []Copy

// With takes one more subscription into account. Like append, it may change the list.
func (all Copies) With(sub *Subscription, qos byte, retain bool) Copies {
	at := slices.IndexFunc(all, func(c Copy) bool { return c.ID == sub.ID })
	if at < 0 {
		at = len(all)
		all = append(all, Copy{ID: sub.ID})
	}
	c := &all[at]
	c.QoS = max(c.QoS, min(qos, sub.QoS))
	c.Retain = c.Retain || (retain && sub.RetainAsPublished)
	return all
}

// MergeLastID drops the last identifier if it repeats another, as the queues do below feature.DeviceRules.
func (t *Terms) MergeLastID() {
	if last := len(t.IDs) - 1; last > 0 && slices.Contains(t.IDs[:last], t.IDs[last]) {
		t.IDs = t.IDs[:last]
	}
}

// CompareFilters orders subscriptions by pattern and group.
func CompareFilters(a, b *Subscription) int {
	return cmp.Or(cmp.Compare(a.Pattern, b.Pattern), cmp.Compare(a.Group, b.Group))
}

// RetainedPrefix is the length of the token for the QoS, with its dot.
const RetainedPrefix = 2

// RetainedSubject appends the subject under which a retained message is stored.
func RetainedSubject(dst []byte, qos byte, subject []byte) []byte {
	return append(append(dst, '0'+qos, '.'), subject...)
}

// IsRetainedSubject reports whether a subject is a result of RetainedSubject.
func IsRetainedSubject[T string | []byte](stored T) bool {
	return len(stored) > RetainedPrefix && '0' <= stored[0] && stored[0] <= '2' && stored[1] == '.'
}

// Estimates of the RAM of the replicated state, in bytes and without texts.
const (
	SessionMemory      = 640
	SubscriptionMemory = 480 // with its nodes in the tree
	RetainedMemory     = 240 // a topic in the tree
	// DeliveryMemory is a message in one queue, with the slack of the queue's list.
	DeliveryMemory = 72
	// MessageMemory is a message that any number of queues refer to, without its row in the index of its stream.
	MessageMemory = 128
)

// Retained is the retained message of a topic.
type Retained struct {
	Seq uint64
	QoS byte
}

// RetainedCursor passes over the retained messages that a subscription gets, the oldest first. Its size does not grow with their
// number. A message that is replaced meanwhile lies beyond End, so the subscription gets it as a live one. The zero value is done.
type RetainedCursor struct {
	Pattern        string
	Rights         Rights
	MinQoS, MaxQoS byte // of the publish

	Stream    uint64   // the incarnation of the stream of retained messages
	Next, End uint64   // the sequences that are still to be searched; End is not among them
	Scans     bool     // reading the stream is cheaper than searching the tree of topics
	Found     []uint64 // the next sequences; their messages may be gone
}

// Left returns an upper bound of the remaining messages.
func (c *RetainedCursor) Left() uint64 { return uint64(len(c.Found)) + c.End - c.Next }

// Pop passes the first message that was found.
func (c *RetainedCursor) Pop() { c.Found = c.Found[1:] }

// NearsRetainedLimit reports whether retained messages have nine tenths of a bound.
func NearsRetainedLimit(limits Limits, topics, bytes uint64) bool {
	maxTopics, maxBytes := MaxRetained(limits)
	return topics > 0 && (topics >= maxTopics-maxTopics/10 || bytes >= maxBytes-maxBytes/10)
}

// MaxRetained returns the bounds of an account's retained messages. They follow from those of its queues.
func MaxRetained(limits Limits) (topics, bytes uint64) {
	return limits.Messages / 2, max(limits.Bytes, limits.SessionBytes)
}

// FeedKey is the key in a stream's metadata that lists subjects, with spaces between them. MQTT clients get the messages that
// the stream's sources or mirror copy on these subjects.
const FeedKey = "holdfast.mqtt_subjects"
