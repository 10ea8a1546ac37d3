package pipe

import (
	"strconv"
	"time"

	"holdfast/internal/sites/line"
)

const (
	// framingBytes is about what the frame, its subjects and the NATS protocol add to a chunk.
	framingBytes = 100
	// probeBytes is the most of a chunk that measures the round trip, so that its own crossing hardly counts.
	probeBytes    = 256
	pauseInterval = int64(25 * time.Second)
)

// pace keeps the queue of a slow line short, with the window of package line. Each chunk is a mark.
//
// The copies have a window of their own, in another process. Two windows share a line only if both know the round trip
// of the empty line. Otherwise the one that comes later takes the other's queue for the length of the line, adds its
// own queue, and drives the other out. So a busy tunnel pauses now and then until all its chunks have arrived.
type pace struct {
	sender   *line.Sender
	limit    int64 // bytes per second, or 0
	probedAt int64
}

func newPace(now, limit int64) pace {
	return pace{sender: new(line.Lines).Join("", alone{}), limit: limit, probedAt: now - pauseInterval}
}

// alone owns the only sender of a line, which no other sender has to wake.
type alone struct{}

func (alone) Wake() {}

// grant returns how many bytes to send now. If that is none, it also returns when to ask again, or 0 for when a chunk
// has arrived.
func (p *pace) grant(now int64) (bytes int, retryAt int64) {
	switch {
	case now-p.probedAt < pauseInterval:
		return p.sender.Grant(now, p.limit)
	case p.sender.Awaits():
		return 0, 0
	}
	p.probedAt = now
	return probeBytes, 0
}

// sent counts a chunk that ends at a position.
func (p *pace) sent(bytes int, position uint64, now int64) {
	p.sender.Sent(bytes + framingBytes)
	p.sender.Mark(strconv.FormatUint(position, 10), now)
}

// arrived takes the news that the chunks up to a position have left the line.
func (p *pace) arrived(position uint64, now int64) {
	p.sender.Confirm(strconv.FormatUint(position, 10), now)
}
