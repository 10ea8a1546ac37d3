package pipe

import (
	"strconv"

	"holdfast/internal/line"
)

// framingBytes is about what the frame, its subjects and the NATS protocol add to a chunk.
const framingBytes = 100

// pace keeps the queue of a slow line short. Each chunk is a mark of package line.
type pace struct {
	sender *line.Sender
	limit  int64 // bytes per second, or 0
}

func newPace(limit int64) pace {
	return pace{sender: new(line.Lines).Join("", alone{}), limit: limit}
}

// alone owns the only sender of a line, which no other sender has to wake.
type alone struct{}

func (alone) Wake() {}

// grant returns how many bytes may be sent now. If that is none, it also returns when to ask again.
func (p *pace) grant(now int64) (bytes int, retryAt int64) { return p.sender.Grant(now, p.limit) }

// sent counts a chunk that ends at a position.
func (p *pace) sent(bytes int, position uint64, now int64) {
	p.sender.Sent(bytes + framingBytes)
	p.sender.Mark(strconv.FormatUint(position, 10), now)
}

// arrived takes the news that the chunks up to a position have left the line.
func (p *pace) arrived(position uint64, now int64) {
	p.sender.Confirm(strconv.FormatUint(position, 10), now)
}
