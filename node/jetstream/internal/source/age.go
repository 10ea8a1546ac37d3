package source

import (
	"math"
	"time"

	"holdfast/internal/mqtt/natsmap"
)

// originClock measures how long the messages of a remote origin have waited there. It compares only dates of the origin with each
// other, so the clocks of the two clusters need not agree.
type originClock struct {
	offset int64 // the origin's date less the log's time, as of its last response
	// caughtUpAt is the log's time at which the origin last had nothing to send, or 0. No later message is older than that. This
	// bounds the error when the clocks drift apart, or when the origin's is set back.
	caughtUpAt int64
	pending    uint64 // as the origin has last reported it
}

// setClock takes the date of the origin's response. A server before 2.10 names none.
func (f *fetcher) setClock(date time.Time, now int64) {
	f.clock = originClock{offset: f.set.Machine.Date(now) - now}
	if !date.IsZero() {
		f.clock.offset = date.UnixNano() - now
	}
}

// notePending takes the number of messages that the origin has yet to send.
func (c *originClock) notePending(messages uint64, now int64) {
	c.pending = messages
	if messages == 0 {
		c.caughtUpAt = now
	}
}

// ageOf returns the nanoseconds since the origin has stored a message with that date.
func (f *fetcher) ageOf(date int64) int64 {
	now := f.set.Node.Now()
	if f.remote == nil {
		return max(f.set.Machine.Date(now)-date, 0)
	}
	return max(min(now+f.clock.offset-date, now-f.clock.caughtUpAt), 0)
}

// waitedSeconds returns how long a message has been in its origin, and in the streams before that.
func (f *fetcher) waitedSeconds(header []byte, date int64) uint32 {
	return uint32(min(int64(natsmap.Waited(header))+f.ageOf(date)/int64(time.Second), math.MaxUint32))
}

// withWaited keeps the deadline of an MQTT message, which a source stores under a new date. A mirror keeps the date.
func (f *fetcher) withWaited(header []byte, date int64) []byte {
	_, expires := natsmap.MessageExpiry(header)
	if !expires || f.name == "" {
		return header
	}
	return natsmap.WithWaited(header, f.waitedSeconds(header, date))
}
