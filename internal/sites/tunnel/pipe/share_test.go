package pipe

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"holdfast/internal/sites/line"
)

const (
	second = int64(time.Second)
	tick   = second / 50
)

// sharedLine has a queue in each direction, and a clock. A tunnel sends without end in direction 0, and a copy with
// an endless backlog may send in either.
type sharedLine struct {
	now, trip, rate int64
	freeAt          [2]int64
	events          map[int64][]func() // by tick
	longestWait     int64              // in both queues together

	ends      [2]*End
	copy      *line.Sender
	copyWay   int
	copyMarks int
	copied    int64 // bytes that have arrived
}

func newSharedLine(kbit int64, trip time.Duration) *sharedLine {
	return &sharedLine{now: second, trip: int64(trip), rate: kbit * 125, events: map[int64][]func(){}}
}

func (l *sharedLine) cross(way, bytes int, arrive func()) {
	l.freeAt[way] = max(l.freeAt[way], l.now) + int64(bytes)*second/l.rate
	at := (l.freeAt[way]+l.trip/2)/tick + 1
	l.events[at] = append(l.events[at], arrive)
}

func (l *sharedLine) openTunnel(limit int64) { l.ends = [2]*End{New(l.now, limit), New(l.now, limit)} }

func (l *sharedLine) startCopy(way int) {
	l.copy, l.copyWay = new(line.Lines).Join("hub", alone{}), way
	l.markCopy()
}

func (l *sharedLine) markCopy() {
	l.copyMarks++
	token := strconv.Itoa(l.copyMarks)
	l.copy.Mark(token, l.now)
	l.cross(l.copyWay, framingBytes, func() {
		l.cross(1-l.copyWay, framingBytes, func() { l.copy.Confirm(token, l.now) })
	})
}

func (l *sharedLine) advanceCopy() {
	const messageBytes = 1000
	for granted, _ := l.copy.Grant(l.now, 0); granted > 0; granted -= messageBytes {
		l.cross(l.copyWay, messageBytes, func() { l.copied += messageBytes })
		if l.copy.Sent(messageBytes) {
			l.markCopy()
		}
	}
}

var bulk = make([]byte, 1<<20)

func (l *sharedLine) advanceTunnel() {
	if l.ends[0].Writable() {
		l.ends[0].Write(bulk)
	}
	if data, _ := l.ends[1].Read(); len(data) > 0 {
		l.ends[1].Consume()
	}
	for way, e := range l.ends {
		for frame := e.Next(l.now); frame != nil; frame = e.Next(l.now) {
			l.cross(way, len(frame)+framingBytes, func() { l.ends[1-way].Receive(frame, l.now) })
		}
	}
}

func (l *sharedLine) tunnelled() int64 {
	if l.ends[1] == nil {
		return 0
	}
	_, received := l.ends[1].Bytes()
	return int64(received)
}

// run returns the percent of the line's rate that the tunnel and the copy have got in that time.
func (l *sharedLine) run(seconds int64) (tunnel, copied int64) {
	tunnel, copied = l.tunnelled(), l.copied
	for end := l.now + seconds*second; l.now < end; l.now += tick {
		for _, do := range l.events[l.now/tick] {
			do()
		}
		delete(l.events, l.now/tick)
		if l.copy != nil {
			l.advanceCopy()
		}
		if l.ends[0] != nil {
			l.advanceTunnel()
		}
		l.longestWait = max(l.longestWait, max(l.freeAt[0]-l.now, 0)+max(l.freeAt[1]-l.now, 0))
	}
	return (l.tunnelled() - tunnel) * 100 / (l.rate * seconds), (l.copied - copied) * 100 / (l.rate * seconds)
}

func TestATunnelSharesALineWithACopy(t *testing.T) {
	const along, against = 0, 1
	for _, c := range []struct {
		kbit  int64
		trip  time.Duration
		way   int
		least int64 // percent of the line, for each
	}{
		{64, 1500 * time.Millisecond, along, 35}, {64, 1500 * time.Millisecond, against, 50}, {64, 50 * time.Millisecond, along, 35},
		{1000, 50 * time.Millisecond, along, 30}, {1000, 50 * time.Millisecond, against, 20}, {1000, 1500 * time.Millisecond, along, 10},
	} {
		for _, copyIsFirst := range []bool{true, false} {
			l := newSharedLine(c.kbit, c.trip)
			steps := []func(){func() { l.startCopy(c.way) }, func() { l.openTunnel(0) }}
			if !copyIsFirst {
				slices.Reverse(steps)
			}
			for _, step := range steps {
				step()
				l.run(60)
			}
			tunnel, copied := l.run(180)
			result := fmt.Sprintf("%+v, copy first %t: the tunnel has %d %%, the copy %d %%, and a ping waits up to %v", c, copyIsFirst, tunnel, copied, time.Duration(l.longestWait))
			t.Log(result)
			if min(tunnel, copied) < c.least || tunnel+copied < 90 || l.longestWait > 8*second {
				t.Error(result)
			}
		}
	}
}

func TestATunnelFillsALineUpToItsCap(t *testing.T) {
	for limit, want := range map[int64][2]int64{0: {85, 100}, 4000: {35, 50}} { // the cap also counts the framing
		l := newSharedLine(64, 1500*time.Millisecond)
		l.openTunnel(limit)
		if share, _ := l.run(180); share < want[0] || share > want[1] {
			t.Errorf("with a cap of %d bytes a second, the tunnel has %d %% of the line, want %d", limit, share, want)
		}
	}
}
