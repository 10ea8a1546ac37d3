package simulation

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"holdfast/test/tier"
)

var sitesRuns = flag.Uint64("sites", 12, "how many runs TestAHubAndItsSiteLoseTheirStoresInAnyOrder makes")

// gaps returns the ranges that the cluster's status names.
func (c *cluster) gaps() (ranges [][2]uint64) {
	if p := c.leader(); p != nil {
		for _, g := range p.member.Machine().Gaps() {
			ranges = append(ranges, [2]uint64{g.First, g.Last})
		}
	}
	return ranges
}

// violation checks the rule for copies. The hub has every message of the site's history. The exception is a
// message that the site no longer has, and both ends have reported it. It returns "" if the rule holds.
func (s *sites) violation() string {
	copied, kept := s.hub.texts("ALL"), s.site.texts("READINGS")
	for _, seq := range slices.Sorted(maps.Keys(s.history)) {
		text := s.history[seq]
		switch {
		case slices.Contains(copied, text):
			delete(s.site.reported, text)
			delete(s.hub.reported, text)
		case slices.Contains(kept, text):
			return fmt.Sprintf("passed over: the hub lacks %s, which is message %d of the site", text, seq)
		case !s.hub.reports(seq, text) || !s.site.reports(seq, text):
			return fmt.Sprintf("not reported: %s, message %d, is gone; the hub names %v, and the site %v", text, seq, s.hub.gaps(), s.site.gaps())
		}
	}
	return ""
}

func (c *cluster) reports(seq uint64, text string) bool {
	if slices.ContainsFunc(c.gaps(), func(r [2]uint64) bool { return r[0] <= seq && seq <= r[1] }) {
		c.reported[text] = true
	}
	return c.reported[text]
}

// check gives the copy the 20 s that the manual promises, and then some time for its acks.
func (s *sites) check() {
	for waited := 0; s.violation() != ""; waited++ {
		if waited == 20 {
			s.hub.fail("%s\nhub:\n%s\nsite:\n%s", s.violation(), lastLines(s.hub.log), lastLines(s.site.log))
		}
		s.pass(second)
	}
	s.pass(3 * second)
}

func lastLines(log []string) string { return strings.Join(log[max(len(log)-8, 0):], "\n") }

// want checks the rule, the number of messages at the hub, and the gaps that both ends name.
func (s *sites) want(messages int, gaps string) {
	s.t.Helper()
	s.check()
	got := fmt.Sprint(len(s.hub.texts("ALL")), s.hub.gaps(), s.site.gaps())
	if want := fmt.Sprint(messages, " ", gaps, " ", gaps); got != want {
		s.t.Errorf("the hub's messages, its gaps and the site's gaps are %s, want %s", got, want)
	}
}

var topologies = []topology{
	{"workqueue", true, 1}, {"workqueue", false, 1}, {"limits", false, 1}, {"limits", true, 1}, {"interest", true, 1}, {"interest", false, 1},
}

// eachTopology runs a test after the hub has copied ten messages.
func eachTopology(t *testing.T, test func(s *sites, k topology)) {
	for seed, k := range topologies {
		t.Run(k.String(), func(t *testing.T) {
			defer reportViolation(t)
			s := newSites(t, uint64(seed), k)
			s.publish(10)
			s.want(10, "[]")
			test(s, k)
		})
	}
}

func TestAWipedSiteLosesNothingToTheOldPositionOfItsHub(t *testing.T) {
	eachTopology(t, func(s *sites, k topology) {
		s.publish(20)
		s.check()
		s.setDown(true)
		s.site.wipeAll(second)
		s.publish(50)
		s.setDown(false)
		if k.retention == "interest" && !k.named { // without a consumer, the stream keeps nothing
			s.want(30, "[[1 50]]")
		} else {
			s.want(80, "[]")
		}
	})
}

func TestAStoreThatIsPutBackMakesTheHubSkipNothing(t *testing.T) {
	for name, offline := range map[string]int{"beyond the end": 5, "within the stream": 25} {
		t.Run(name, func(t *testing.T) {
			eachTopology(t, func(s *sites, _ topology) {
				s.copyStore()
				s.publish(20)
				s.check()
				s.setDown(true)
				s.putStoreBack(second)
				s.publish(offline)
				s.site.reboot(second)
				s.setDown(false)
				s.check()
				s.publish(25 - offline)
				s.want(55, "[]")
				if !s.site.logged("has lost messages") || !s.hub.logged("has lost messages") {
					s.t.Error("an end has not warned")
				}
			})
		})
	}
}

func TestARestoredHubFetchesAgainOrNamesTheGap(t *testing.T) {
	eachTopology(t, func(s *sites, k topology) {
		s.hub.backUp()
		s.publish(20)
		s.check()
		s.hub.restoreBackup(second)
		s.publish(25)
		if k.retention == "limits" {
			s.want(55, "[]")
			return
		}
		s.want(35, "[[11 30]]")
		s.site.reboot(second)
		s.hub.reboot(second)
		s.pass(5 * second)
		s.want(35, "[[11 30]]")
		if !s.site.logged("first=11 last=30") || !s.hub.logged("first=11 last=30") {
			s.t.Error("an end has not logged the gap")
		}
	})
}

func TestAMirrorStopsIfAStoreIsPutBackBehindIt(t *testing.T) {
	defer reportViolation(t)
	s := newSites(t, 1, topology{"limits", false, 1})
	call(s.hub.client, "STREAM.CREATE.MIRROR", json.RawMessage(`{"name":"MIRROR","mirror":{"name":"READINGS","external":{"api":"$JS.site.API"}}}`), func(*any, bool) {})
	s.publish(10)
	s.check()
	s.copyStore()
	s.publish(20)
	s.check()
	s.setDown(true)
	s.putStoreBack(second)
	s.publish(25)
	s.setDown(false)
	s.want(55, "[]")
	s.site.reboot(second)
	s.pass(40 * second)
	count, states := len(s.hub.texts("MIRROR")), fmt.Sprint(s.hub.leader().member.Sources())
	if count != 30 || !strings.Contains(states, "the origin has lost messages") {
		t.Errorf("the mirror has %d messages, and the states are %s", count, states)
	}
}

// The hub's backup has a position in the history that the site has lost.
func TestARestoredHubNamesTheGapAfterAStoreWasPutBack(t *testing.T) {
	defer reportViolation(t)
	s := newSites(t, 1, topology{"workqueue", false, 1})
	s.publish(10)
	s.check()
	s.copyStore()
	s.publish(20)
	s.check()
	s.hub.backUp()
	s.putStoreBack(second)
	s.publish(5)
	s.want(35, "[]")
	s.hub.restoreBackup(second)
	s.want(30, "[[11 15]]")
}

func TestARestoredSiteIsCopiedAtOnceAfterItsHubHasRestarted(t *testing.T) {
	eachTopology(t, func(s *sites, _ topology) {
		s.site.backUp()
		s.hub.reboot(second)
		s.publish(20)
		s.check()
		s.site.restoreBackup(0)
		s.publish(25)
		s.want(55, "[]")
	})
}

func TestAHubAndItsSiteLoseTheirStoresInAnyOrder(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for seed := range *sitesRuns {
		k := topologies[seed%6]
		k.members += 2 * int(seed/6%2)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			defer reportViolation(t)
			s := newSites(t, seed, k)
			random := s.site.random
			for range 8 {
				s.publish(random.IntN(12))
				s.pass(s.site.often(0, 3*second))
				s.setDown(random.IntN(2) == 0)
				s.strike([]*cluster{s.site, s.hub}[random.IntN(2)], s.site.often(0, 25*second))
				s.publish(random.IntN(25))
				s.setDown(false)
				s.check()
			}
		})
	}
}

// strike saves or loses the state of one end.
func (s *sites) strike(c *cluster, pause int64) {
	copies := c == s.site && len(c.hosts) == 1
	switch choice := s.site.random.IntN(6); {
	case choice == 0:
		s.t.Log("wipe, at the site:", c == s.site)
		c.wipeAll(pause)
	case choice == 1:
		s.t.Log("reboot, at the site:", c == s.site)
		c.reboot(pause)
	case choice < 4 && copies && (s.imaged == nil || choice == 2 && c.chance(0.3)):
		s.t.Log("copy the store")
		s.copyStore()
	case choice < 4 && copies:
		s.t.Log("put the store back")
		s.putStoreBack(pause)
	case c.backup == nil || c.chance(0.2):
		s.t.Log("back up, at the site:", c == s.site)
		c.backUp()
	default:
		s.t.Log("restore, at the site:", c == s.site)
		c.restoreBackup(pause)
	}
}
