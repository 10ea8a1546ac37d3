package source

import (
	"time"

	"holdfast/node/jetstream/internal/wire"
)

// lookInterval is the time between two looks at a fetcher's line.
const lookInterval = int64(time.Second)

// lineWatch follows a consumer whose heartbeats may be minutes apart. The origin subscribes to flow control
// responses exactly while it has the consumer, and NATS announces that subscription while the line is up. So
// the fetcher notices the loss of either within the usual time, without any traffic.
type lineWatch struct {
	terms       wire.LineTerms // of the request
	request     string         // its subject
	flowSubject string         // of the last flow control request that had a known subscriber
	hasReached  bool           // the origin's API has had a known subscriber since the consumer was granted
	lookedAt    int64
	seenAt      int64 // when flowSubject last had a subscriber that is known to be the consumer
	lapsedAt    int64 // when flowSubject last had no subscriber
}

// lineTerms returns the terms for an origin that subscribes to a subject. They are zero unless the origin is
// behind a leaf connection.
func (f *fetcher) lineTerms(subject string) wire.LineTerms {
	peer, ok := f.set.LeafPeer(subject)
	if !ok || f.remote.local {
		return wire.LineTerms{}
	}
	return wire.LineTerms{MaxPayload: peer.MaxReceive, Rate: f.set.CopyRate()}
}

// addTerms adds the terms to the metadata of a request that goes to a subject.
func (f *fetcher) addTerms(subject string, metadata map[string]string) {
	w := &f.remote.line
	w.terms = f.lineTerms(subject)
	w.terms.AddTo(metadata)
}

// noteFlowRequest remembers the reply subject of a flow control request.
func (f *fetcher) noteFlowRequest(reply string) {
	if r := f.remote; !r.local && f.set.Bus.Interest(reply) {
		r.line.flowSubject = reply
	}
}

// watchLine asks for another consumer if the request was cut off, if the origin no longer has the consumer, or
// if the terms have changed.
func (f *fetcher) watchLine(now int64) {
	r := f.remote
	if r == nil || now-r.line.lookedAt < lookInterval {
		return
	}
	w, none := &r.line, wire.LineTerms{}
	w.lookedAt = now
	if r.state == remoteAsking && !r.local {
		f.watchRequest()
	}
	if w.flowSubject == "" {
		return
	}
	if !f.set.Bus.Interest(w.flowSubject) {
		w.lapsedAt = now
	} else if f.heard > w.lapsedAt { // otherwise the subscriber may be a restored consumer that delivers elsewhere
		w.seenAt = now
	}
	terms := f.lineTerms(w.flowSubject)
	if now-max(w.seenAt, f.heard) > OriginSilence {
		f.failAttempt(lostContact)
	} else if terms != w.terms && terms != none && w.terms != none {
		f.broken = true
		f.schedule()
	}
}

// watchOutage lets a mirror that may shift give up its consumer when the origin goes away. The origin may return from a drill
// with its former store, whose consumer would go on if its sequences happen to fit. Only a new request compares the identities.
func (f *fetcher) watchOutage() {
	r := f.remote
	if r == nil || r.state != remoteFollowing || f.broken || !f.mayShift() {
		return
	}
	if f.set.Bus.Interest(r.line.request) {
		r.line.hasReached = true
	} else if r.line.hasReached {
		f.failAttempt(lostContact)
	}
}

// watchRequest follows the subscriber of the request in flight. When the origin returns, the fetcher asks again
// at once, because an interest stream keeps no message until then.
func (f *fetcher) watchRequest() {
	r := f.remote
	switch heard := f.set.Bus.Interest(r.line.request); {
	case !heard && r.line.terms != (wire.LineTerms{}):
		r.unheard = true
	case heard && r.unheard:
		r.fails, f.broken = 0, true
		f.schedule()
	}
}
