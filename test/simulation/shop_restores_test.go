package simulation

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/tier"
)

var shopRuns = flag.Uint64("shops", 8, "how many runs each model of a shop makes")

func TestAShopGoesOnAfterItsHubWasRestoredTwiceFromOneBackup(t *testing.T) {
	eachShop(t, func(s *shop) {
		s.command("b", "c")
		s.set("mode", "boost")
		s.set("new", "1")
		s.want("a b c", "a b c")
		s.hub.restoreBackup(second)
		s.command("d")
		s.set("light", "off")
		s.want("a b c d", "a b c d")
		s.await(s.unequalBuckets)

		s.site.reboot(second)
		s.hub.restoreBackup(second)
		s.command("e", "f")
		s.want("a b c d e f", "a b c d e f")
		s.await(s.unequalBuckets)
		s.wantCounts(0, 0)
	})
}

// The command "late" is older than those of the drill, and has the sequence of one.
func TestAShopGetsWhatItsHubHasStoredBeforeAnUndoneDrill(t *testing.T) {
	eachShop(t, func(s *shop) {
		s.command("b")
		s.set("mode", "boost")
		s.want("a b", "a b")
		s.setDown(true)
		s.command("late")
		undo := s.hub.beginDrill()
		s.setDown(false)
		s.command("x", "y", "z")
		s.set("drill", "1")
		s.want("a b x y z", "a b x y z")
		s.await(s.unequalBuckets)
		undo()
		s.command("c")
		s.want("a b x y z late c", "a b x y z late c")
		s.await(s.unequalBuckets)
		s.wantCounts(0, 0)
	})
}

func TestAnEmptyHubErasesNoBucketAndItsRestoreEndsTheStop(t *testing.T) {
	eachShop(t, func(s *shop) {
		s.await(s.unequalBuckets)
		s.hub.wipeAll(second)
		s.pass(3 * second)
		s.command("b")
		s.want("a b", "a b")
		s.await(func() string {
			states := fmt.Sprint(s.site.leader().member.Sources())
			if strings.Count(states, "a history that this mirror does not know") != 2 {
				return "the states are " + states
			}
			return differs("the bucket", s.site.texts(bucket), "mode=eco light=on") + differs("the objects", s.site.texts(objects), "mode=eco light=on")
		})
		s.hub.restoreBackup(second)
		s.command("c")
		s.set("mode", "boost")
		s.want("a b c", "a b c")
		s.await(s.unequalBuckets)
		s.wantCounts(0, 0)
	})
}

func TestAShopCountsWhatItPassesOverByDate(t *testing.T) {
	t.Parallel()
	defer reportViolation(t)
	s := newShop(t, 0, 1, func(s *sites) { s.down = true })
	s.command("a")
	s.hub.backUp()
	undo := s.hub.beginDrill()
	s.setDown(false) // the shop never learns the identity from before the drill
	s.command("x")
	s.want("a x", "a x")
	undo()
	s.command("b", "c")
	s.want("a x b c", "a x b c")
	s.site.reboot(second)
	s.pass(3 * second)
	s.wantCounts(1, 0)
}

func TestAShiftedBucketFollowsDeletes(t *testing.T) {
	eachShop(t, func(s *shop) {
		s.set("mode", "boost")
		s.await(s.unequalBuckets)
		s.hub.restoreBackup(second)
		s.await(s.unequalBuckets)
		for _, name := range []string{bucket, objects} {
			call(s.hub.client, "STREAM.PURGE."+name, map[string]int{"seq": 2}, func(*any, bool) {})
		}
		s.site.reboot(second) // it compares at once
		s.await(func() string { return s.unequalBuckets() + differs("the bucket", s.site.texts(bucket), "light=on") })
	})
}

func TestABucketGetsBackWhatAPurgeAtItsHubHasRemovedOnceTheHubIsRestored(t *testing.T) {
	eachShop(t, func(s *shop) {
		for _, name := range []string{bucket, objects} {
			call(s.hub.client, "STREAM.PURGE."+name, struct{}{}, func(*any, bool) {})
		}
		s.site.reboot(second) // it compares at once
		s.await(func() string { return s.unequalBuckets() + differs("the bucket", s.site.texts(bucket), "") })
		s.hub.restoreBackup(second)
		s.await(func() string {
			return s.unequalBuckets() + differs("the bucket", s.site.texts(bucket), "mode=eco light=on")
		})
	})
}

func TestAMirrorThatHasStoppedBeforeTheFinalizationFeedsNoneOfItsBacklog(t *testing.T) {
	t.Parallel()
	defer reportViolation(t)
	s := newShop(t, 0, 1, func(s *sites) { s.site.hosts[0].old, s.hub.hosts[0].old = true, true })
	s.hub.backUp()
	s.command("a")
	s.set("mode", "eco")
	s.want("a", "a")
	s.hub.restoreBackup(second)
	s.command("stale")
	s.site.hosts[0].old = false
	s.site.reboot(second)
	s.pass(20 * second)
	s.want("a", "a")

	leader := s.site.leader()
	s.site.finalizing = true
	leader.put(mailCall, func() {
		if err := leader.member.Finalize(); err != nil {
			t.Error(err)
		}
	})
	s.pass(5 * second)
	s.command("b")
	s.want("a stale b", "a b")
	s.await(s.unequalBuckets)
	s.wantCounts(0, 1)
}

func TestARestoredShopGivesItsDevicesOnlyWhatHasNotReachedIt(t *testing.T) {
	eachShop(t, func(s *shop) {
		s.site.backUp()
		s.command("defrost")
		s.store("commands.limit", "Mqtt-Retain: 1\r\n", "-18")
		s.set("mode", "boost")
		s.set("mode", "off")
		s.want("a defrost -18", "a defrost -18")
		s.setDown(true)
		s.command("away")
		s.site.restoreBackup(5 * second)
		s.site.reboot(second)
		s.setDown(false)
		s.command("b")
		s.want("a defrost -18 away b", "a defrost -18 -18 away b")
		s.await(s.unequalBuckets)
		s.wantCounts(0, 1)

		panel := s.site.addDevice(&device{id: "panel", version: packet.V5, filter: packet.Filter{Filter: "commands/#", QoS: 1}})
		s.await(func() string { return differs("a new subscriber", panel.payloads(), "-18") })
	})
}

func TestADeviceThatHasGotTheSettingOfABackupEndsWithTheNewestOne(t *testing.T) {
	eachShop(t, func(s *shop) {
		retain := func(value string) { s.store("commands.limit", "Mqtt-Retain: 1\r\n", value) }
		retain("-10")
		s.want("a -10", "a -10")
		s.site.backUp()
		retain("-15")
		s.command("defrost")
		retain("-18")
		s.want("a -10 -15 defrost -18", "a -10 -15 defrost -18")
		s.setDown(true)
		s.site.restoreBackup(5 * second)
		filter := packet.Filter{Filter: "commands/#", QoS: 1}
		panel := s.site.addDevice(&device{id: "panel", version: packet.V311, filter: filter})
		freezer := s.site.addDevice(&device{id: "freezer", version: packet.V5, persistent: true, filter: filter})
		want := func(values string) {
			s.await(func() string {
				return differs("the panel", panel.payloads(), values) + differs("the freezer", freezer.payloads(), values)
			})
		}
		want("-10")
		s.store("commands.valve", "Mqtt-Retain: 1\r\n", "open") // it is new, so it goes live, and only once
		s.setDown(false)
		want("-10 -15 -18 open")
		retain("-20")
		want("-10 -15 -18 open -20")
		s.want("a -10 -15 defrost -18 open -20", "a -10 -15 defrost -18 -15 -18 open -20") // the valve has not subscribed again
	})
}

// The backup has "old" in the queue of one device, and the other gets it as a retained message.
func TestASleepingDeviceEndsWithTheNewestSettingAfterARestore(t *testing.T) {
	for name, newest := range map[string]string{"replaced": "new", "cleared": ""} {
		t.Run(name, func(t *testing.T) {
			eachShop(t, func(s *shop) {
				retain := func(value string) { s.store("commands.limit", "Mqtt-Retain: 1\r\n", value) }
				join := func(id string, version packet.Version) *device {
					d := s.site.addDevice(&device{id: id, version: version, persistent: true, filter: packet.Filter{Filter: "commands/#", QoS: 1}})
					s.runUntil(20*second, func() bool { return d.subscribed })
					s.pass(2 * second)
					d.off = true
					d.hangUp()
					s.pass(second)
					return d
				}
				wake := func(d *device, want ...string) {
					d.got, d.off = nil, false
					d.reconnect()
					s.await(func() string { return differs(d.id, d.payloads(), strings.Join(want, " ")) })
				}
				sleepy := join("sleepy", packet.V311)
				retain("old")
				s.want("a old", "a old")
				s.pass(2 * second)
				s.site.backUp()
				s.command("defrost")
				retain(newest)
				s.want("a old defrost "+newest, "a old defrost "+newest)

				s.setDown(true)
				s.site.restoreBackup(5 * second)
				fresh := join("fresh", packet.V5)
				s.await(func() string { return differs(fresh.id, fresh.payloads(), "old") })
				s.setDown(false)
				s.command("b")
				s.want("a old defrost "+newest+" b", "a old defrost "+newest+" "+newest+" b")
				wake(sleepy, "old", newest, "b")
				wake(fresh, newest, "b")
				s.wantCounts(0, 1)
			})
		})
	}
}

func TestARestoredShopGivesItsDevicesOnlyLaterCommandsIfItsHubCannotTell(t *testing.T) {
	eachShop(t, func(s *shop) {
		s.site.hosts[0].skew = -3600 * second
		s.site.backUp()
		s.setDown(true)
		s.command("defrost")
		s.hub.backUp() // its consumer does not know that "defrost" will arrive
		s.setDown(false)
		s.want("a defrost", "a defrost")
		s.setDown(true)
		s.hub.restoreBackup(second)
		s.command("away")
		s.site.restoreBackup(5 * second)
		s.pass(2 * second)
		s.site.reboot(5 * second)
		s.command("b")
		s.setDown(false)
		s.want("a defrost away b", "a defrost b")
		s.wantCounts(0, 2)
	})
}

func TestAShopWithABackupFromBeforeItsHubsRestoreGetsWhatHasNotReachedIt(t *testing.T) {
	eachShop(t, func(s *shop) {
		s.site.backUp()
		s.hub.restoreBackup(second)
		s.command("b")
		s.want("a b", "a b")
		s.setDown(true)
		s.command("c")
		s.site.restoreBackup(5 * second)
		s.pass(2 * second)
		s.setDown(false)
		s.command("d")
		s.want("a b c d", "a b c d")
		s.wantCounts(0, 1)
	})
}

// The hub learns from the shop's position that "b" has arrived, and no later command is acknowledged.
func TestARestoredHubCanTellOnceItsShopHasFollowedIt(t *testing.T) {
	eachShop(t, func(s *shop) {
		s.site.backUp()
		s.setDown(true)
		s.command("b")
		s.hub.backUp()
		s.setDown(false)
		s.want("a b", "a b")
		s.hub.restoreBackup(second)
		s.pass(60 * second)
		s.setDown(true)
		s.command("c")
		s.site.restoreBackup(5 * second)
		s.pass(2 * second)
		s.setDown(false)
		s.want("a b c", "a b c")
		s.wantCounts(0, 1)
	})
}

func TestARestoredShopHoldsTheOldCommandsOfEachLaterHistory(t *testing.T) {
	eachShop(t, func(s *shop) {
		s.site.backUp()
		s.command("b", "c")
		s.want("a b c", "a b c")
		undo := s.hub.beginDrill()
		s.site.restoreBackup(2 * second)
		s.pass(2 * second)
		s.command("x")
		s.want("a x", "a b c x")
		undo()
		s.command("d")
		s.want("a x b c d", "a b c x d")
		s.wantCounts(0, 2)
	})
}

func TestAShopThatIsRestoredAgainWhileItCatchesUpRepeatsNothing(t *testing.T) {
	eachShop(t, func(s *shop) {
		s.site.backUp()
		s.command("b", "c")
		s.want("a b c", "a b c")
		s.setDown(true)
		s.command("away")
		s.site.restoreBackup(second)
		if !s.interruptCatchUp() {
			s.t.Fatal("the ack floor has not fallen")
		}
		s.site.restoreBackup(second)
		s.setDown(false)
		s.want("a b c away", "a b c away")
		s.wantCounts(0, 2)
	})
}

func TestTheGapOfARestoredShopSaysWhichCommandsHadReachedIt(t *testing.T) {
	eachShop(t, func(s *shop) {
		s.site.backUp()
		s.command("b", "c")
		s.want("a b c", "a b c")
		s.setDown(true)
		limited := *s.hub.leader().member.Machine().Account("").Stream(commands).Config()
		limited.MaxMsgs = 1
		call(s.hub.client, "STREAM.UPDATE."+commands, limited, func(*any, bool) {})
		s.pass(second)
		s.command("away", "d")
		s.site.restoreBackup(second)
		s.setDown(false)
		s.want("a d", "a b c d")
		s.site.reboot(second)
		s.pass(5 * second)
		for _, end := range []*cluster{s.site, s.hub} {
			var got []string
			for _, g := range end.leader().member.Machine().JoinedGaps() {
				got = append(got, fmt.Sprintf("%d-%d:%t", g.First, g.Last, g.Reached))
			}
			if fault := differs("an end", got, "2-3:true 4-4:false"); fault != "" {
				s.t.Error(fault)
			}
		}
	})
}

// interruptCatchUp connects the shop until it has lowered the ack floor of the hub's consumer. It reports whether that has happened.
func (s *shop) interruptCatchUp() bool {
	var highest uint64
	s.setDown(false)
	defer s.setDown(true)
	return s.runUntil(40*second, func() bool {
		hub := s.hub.leader()
		if hub == nil {
			return false
		}
		floor := hub.member.Machine().Account("").Consumer(commands, "to-north").State().AckFloor.Stream
		highest = max(highest, floor)
		return floor < highest
	})
}

// The rule: the valve gets each command of the hub's present history, and no command twice. The buckets end equal to the hub's.
func TestAShopGetsEachCommandOnceWhateverHistoriesItsHubHas(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for seed := range *shopRuns {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			defer reportViolation(t)
			s := newShop(t, seed, 1+2*int(seed/3%2), nil)
			random, hub := s.site.random, &hubOperator{shop: s}
			for range 10 {
				s.setDown(random.IntN(3) == 0)
				for range 1 + random.IntN(2) {
					s.storeSome()
					s.pass(s.site.often(0, 4*second))
					hub.act(random.IntN(8))
				}
				s.setDown(false)
				s.await(func() string {
					got := s.valve.payloads()
					return s.missedOrRepeated(nil) + differs("the mirror", s.site.texts(commands), strings.Join(got, " ")) + s.unequalBuckets()
				})
			}
		})
	}
}

// The rule: the valve gets no command twice. It misses only those from before a restore of the shop, and only if the hub
// cannot tell: the shop has not followed it since its restore, and its backup has commands that were still in flight.
func TestARestoredShopRepeatsNoCommand(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for seed := range *shopRuns {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			defer reportViolation(t)
			s := newShop(t, seed, 1+2*int(seed/3%2), nil)
			s.command("first")
			s.want("first", "first")
			random, hub := s.site.random, &hubOperator{shop: s}
			hub.act(0)
			s.site.backUp()
			var excused []string
			for range 10 {
				s.setDown(true) // the acks have arrived, so the hub knows of each command that the valve has
				s.storeSome()
				hubCanTell := true
				switch random.IntN(5) {
				case 0:
					hub.act(0)
				case 1, 2:
					hubCanTell = !hub.act(2 + random.IntN(6))
					s.storeSome()
				}
				for i := range random.IntN(3) {
					if i > 0 {
						s.interruptCatchUp()
					}
					t.Log("restore the shop")
					if !hubCanTell {
						excused = append(excused, s.hub.texts(commands)...)
					}
					s.site.restoreBackup(2 * second)
					s.pass(2 * second)
				}
				s.storeSome()
				s.setDown(false)
				s.pass(s.site.often(0, 3*second))
				if random.IntN(3) == 0 {
					s.site.reboot(second)
				}
				s.published++
				s.command(fmt.Sprint(s.published))
				s.await(func() string { return s.missedOrRepeated(excused) + s.unequalBuckets() })
				switch random.IntN(4) {
				case 0:
					hub.act(0)
				case 1:
					s.site.backUp()
				}
			}
		})
	}
}

// The hub's source remembers only the history that it has copied last.
func TestAHubRepeatsReadingsAfterAShopsDrillUnlessTheLineWasDown(t *testing.T) {
	t.Parallel()
	for isDown, want := range map[bool]string{true: "r1 r2 r3", false: "r1 r2 drill r1 r2 r3"} {
		t.Run(fmt.Sprint("down ", isDown), func(t *testing.T) {
			defer reportViolation(t)
			s := newShop(t, 0, 1, nil)
			collected := func(want string) {
				s.await(func() string { return differs("the hub", s.hub.texts("ALL"), want) })
			}
			s.read("r1")
			s.site.backUp()
			s.read("r2")
			collected("r1 r2")
			s.setDown(isDown)
			undo := s.site.beginDrill()
			s.read("drill")
			s.pass(40 * second)
			undo()
			s.setDown(false)
			s.read("r3")
			collected(want)
		})
	}
}

// forAnotherShop is a command that the filter of the shop leaves out.
const forAnotherShop = "south"

// storeSome has the hub store up to three numbered commands, and as many values.
func (s *shop) storeSome() {
	for range s.site.random.IntN(4) {
		s.published++
		s.command(fmt.Sprint(s.published))
		s.set(fmt.Sprint("k", s.site.random.IntN(4)), fmt.Sprint(s.published))
		if s.site.random.IntN(3) == 0 {
			s.store("commands.south", "", forAnotherShop)
		}
	}
}

// hubOperator keeps all backups of the hub, and the stores that drills have put aside.
type hubOperator struct {
	*shop
	backups []hubBackup
	drills  []func()
}

type hubBackup struct {
	content [][]byte
	isAhead bool // it may have commands that had not reached the shop yet
}

// act reports whether it has restored a backup that is ahead.
func (o *hubOperator) act(choice int) (isAhead bool) {
	var backup hubBackup
	if len(o.backups) > 0 {
		backup = o.backups[o.site.random.IntN(len(o.backups))]
		o.hub.backup = backup.content
	}
	switch {
	case choice == 0 || len(o.backups) == 0:
		o.t.Log("back up")
		o.hub.backUp()
		o.backups = append(o.backups, hubBackup{o.hub.backup, o.down})
	case choice == 1:
		o.t.Log("reboot the shop")
		o.site.reboot(second)
	case choice < 4:
		o.t.Log("restore")
		o.hub.restoreBackup(second)
		return backup.isAhead
	case choice < 6 || len(o.drills) == 0:
		o.t.Log("begin a drill")
		o.drills = append(o.drills, o.hub.beginDrill())
		return backup.isAhead
	default:
		o.t.Log("undo a drill")
		at := o.site.random.IntN(len(o.drills))
		o.drills[at]()
		o.drills = slices.Delete(o.drills, at, at+1)
	}
	return false
}

// missedOrRepeated compares the valve with the hub. The valve may lack the excused commands.
func (s *shop) missedOrRepeated(excused []string) string {
	got := s.valve.payloads()
	if len(slices.Compact(slices.Sorted(slices.Values(got)))) != len(got) {
		return fmt.Sprintf("the valve has a command twice: %q; ", got)
	}
	for _, text := range s.hub.texts(commands) {
		if text != forAnotherShop && !slices.Contains(got, text) && !slices.Contains(excused, text) {
			return fmt.Sprintf("the valve lacks %s: %q; ", text, got)
		}
	}
	return ""
}
