package logclock

import (
	"log/slog"
	"slices"
	"time"

	"holdfast/node/member/internal/frame"
	"holdfast/node/member/internal/tick"
)

const (
	// reportTicks is the pause between two reports to the other members.
	reportTicks = 50 // 1 s
	// reportLifetime is how long a received report counts.
	reportLifetime = int64(time.Minute)
	// slew bounds the correction: the clock runs at most a twentieth faster or slower than time.
	slew = 20
	// firstDate is the year 2020. A clock that shows less was never set, so no date follows it.
	firstDate = int64(1_577_836_800_000_000_000)
	// maxClock is the year 2200. Timestamps must not reach machine.MaxStamp, whatever a wall
	// clock shows. At maxClock the clock stands still, and timestamps are a nanosecond apart.
	maxClock = int64(7_258_118_400_000_000_000)
	// late is the time without a tick after which this process counts as having been paused. A
	// report that arrives then may have waited for it.
	late = int64(10 * tick.Interval)
	// maxTransit is how long a report may have been in flight, as between distant members.
	maxTransit = int64(time.Second)
	// maxHeard is the number of a leader's reports that are compared.
	maxHeard = 4
)

// Clock is one member's view of the time of the log. All times are in nanoseconds.
type Clock struct {
	peers   *frame.Peers
	logger  *slog.Logger
	wall    func() int64 // since 1970; may be wrong and may jump
	elapsed func() int64 // since the process began; monotonic

	// If known is true, the clock showed time when elapsed showed at. It makes up for gap by running
	// faster or slower.
	known         bool
	time, at, gap int64

	clocks map[string]reading // the wall clocks of the other members, by name
	ticked int64              // elapsed at the last tick
	behind steady             // how far the date is behind the median

	calendar Calendar
	note     note

	// heard holds how far the clock was ahead of elapsed in the newest reports of leader. A
	// delayed report shows less than a prompt one, so the largest value counts.
	leader string
	heard  []int64
}

// reading is another member's wall clock.
type reading struct {
	offset int64 // how far it is ahead of elapsed
	at     int64 // elapsed when the report arrived
}

// New returns a clock that does not know the time of the log yet. Wall returns nanoseconds since
// 1970, and elapsed returns monotonic nanoseconds since the process began.
func New(peers *frame.Peers, wall, elapsed func() int64, logger *slog.Logger) *Clock {
	return &Clock{
		peers: peers, logger: logger, elapsed: elapsed,
		wall:   func() int64 { return min(max(wall(), 0), maxClock) },
		clocks: map[string]reading{},
	}
}

// Use gives the clock the calendar of a new session. It must be called before Lead and Tick.
func (c *Clock) Use(calendar Calendar) { c.calendar = calendar }

// Now returns the time of the log in nanoseconds since 1970, as far as this member knows it.
// After Lead it does not go back until another leader's report arrives.
func (c *Clock) Now() int64 {
	if !c.known {
		return c.wall()
	}
	passed := c.elapsed() - c.at
	return min(c.time+passed+min(max(c.gap, -passed/slew), passed/slew), max(c.time, maxClock))
}

// Present returns the median of the members' wall clocks, or the date of the log with an offset if that is later. This
// member's own wall clock decides only if it knows neither.
func (c *Clock) Present(offset int64) int64 {
	median, trusted := c.median()
	switch {
	case c.known && trusted:
		return max(c.Now()+offset, median)
	case c.known:
		return c.Now() + offset
	}
	return median
}

// Lead starts the clock when this member begins to serve. Floor is the newest time in the log.
func (c *Clock) Lead(floor int64) {
	offset := c.calendar.Offset()
	if c.begin(floor) {
		c.logStart(floor, offset)
	}
	c.logOffset()
}

// Tick corrects the clock, and reports it to the other members once a second.
func (c *Clock) Tick(serving bool, sessionTicks uint64) {
	if step := c.correct(serving); step > 0 {
		c.logger.Warn("log clock stepped forward to the median of the members' clocks: pending timers fire earlier", "by", step)
	}
	if serving && sessionTicks%warnTicks == 0 {
		c.logOffset()
	}
	if sessionTicks%reportTicks == 0 {
		c.peers.Broadcast(frame.Clock, c.report().encode())
	}
}

// Linked reports the clock to a member whose link has just come up.
func (c *Clock) Linked(name string) { c.peers.Send(name, frame.Clock, c.report().encode()) }

// Receive takes the body of a frame.Clock. FromLeader says that this member follows the sender.
func (c *Clock) Receive(from string, body []byte, fromLeader bool) error {
	r, err := decodeReport(body)
	if err != nil {
		return err
	}
	c.adopt(from, r, fromLeader)
	return nil
}

// median returns the median of the members' wall clocks, or the lower of the two middle values.
// It returns false unless a majority of the clocks is known.
func (c *Clock) median() (int64, bool) {
	now := c.elapsed()
	own := c.wall()
	shown := append(make([]int64, 0, 8), own)
	for _, r := range c.clocks { // the order does not matter, because the values are sorted
		if now-r.at > reportLifetime {
			continue
		}
		// A report shows too little by its time in flight. If equal clocks looked late, a message would get a date
		// before its publish, and a consumer that starts "now" would skip it.
		other := r.offset + now
		if own-maxTransit < other && other < own {
			other = own
		}
		shown = append(shown, other)
	}
	slices.Sort(shown)
	return shown[(len(shown)-1)/2], len(shown) > len(c.peers.Members)/2
}

// begin raises the clock to at least floor. It returns true if it had to set the clock, because
// no member had reported it.
func (c *Clock) begin(floor int64) (set bool) {
	if c.known {
		c.rebase(max(c.Now(), floor))
		return false
	}
	// The time since floor has passed while all members were down, unless the wall clocks are wrong.
	// The clocks may have been right at the peak offset and behind ever since, so only the time beyond
	// that offset counts.
	offset := c.calendar.Offset()
	target, trusted := c.median()
	c.known, c.at, c.gap, c.time = true, c.elapsed(), 0, floor
	c.behind = steady{since: c.at}
	switch down := target - c.calendar.Peak() - floor; {
	case trusted && (floor < firstDate || down < year):
		c.time += max(down, 0)
	case floor == 0:
		c.time = c.wall()
	}
	if behind := target - c.time - offset; trusted && maxSlewed < behind && behind < year {
		c.correctDate(offset, behind)
	}
	return true
}

func (c *Clock) rebase(now int64) { c.time, c.at = now, c.elapsed() }

// adopt records another member's wall clock. It also takes over that member's time of the log if
// the member leads, or if this member does not know the time yet.
func (c *Clock) adopt(from string, r report, leads bool) {
	now := c.elapsed()
	if c.ticked > 0 && now-c.ticked > late {
		return // the report may be stale; the next one is not
	}
	c.clocks[from] = reading{offset: r.Wall - now, at: now}
	if !r.Known || c.known && !leads {
		return
	}
	if from != c.leader {
		c.leader, c.heard = from, nil
	}
	if len(c.heard) == maxHeard {
		c.heard = c.heard[1:]
	}
	c.heard = append(c.heard, r.Time-now)
	c.known, c.time, c.at, c.gap = true, now+slices.Max(c.heard), now, 0
}

func (c *Clock) report() report {
	r := report{Wall: c.wall(), Known: c.known}
	if c.known {
		r.Time = c.Now()
	}
	return r
}
