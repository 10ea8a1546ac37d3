package source

import (
	"math"
	"time"

	"holdfast/internal/mqtt/natsmap"
)

// originClock measures how long the messages of a remote origin have waited there. It compares only dates of the origin with each
// other, so the clocks of the two clusters need not agree.
type originClock struct {
	offset     int64 // the origin's date less the log's time, as of its last response
	measuredAt int64
	hasBacklog bool // the origin had further messages when it has sent the last one
}

// setClock takes the date of the origin's response. A server before 2.10 names none.
func (f *fetcher) setClock(date time.Time, now int64) {
	f.clock = originClock{offset: f.set.Machine.Date(now) - now, measuredAt: now}
	if !date.IsZero() {
		f.clock.offset = date.UnixNano() - now
	}
}

// doubtsAge reports whether the fetcher has to ask for the origin's date again, before it takes a message whose age matters. If a message
// looks old without a backlog, either the line has held it up, or the clocks have moved apart. No message may expire on a guess.
func (f *fetcher) doubtsAge(header []byte, date, now int64) bool {
	const trustedFor, tolerance = int64(30 * time.Second), int64(time.Second)
	age := now + f.clock.offset - date // negative if the origin's clock was set forward
	if f.clock.hasBacklog || now-f.clock.measuredAt < trustedFor || max(age, -age) < tolerance {
		return false
	}
	historyEnd, feeds := f.stream.FeedsFrom(f.name)
	_, expires := natsmap.MessageExpiry(header)
	return (expires && (feeds || f.name != "")) || (historyEnd != 0 && now-age < historyEnd) || (f.holdEnd() != 0 && now-age < f.holdEnd())
}

// ageOf returns the nanoseconds since the origin has stored a message with that date.
func (f *fetcher) ageOf(date int64) int64 {
	now := f.set.Node.Now()
	if f.remote == nil {
		return max(f.set.Machine.Date(now)-date, 0)
	}
	return max(now+f.clock.offset-date, 0)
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
