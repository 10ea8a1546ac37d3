package position

import (
	"holdfast/node/machine/internal/deadletter"
	"holdfast/node/machine/internal/inflight"
	"holdfast/node/machine/internal/keyorder"
)

// A consumer with order per key delivers the oldest message whose key is free. Its cursor passes the other
// messages; see package keyorder. An unacknowledged message holds its key, and so does a dead letter that has
// no copy yet.
// A late ack does not stop the move of that dead letter.
//
// Free keys with waiting messages come before the messages at the cursor. A long search for one of them does
// not stop the cursor, but the key counts as in flight meanwhile. So the number of keys stays within
// MaxAckPending plus the waiting dead letters.

// Keys returns the consumer's keys, or nil without order per key. All changes must go through the Position.
func (p *Position) Keys() *keyorder.Keys { return p.keys }

// SetRule sets what a key is. No message may wait for a key. The caller must then start or restore the
// position, or call CountWaiting and RenewHolds.
func (p *Position) SetRule(rule keyorder.Rule) {
	p.floorConsumer, p.floorStream = p.floors()
	p.resetKeys(rule)
}

func (p *Position) resetKeys(rule keyorder.Rule) {
	if p.keys = nil; rule != keyorder.None {
		p.keys = keyorder.New(rule)
	}
}

// RenewHolds derives the holds from Unacked, after the caller has changed that or the dead letters' metadata.
func (p *Position) RenewHolds() {
	if p.keys == nil {
		return
	}
	p.keys.ReleaseAll()
	p.Unacked.Each(func(d *inflight.Delivery) { p.hold(d.Seq) })
	if deadletter.SubjectOf(p.config) != "" {
		for seq := range p.Unacked.Exhausted() { // the order has no effect
			if p.Unacked.At(seq) == nil { // a backup may list a message as both
				p.hold(seq)
			}
		}
	}
}

func (p *Position) hold(seq uint64) {
	if subject, live := p.subjectOf(seq); live {
		p.keys.Hold(seq, subject)
	}
}

func (p *Position) subjectOf(seq uint64) (string, bool) {
	id, live := p.messages.Index().SubjectOf(seq)
	if !live {
		return "", false
	}
	return p.messages.Subjects().Name(id), true
}

// ReleaseKey frees the key of a settled message, unless the message is a dead letter that still waits.
func (p *Position) ReleaseKey(seq uint64) {
	if p.keys != nil && p.Unacked.At(seq) == nil && !(p.Unacked.IsExhausted(seq) && deadletter.SubjectOf(p.config) != "") {
		p.keys.Release(seq)
	}
}

// waitsForKey reports whether a message that is Reached waits for its key.
func (p *Position) waitsForKey(seq uint64, id uint32, subject string) bool {
	return p.keys.Waiting() > 0 && p.Wants(id) && p.keys.Waits(seq, subject)
}

// nextByKey is NextNew for a consumer with keys. Unless it finds a message, it reports whether Search may.
func (p *Position) nextByKey() (seq uint64, found, searching bool) {
	if ready, first := p.keys.Ready(); ready > 0 {
		return first, true, false
	}
	unfound := p.keys.Searching()
	if limit := p.config.MaxAckPending; unfound > 0 && limit > 0 && p.Unacked.Len()+unfound >= limit {
		return 0, false, true
	}
	if seq, found = p.nextAhead(); !found || len(p.skips) > 0 { // each of the skips has a key of its own
		return seq, found, unfound > 0
	}
	if subject, _ := p.subjectOf(seq); p.keys.Busy(subject) {
		return 0, false, true
	}
	return seq, true, false
}

// Searching reports whether NextNew finds nothing only because Search has work left.
func (p *Position) Searching() (searching bool) {
	if p.keys != nil {
		_, _, searching = p.nextByKey()
	}
	return searching
}

// Search finds the next messages of free keys, and then moves the cursor past messages whose keys are busy.
// It inspects at most limit messages, apart from those at the cursor that the filters exclude.
// It returns their number, or 0 if the position has not changed.
func (p *Position) Search(limit int) (inspected int) {
	if inspected = p.keys.Search(p.messages, p.matches, (limit+1)/2); inspected == limit || len(p.skips) > 0 {
		return inspected
	}
	if from, ok := p.nextAhead(); ok {
		passed, end := p.keys.Pass(p.messages, p.matches, from, int(min(uint64(limit-inspected), p.ahead())))
		inspected, p.cursor = inspected+passed, max(p.cursor, end)
	}
	return inspected
}

// mostByKey returns an upper bound for the number of messages with a free key. It is 0 if NextNew finds none.
func (p *Position) mostByKey() uint64 {
	if _, found, _ := p.nextByKey(); !found {
		return 0
	}
	ready, _ := p.keys.Ready()
	return uint64(ready) + p.ahead()
}

// maxPeekedOver bounds the messages with busy keys that eachByKey looks past.
const maxPeekedOver = 4096

// eachByKey is EachNew for a consumer with keys, without regard to MaxAckPending.
func (p *Position) eachByKey(visit func(seq uint64) bool) {
	if !p.keys.EachReady(visit) {
		return
	}
	visited, passed := make(map[string]bool), 0
	p.eachAhead(p.ahead(), func(seq uint64) bool {
		subject, _ := p.subjectOf(seq)
		if name := p.keys.Name(subject); !p.keys.Busy(subject) && !visited[name] {
			visited[name] = true
			return visit(seq)
		}
		passed++
		return passed < maxPeekedOver
	})
}

// floors returns the ack floor. With keys, the two sequences do not rise together, so each is derived from
// the oldest message that is open. That visits all unacknowledged messages.
func (p *Position) floors() (consumer, stream uint64) {
	if p.keys == nil {
		return p.floorConsumer, p.floorStream
	}
	consumer, stream = p.nextSeq-1, p.lastGiven
	p.Unacked.Each(func(d *inflight.Delivery) { consumer, stream = min(consumer, d.ConsumerSeq-1), min(stream, d.Seq-1) })
	if from, ok := p.keys.WaitingFrom(); ok {
		stream = min(stream, from-1)
	}
	return consumer, stream
}

// deliveredThrough returns the highest sequence, at most LastGiven, up to which no message waits for its key.
func (p *Position) deliveredThrough() uint64 {
	if p.keys.Waiting() == 0 {
		return p.lastGiven
	}
	from, _ := p.keys.WaitingFrom()
	first, _ := p.messages.Index().NextWhere(from, func(seq uint64, id uint32) bool {
		return p.waitsForKey(seq, id, p.messages.Subjects().Name(id))
	})
	return min(p.lastGiven, first-1)
}
