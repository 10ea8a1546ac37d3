package logclock

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"holdfast/node/machine"
	"holdfast/node/member/internal/frame"
	"holdfast/node/member/internal/membertest"
)

const hour = int64(time.Hour)

// machines are clocks of members on machines whose wall clocks can be wrong.
type machines struct {
	real   int64 // the true time, which nobody knows
	skew   []int64
	clocks []*Clock
	log    memoryCalendar
}

// memoryCalendar applies each correction at once.
type memoryCalendar struct {
	offset         int64
	corrections    int
	highest, noted int64
}

func (c *memoryCalendar) Offset() int64 { return c.offset }

func (c *memoryCalendar) Correct(_, offset int64) bool {
	c.offset, c.highest = offset, max(c.highest, offset)
	c.corrections++
	return true
}

func (c *memoryCalendar) Peak() int64 { return max(c.offset, c.highest, c.noted) }

func (c *memoryCalendar) Note(offset int64) bool {
	c.noted = offset
	return true
}

const trueTime = int64(1_800_000_000_000_000_000)

func newMachines(skew ...int64) *machines {
	m := &machines{real: trueTime, skew: skew}
	for i := range skew {
		m.clocks = append(m.clocks, nil)
		m.restart(i)
	}
	return m
}

// restart gives a member a clock that knows nothing.
func (m *machines) restart(i int) {
	started := m.real
	peers := &frame.Peers{Transport: &membertest.Wire{}, Members: make([]string, len(m.skew))}
	m.clocks[i] = New(peers, func() int64 { return m.real + m.skew[i] }, func() int64 { return m.real - started }, membertest.Logger())
	m.clocks[i].Use(&m.log)
}

// report lets everybody hear of everybody; leader -1: nobody leads.
func (m *machines) report(leader int) {
	for from := range m.clocks {
		for to, c := range m.clocks {
			if from != to {
				c.adopt(fmt.Sprint(from), m.clocks[from].report(), from == leader && to != leader)
			}
		}
	}
}

// pass lets time pass under a leader, with a report every second.
func (m *machines) pass(d time.Duration, leader int) (stepped time.Duration) {
	for end := m.real + int64(d); m.real < end; {
		m.real += min(int64(time.Second), end-m.real)
		for i, c := range m.clocks {
			stepped += c.correct(i == leader)
		}
		m.report(leader)
	}
	return stepped
}

// near fails unless two times differ by less than a bound.
func near(t *testing.T, what string, got, want, bound int64) {
	t.Helper()
	if got-want > bound || want-got > bound {
		t.Errorf("%s: %v, want %v", what, time.Duration(got-trueTime), time.Duration(want-trueTime))
	}
}

func TestClockOfTheLogIsTheMedianWhenItBegins(t *testing.T) {
	for _, skew := range [][]int64{{5 * hour, 0, 0}, {-5 * hour, 0, 0}, {5 * hour, 0, -5 * hour}} {
		m := newMachines(skew...)
		m.report(-1)
		m.clocks[0].begin(0)
		near(t, fmt.Sprint(skew), m.clocks[0].Now(), m.real, 0)
	}
}

func TestOneWrongClockDoesNotMoveThePresent(t *testing.T) {
	m := newMachines(9000*hour, 0, 0)
	m.report(-1)
	near(t, "before the clock begins", m.clocks[0].Present(0), m.real, 0)
	m.clocks[0].begin(m.real)
	near(t, "with a date that is not corrected yet", m.clocks[0].Present(-hour), m.real, 0)
	near(t, "with a date that is ahead", m.clocks[0].Present(hour), m.real+hour, 0)
}

// The clock goes on from leader to leader, whatever their own clocks show.
func TestClockGoesOnUnderAnotherLeader(t *testing.T) {
	m := newMachines(0, 9*hour, -9*hour)
	m.report(-1)
	m.clocks[0].begin(0)
	m.pass(10*time.Second, 0)
	for leader := range 3 {
		before := m.clocks[leader].Now()
		m.clocks[leader].begin(before)
		m.pass(time.Minute, leader)
		near(t, "after a minute", m.clocks[leader].Now(), before+int64(time.Minute), 0)
	}
}

// The rule: with equal wall clocks, no message gets a date before its publish, however long the reports are in flight.
func TestSlowReportsDoNotMakeTheClockLate(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		m := newMachines(make([]int64, 3+2*(seed%2))...)
		leader := m.clocks[0]
		for second := range 60 {
			for from := 1; from < len(m.clocks); from++ {
				sent := m.clocks[from].report()
				sent.Wall -= random.Int64N(int64(500 * time.Millisecond))
				leader.adopt(fmt.Sprint(from), sent, false)
			}
			if second == 0 {
				leader.begin(0)
			}
			m.real += int64(time.Second)
			leader.correct(true)
			if late := m.real - leader.Now(); late != 0 {
				t.Fatalf("seed %d: after %d s, the clock is %v late", seed, second+1, time.Duration(late))
			}
		}
	}
}

// A log that is a little ahead goes on a little slower, until it agrees with the clocks.
func TestClockAheadDoesNotStopTime(t *testing.T) {
	const ahead = int64(8 * time.Second)
	m := newMachines(0, 0, 0)
	m.report(-1)
	c := m.clocks[0]
	c.begin(m.real + ahead)
	near(t, "it begins", c.Now(), m.real+ahead, 0)
	m.pass(5*time.Second, 0)
	before := c.Now()
	m.pass(20*time.Second, 0)
	near(t, "after 20 s", c.Now(), before+19*int64(time.Second), 1000)
	m.pass(time.Hour, 0)
	near(t, "after an hour", c.Now(), m.real, 1000)
}

// Clocks that jump change the rate, and only a little.
func TestClockDoesNotJumpWithTheClocks(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	m := newMachines(0, 0, 0, 0, 0)
	m.report(-1)
	m.clocks[0].begin(0)
	leader := 0
	for range 500 {
		for i := range m.skew {
			if random.IntN(4) == 0 {
				m.skew[i] = random.Int64N(22*hour) - 11*hour
			}
		}
		if random.IntN(3) == 0 {
			m.restart((leader + 1 + random.IntN(4)) % 5) // not all at once
			m.report(leader)
		}
		before := m.clocks[leader].Now()
		if random.IntN(3) == 0 {
			leader = random.IntN(5)
			m.clocks[leader].begin(before)
			near(t, "the next leader begins", m.clocks[leader].Now(), before, maxHeard*int64(time.Second)/slew)
			before = m.clocks[leader].Now()
		}
		passed := time.Duration(random.Int64N(int64(2 * time.Minute)))
		if stepped := m.pass(passed, leader); stepped != 0 {
			t.Fatalf("stepped by %v", stepped)
		}
		near(t, "duration", m.clocks[leader].Now(), before+int64(passed), int64(passed)/slew+1000)
	}
}

func TestALeaderWarnsHourlyOfClocksThatWereNeverSet(t *testing.T) {
	m := newMachines(-trueTime)
	var said strings.Builder
	c := m.clocks[0]
	c.logger = slog.New(slog.NewTextHandler(&said, nil))
	c.begin(m.real)
	for now := range 2 * warnTicks {
		c.Tick(true, now+1)
	}
	if n := strings.Count(said.String(), "check the system clocks"); n != 2 {
		t.Errorf("%d warnings in two hours", n)
	}
}

func TestALogThatBeganIn1970StepsWhenTheDateComes(t *testing.T) {
	m := newMachines(-trueTime)
	m.clocks[0].begin(0)
	m.pass(time.Minute, 0)
	m.skew[0] = 0
	m.pass(time.Second, 0)
	near(t, "after 1970", m.clocks[0].Now(), m.real, 1000)
}

// A report that was on its way for long does not hold the clock back.
func TestClockOfALateReport(t *testing.T) {
	m := newMachines(0, 0)
	m.report(-1)
	m.clocks[0].begin(0)
	m.pass(10*time.Second, 0)
	late := m.clocks[0].report()
	m.pass(2*time.Second, 0)
	m.real += 4 * int64(time.Second)
	m.clocks[1].adopt("0", late, true)
	near(t, "after the late report", m.clocks[1].Now(), m.clocks[0].Now(), 0)
}

// What waited for a process that was held up is old, however few reports came
// before; the clock goes on without it.
func TestClockOfAPausedFollowerGoesOn(t *testing.T) {
	m := newMachines(0, 0, 0)
	m.report(-1)
	m.clocks[0].begin(0)
	m.pass(3*time.Second, 0)
	m.real += int64(time.Second) / 10
	waited := m.clocks[0].report()
	m.real += 5 * int64(time.Second)
	c := m.clocks[1]
	c.leader, c.heard = "", nil // it had not heard that this one leads
	c.adopt("0", waited, true)
	near(t, "after the pause", c.Now(), m.clocks[0].Now(), 1000)
	before := c.clocks["0"]
	c.correct(false)
	c.adopt("0", m.clocks[0].report(), true)
	near(t, "after the next report", c.Now(), m.clocks[0].Now(), 1000)
	if c.clocks["0"] == before {
		t.Error("the next report does not count")
	}
}

// Who knew nothing before it was held up learns the time from the next report, too.
func TestClockOfAPausedNewcomerIsTheOthers(t *testing.T) {
	m := newMachines(0, 0, 0)
	m.clocks[0].begin(0)
	m.real += int64(time.Second)
	c := m.clocks[1]
	c.correct(false)
	waited := m.clocks[0].report()
	m.real += 5 * int64(time.Second)
	c.adopt("0", waited, true)
	c.correct(false)
	c.adopt("0", m.clocks[0].report(), false)
	near(t, "after the next report", c.Now(), m.clocks[0].Now(), 1000)
}

// A process that was held up finds the clock as far on as the others.
func TestClockOfAPausedLeaderGoesOn(t *testing.T) {
	m := newMachines(3*hour, 0, 0)
	m.report(-1)
	c := m.clocks[0]
	c.begin(m.real - 100)
	m.real += int64(time.Minute)
	near(t, "after the pause", c.Now(), m.real, 1000)
}

func TestClockOfOneMemberIsItsOwn(t *testing.T) {
	m := newMachines(2 * hour)
	c := m.clocks[0]
	c.begin(5)
	near(t, "it begins", c.Now(), m.real+2*hour, 0)
	m.skew[0] = -2 * hour
	m.pass(time.Duration(dateDelay)+3*time.Second, 0)
	near(t, "the log's time after the clock was set back", c.Now(), m.real+2*hour, 0)
	near(t, "the date", m.date(), m.real-2*hour, 0)
}

func FuzzDecodeClock(f *testing.F) {
	f.Add(report{Wall: trueTime, Time: trueTime + 1, Known: true}.encode())
	f.Add(report{Wall: trueTime}.encode())
	f.Add([]byte{1})
	f.Fuzz(func(t *testing.T, body []byte) {
		r, err := decodeReport(body)
		if err != nil {
			return
		}
		if encoded := r.encode(); string(encoded[2:]) != string(body[2:]) || encoded[1] != body[1]&^2 {
			t.Fatalf("%+v encodes to other bytes", r)
		}
	})
}

// A clock that shows the year 2200 stands still: a stamp that the state machine
// refuses would be in the log for ever.
func TestClockEnds(t *testing.T) {
	m := newMachines(0)
	m.skew[0] = maxClock - trueTime + 100*hour
	c := m.clocks[0]
	c.begin(0)
	for range 50 {
		m.real += 10 * 365 * 24 * hour
		c.correct(true)
	}
	if now := c.Now(); now != maxClock || now > machine.MaxStamp-20*365*24*hour {
		t.Errorf("it shows %d", now)
	}
	if _, err := decodeReport(c.report().encode()); err != nil {
		t.Error(err)
	}
	// What was stamped later counts: no message goes back in time.
	if c.begin(maxClock + 5); c.Now() < maxClock+5 {
		t.Errorf("it is behind a stamp: %d", c.Now())
	}
}
