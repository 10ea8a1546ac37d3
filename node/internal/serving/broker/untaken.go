package broker

import (
	"strings"
	"time"

	"holdfast/internal/mqtt/natsmap"
	"holdfast/node/internal/serving/broker/device"
)

// MQTT acknowledges a message that nobody takes. So a mistyped topic shows only in this sample.

const (
	// maxUntaken bounds the subjects of a sample. maxUntakenOfClient keeps a client with ever new topics from hiding the others.
	maxUntaken         = 100
	maxUntakenOfClient = 10
	// untakenLifetime is how long a subject stays after its last message.
	untakenLifetime = int64(24 * time.Hour)
	// sweepInterval bounds the work for the messages that find no space in the sample.
	sweepInterval = int64(time.Second)
)

// Untaken counts the messages on a subject that were not retained, and had no stream and no subscriber.
type Untaken struct {
	Subject  string
	ClientID string // of the first of these messages
	Messages uint64
	Latest   int64 // the log's time
}

// untakenSample has such subjects of this member's connections. The zero value is empty.
type untakenSample struct {
	bySubject map[string]*Untaken
	perClient map[string]int
	sweptAt   int64
}

func (s *untakenSample) add(subject, clientID string, now int64) {
	if known := s.bySubject[subject]; known != nil {
		known.Messages++
		known.Latest = now
		return
	}
	if !s.hasSpaceFor(clientID) && now-s.sweptAt >= sweepInterval {
		s.sweptAt = now
		s.makeSpaceFor(clientID)
	}
	if !s.hasSpaceFor(clientID) {
		return
	}
	if s.bySubject == nil {
		s.bySubject, s.perClient = map[string]*Untaken{}, map[string]int{}
	}
	u := &Untaken{Subject: strings.Clone(subject), ClientID: clientID, Messages: 1, Latest: now}
	s.bySubject[u.Subject] = u
	s.perClient[clientID]++
}

func (s *untakenSample) hasSpaceFor(clientID string) bool {
	return len(s.bySubject) < maxUntaken && s.perClient[clientID] < maxUntakenOfClient
}

// makeSpaceFor drops the subject that has been quiet for longest. A client at its own bound displaces only its own subjects.
func (s *untakenSample) makeSpaceFor(clientID string) {
	isAtBound := s.perClient[clientID] >= maxUntakenOfClient
	var oldest *Untaken
	for _, u := range s.bySubject { // the subject breaks a tie, so the order has no effect
		if isAtBound && u.ClientID != clientID {
			continue
		}
		if oldest == nil || u.Latest < oldest.Latest || (u.Latest == oldest.Latest && u.Subject < oldest.Subject) {
			oldest = u
		}
	}
	delete(s.bySubject, oldest.Subject)
	s.perClient[oldest.ClientID]--
	if s.perClient[oldest.ClientID] == 0 {
		delete(s.perClient, oldest.ClientID)
	}
}

// hasTaker reports whether a subject has a stream, a session or a subscriber, or needs none. In doubt it returns true.
func (h *host) hasTaker(subject string) bool {
	audience, canTell := h.Router.(device.Audience)
	if !canTell || natsmap.IsInbox(subject) || natsmap.IsBridgeNotice(subject) {
		return true
	}
	h.matcher.subject = append(h.matcher.subject[:0], subject...)
	if h.account.Match(h.matcher.subject) != nil || audience.HasSubscriber(subject) {
		return true
	}
	r := h.registry()
	return r != nil && r.Queues(subject)
}

// UntakenOf returns the sample of a Broker, in no order. It leaves out the subjects that have a taker by now.
func UntakenOf(b *Broker) (sample []Untaken) {
	now := b.host.Node.Now()
	for _, u := range b.host.untaken.bySubject {
		if now-u.Latest < untakenLifetime && !b.host.hasTaker(u.Subject) {
			sample = append(sample, *u)
		}
	}
	return sample
}
