package simulation

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/test/tier"
)

var bootRuns = flag.Uint64("boots", 21, "how many runs TestClocksThatAreNeverAheadExpireNothingEarly makes")

const (
	day = 24 * hour
	// datedAge is the max_age of the stream DATED.
	datedAge = 30 * day
	// clocksHeard is enough for the leader to hear of new clocks, and clocksFollowed for the date to follow.
	clocksHeard    = 2 * second
	clocksFollowed = 13 * second
)

// bootedWorld is a datedWorld whose machines lose their power together.
type bootedWorld struct {
	*datedWorld
	// skipped is the sum of the downtimes. They pass in no virtual time, so a right clock has this skew.
	skipped int64
	stored  map[string]int64 // by subject, the true time of each message that was stored under right clocks
}

func newBootedWorld(t *testing.T, seed uint64, hosts int, behind int64) *bootedWorld {
	w := calmWorld(t, seed, func(p *plan) { p.hosts, p.operated, p.kinds = hosts, true, nil }) // no other clients
	return &bootedWorld{datedWorld: withDatedStream(t, w, -behind), stored: map[string]int64{}}
}

func (b *bootedWorld) pass(duration int64) { b.runUntil(b.now+duration, nil) }

// setBehind sets all clocks to that much before the true time.
func (b *bootedWorld) setBehind(behind int64) { b.setClocks(b.skipped - behind) }

// boot cuts the power of all machines, and starts them after the downtime with clocks that are behind.
func (b *bootedWorld) boot(downtime, behind int64) {
	b.plan.power = 1
	for _, h := range b.hosts {
		off(h)
	}
	b.pass(second)
	b.skipped += downtime
	b.setBehind(behind)
	b.coldStart(nil)
	b.awaitWhole(b.t)
	b.pass(second)
}

// store publishes a message, and returns its subject.
func (b *bootedWorld) store() string {
	subject := fmt.Sprint("dated.", b.sent)
	right := true
	for _, h := range b.hosts {
		right = right && h.skew == b.skipped
	}
	if right {
		b.stored[subject] = b.now + b.skipped
	}
	b.publish(subject, "")
	return subject
}

func (b *bootedWorld) subjects() map[string]uint64 {
	return apiCall[server.JSApiStreamInfoResponse](b.datedWorld, "STREAM.INFO.DATED", &server.JSApiStreamInfoRequest{SubjectsFilter: ">"}).State.Subjects
}

// wantNoneExpiredEarly checks the messages that were stored under right clocks.
func (b *bootedWorld) wantNoneExpiredEarly() {
	b.t.Helper()
	present := b.subjects()
	for subject, at := range b.stored {
		if age := b.now + b.skipped - at; present[subject] == 0 && age < datedAge-10*second {
			b.t.Fatalf("%s has expired at an age of %v", subject, time.Duration(age))
		}
	}
}

// Machines without a battery boot with the date of their image, until NTP sets their clocks.
func TestABootWithAnOldDateIsNoDowntime(t *testing.T) {
	const image = 90 * day
	for name, story := range map[string]func(*bootedWorld){
		"a boot without NTP": func(b *bootedWorld) {
			b.pass(clocksFollowed)
			b.boot(0, image)
			b.pass(clocksFollowed)
		},
		"the power fails before the date follows": func(*bootedWorld) {},
	} {
		t.Run(name, func(t *testing.T) {
			defer reportViolation(t)
			b := newBootedWorld(t, 1, 3, image)
			b.setBehind(0)
			b.pass(clocksHeard)
			subject := b.store()
			story(b)
			b.boot(0, 0)
			b.wantNoneExpiredEarly()

			b.boot(datedAge-hour, 0)
			b.wantNoneExpiredEarly()
			if b.boot(2*hour, 0); b.subjects()[subject] != 0 {
				t.Error("real downtime does not count")
			}
		})
	}
}

// Machines boot and their clocks are set in any order, but no clock is ever ahead.
func TestClocksThatAreNeverAheadExpireNothingEarly(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	behinds := []int64{0, 0, 0, 0, 5 * second, hour, 20 * day, 45 * day, 90 * day, 300 * day, 2 * year, 40 * year}
	images := []int64{0, 45 * day, 90 * day, 300 * day, 2 * year, 200 * day, 40 * year} // behind at the first start
	downtimes := []int64{0, 0, 0, hour, hour, 9 * day, 40 * day}
	for seed := uint64(1); seed <= *bootRuns; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			defer reportViolation(t)
			b := newBootedWorld(t, seed, 1+2*int(seed%2), images[seed%uint64(len(images))])
			draw := func(from []int64) int64 { return from[b.random.IntN(len(from))] }
			for range 16 {
				switch h := b.hosts[b.random.IntN(len(b.hosts))]; b.random.IntN(7) {
				case 0, 1, 2:
					b.boot(draw(downtimes), draw(behinds))
				case 3, 4:
					b.setBehind(0)
				case 5:
					b.pass(clocksFollowed) // a setting that is taken back sooner counts as a glitch
					b.setBehind(draw(behinds))
				case 6:
					off(h)
					h.skew = b.skipped - draw(behinds)
					h.restart(second)
					b.awaitWhole(t)
				}
				b.pass(clocksHeard)
				b.store()
				b.pass(draw([]int64{0, clocksFollowed}))
				b.wantNoneExpiredEarly()
			}
		})
	}
}
