package line

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"
)

const tick = second / 200

// model is a line with a queue in each direction, and a clock.
type model struct {
	now, trip, limit int64
	commitTime       func() int64 // between a grant and its messages
	ways             [2]way
	streams          []*stream
	events           map[int64][]func() // by tick
	longestWait      int64              // of a request and its response in the queues
}

type way struct {
	lines        Lines
	rate, freeAt int64
}

// stream has an endless backlog.
type stream struct {
	*Sender
	way, size       int
	deaf            bool // its receiver does not respond
	delivering      bool
	retryAt, beatAt int64
	tokens          int
	crossings       [][2]int64 // when each message occupied the line
}

func (s *stream) Wake() { s.retryAt = 0 }

func newModel(kbit int64, trip time.Duration) *model {
	return &model{commitTime: func() int64 { return 2 * tick }, now: second, trip: int64(trip), ways: [2]way{{rate: kbit * 125}, {rate: kbit * 125}}, events: map[int64][]func(){}}
}

func (m *model) add(way, size int) *stream {
	s := &stream{way: way, size: size}
	s.Sender = m.ways[way].lines.Join("hub", s)
	m.streams = append(m.streams, s)
	m.mark(s)
	return s
}

func (m *model) at(when int64, do func()) { m.events[when/tick+1] = append(m.events[when/tick+1], do) }

func (m *model) queue(way, size int) [2]int64 {
	w := &m.ways[way]
	begin := max(w.freeAt, m.now)
	w.freeAt = begin + int64(size)*second/w.rate
	return [2]int64{begin, w.freeAt}
}

func (m *model) mark(s *stream) {
	s.tokens, s.beatAt = s.tokens+1, m.now+4*second
	token := strconv.Itoa(s.tokens)
	s.Mark(token, m.now)
	m.at(m.queue(s.way, markSize)[1]+m.trip/2, func() {
		if !s.deaf {
			m.at(m.queue(1-s.way, markSize)[1]+m.trip/2, func() { s.Confirm(token, m.now); s.Wake() })
		}
	})
}

func (m *model) advance(s *stream) {
	if s.Waits() && m.now >= s.beatAt {
		m.mark(s)
	}
	if s.delivering || m.now < s.retryAt {
		return
	}
	var bytes int
	if bytes, s.retryAt = s.Grant(m.now, m.limit); bytes == 0 {
		return
	}
	count := (bytes + s.size - 1) / s.size
	s.Reserve(count * s.size)
	s.delivering = true
	m.at(m.now+m.commitTime(), func() {
		s.delivering = false
		s.Release(m.now)
		for range count {
			if s.crossings = append(s.crossings, m.queue(s.way, s.size)); s.Sent(s.size) {
				m.mark(s)
			}
		}
	})
}

// run returns each stream's share of the line during that time, in percent.
func (m *model) run(seconds int64) (shares []int64) {
	begin := m.now
	for ; m.now < begin+seconds*second; m.now += tick {
		for _, do := range m.events[m.now/tick] {
			do()
		}
		for _, s := range m.streams {
			m.advance(s)
		}
		m.longestWait = max(m.longestWait, max(m.ways[0].freeAt-m.now, 0)+max(m.ways[1].freeAt-m.now, 0))
	}
	for _, s := range m.streams {
		busy := int64(0)
		for _, c := range s.crossings {
			busy += max(min(c[1], m.now)-max(c[0], begin), 0)
		}
		shares = append(shares, 100*busy/(m.now-begin))
	}
	return shares
}

func wantShares(t *testing.T, shares []int64, least, most int64) {
	t.Helper()
	for _, share := range shares {
		if share < least || share > most {
			t.Fatalf("the streams have %v %% of the line, want %d to %d each", shares, least, most)
		}
	}
}

func (m *model) wantShortQueue(t *testing.T) {
	t.Helper()
	if m.longestWait > 3*second {
		t.Errorf("a request waits for %v", time.Duration(m.longestWait))
	}
}

func onEachLine(t *testing.T, test func(*testing.T, *model)) {
	for _, kbit := range []int64{64, 192, 1000, 10_000} {
		for _, trip := range []time.Duration{0, 600 * time.Millisecond, 1500 * time.Millisecond} {
			t.Run(fmt.Sprintf("%dkbit,%v", kbit, trip), func(t *testing.T) { test(t, newModel(kbit, trip)) })
		}
	}
}

func TestSmallMessagesFillTheLineWithAShortQueue(t *testing.T) {
	onEachLine(t, func(t *testing.T, m *model) {
		s := m.add(0, 1000)
		wantShares(t, m.run(120), 90, 100)
		m.wantShortQueue(t)
		if rate := m.ways[0].rate; s.Rate() < rate*9/10 || s.Rate() > rate*11/10 {
			t.Errorf("the rate is %d, want about %d", s.Rate(), rate)
		}
	})
}

func TestASlowDiskLeavesNoGaps(t *testing.T) {
	for streams := 1; streams <= 3; streams += 2 {
		onEachLine(t, func(t *testing.T, m *model) {
			random := rand.New(rand.NewPCG(1, 2))
			m.commitTime = func() int64 { return second/5 + random.Int64N(second*2/5) }
			for range streams {
				m.add(0, 1000)
			}
			wantShares(t, m.run(200), 90/int64(streams), 100)
			m.wantShortQueue(t)
		})
	}
}

func TestLargeMessagesFillTheLine(t *testing.T) {
	for _, size := range []int{10_000, 30_000, 200_000, 1 << 20} {
		onEachLine(t, func(t *testing.T, m *model) {
			m.add(0, size)
			wantShares(t, m.run(400), 93, 100)
			if most := int64(size)*second/m.ways[0].rate*11/10 + 3*second; m.longestWait > most {
				t.Errorf("with messages of %d bytes, a request waits for %v", size, time.Duration(m.longestWait))
			}
		})
	}
}

func TestStreamsShareTheLineByBytes(t *testing.T) {
	onEachLine(t, func(t *testing.T, m *model) {
		m.add(0, 300)
		m.run(30)
		m.add(0, 2000)
		m.add(0, 20_000)
		wantShares(t, m.run(200), 30, 35)
	})
}

func TestBothDirectionsCopyAtOnce(t *testing.T) {
	onEachLine(t, func(t *testing.T, m *model) {
		m.add(0, 1000)
		m.add(1, 1000)
		wantShares(t, m.run(180), 65, 100) // the responses of each direction wait in the queue of the other
	})
}

func TestTheWindowFollowsAChangingLine(t *testing.T) {
	m := newModel(1000, 50*time.Millisecond)
	m.add(0, 1000)
	for _, next := range []struct{ kbit, trip int64 }{{1000, second / 20}, {64, second * 3 / 2}, {2000, second / 2}, {256, 0}} {
		m.ways[0].rate, m.trip = next.kbit*125, next.trip
		m.run(60)
		m.longestWait = 0
		wantShares(t, m.run(60), 90, 100)
		m.wantShortQueue(t)
	}
}

func TestAFastLineIsFullWithinASecond(t *testing.T) {
	m := newModel(1_000_000, time.Millisecond)
	m.add(0, 4000)
	m.run(1)
	wantShares(t, m.run(2), 98, 100)
}

func TestALimitCapsAllStreamsTogether(t *testing.T) {
	onEachLine(t, func(t *testing.T, m *model) {
		m.limit = m.ways[0].rate / 2
		m.add(0, 500)
		m.add(0, 10_000)
		wantShares(t, m.run(200), 23, 25)
	})
}

func TestAReceiverThatDoesNotRespondStopsOnlyItsSender(t *testing.T) {
	onEachLine(t, func(t *testing.T, m *model) {
		deaf := m.add(0, 1000)
		deaf.deaf = true
		other := m.add(0, 1000)
		m.run(60)
		wantShares(t, m.run(60)[1:], 90, 100)
		if deaf.Overdue(m.now) == "" || other.Overdue(m.now) != "" {
			t.Errorf("overdue are the marks %q and %q", deaf.Overdue(m.now), other.Overdue(m.now))
		}
		deaf.deaf = false
		m.run(10)
		wantShares(t, m.run(60), 45, 52)
	})
}
