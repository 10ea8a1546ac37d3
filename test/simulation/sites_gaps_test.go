package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"holdfast/test/tier"
)

// filter gives the consumer at the site another filter, as a new invitation does.
func (s *sites) filter(subject string) {
	for _, h := range s.site.hosts {
		h.definitions[1] = hubConsumer(subject)
	}
	s.site.reboot(second)
	s.pass(5 * second)
}

// publishOthers sends messages that a filter for the readings leaves out.
func (s *sites) publishOthers(count int) {
	for range count {
		s.site.client.ask(&request{subject: "others", answer: func(*outgoing) bool { return true }}, 5*second)
	}
	s.pass(100 * millisecond)
}

// invented returns a gap that has a message of the hub, or none that the hub lacks. It returns "" if there is none.
func (s *sites) invented() string {
	copied := s.hub.texts("ALL")
	for _, gap := range slices.Concat(s.hub.gaps(), s.site.gaps()) {
		lacks := false
		for seq := gap[0]; seq <= gap[1]; seq++ {
			text, wanted := s.history[seq]
			if wanted && slices.Contains(copied, text) {
				return fmt.Sprintf("the gap %v has %s, which the hub has", gap, text)
			}
			lacks = lacks || wanted
		}
		if !lacks {
			return fmt.Sprintf("the gap %v has no reading", gap)
		}
	}
	return ""
}

func TestARestoredHubSkipsNothingAfterAFilterWasWidened(t *testing.T) {
	defer reportViolation(t)
	s := newSites(t, 1, topology{"limits", true, 1})
	s.filter("readings")
	s.publish(10)
	s.check()
	s.hub.backUp()
	s.publish(20)
	s.check()
	s.filter("*")
	s.hub.restoreBackup(second)
	s.pass(5 * second)
	s.publish(5)
	s.want(35, "[]")
}

func TestBothEndsNameWhatARingRemovesInAShortOutage(t *testing.T) {
	for name, filter := range map[string]string{"all subjects": "", "a filter": "readings"} {
		t.Run(name, func(t *testing.T) {
			defer reportViolation(t)
			s := newSites(t, 1, topology{"limits", true, 1}, `,"max_msgs":10`)
			s.filter(filter)
			s.publish(5)
			s.check()
			s.setDown(true)
			s.publish(30)
			s.setDown(false)
			s.want(15, "[[6 25]]")
		})
	}
}

// TestEachMessageOfARingIsCopiedPendingOrInAGap also checks that no gap is invented.
func TestEachMessageOfARingIsCopiedPendingOrInAGap(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for seed := range *sitesRuns {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			defer reportViolation(t)
			k, limit := topology{"limits", seed%3 > 0, 1 + 2*int(seed/6%2)}, []string{`,"max_msgs":12`, `,"max_age":6000000000`}[seed%2]
			s := newSites(t, seed, k, limit)
			filters, random := seed%3 == 2, s.site.random
			if filters {
				s.filter("readings")
			}
			s.publish(1)
			s.check()
			for range 6 {
				s.publish(random.IntN(8))
				s.pass(s.site.often(0, 2*second))
				s.setDown(true)
				s.publish(random.IntN(25))
				if filters {
					s.publishOthers(random.IntN(15))
				}
				[]func(int64){s.site.reboot, s.hub.reboot, s.pass, s.pass}[random.IntN(4)](s.site.often(0, 25*second))
				s.setDown(false)
				s.publish(random.IntN(2) * random.IntN(20))
				s.check()
				if invented := s.invented(); invented != "" {
					t.Fatal(invented)
				}
			}
		})
	}
}

// A burst turns the ring within the entries that deliver its messages.
func TestBothEndsNameWhatABurstRemovesAheadOfAConnectedHub(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for seed := range *sitesRuns {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			defer reportViolation(t)
			s := newSites(t, seed, topology{"limits", seed%3 > 0, 1}, `,"max_msgs":3`)
			filters, random := seed%3 == 2, s.site.random
			if filters {
				s.filter("readings")
			}
			s.publish(1)
			s.check()
			for range 7 { // more gaps would be joined
				for range random.IntN(10) {
					s.send()
				}
				if filters {
					s.publishOthers(random.IntN(5))
				}
				s.pass(s.site.between(0, 10*millisecond))
			}
			s.pass(second)
			s.check()
			if invented := s.invented(); invented != "" || len(s.hub.gaps()) == 0 {
				t.Errorf("the gaps are %v; %s", s.hub.gaps(), invented)
			}
		})
	}
}

func TestAMirrorSaysThatItLacksWhatItsRestoredOriginHasAgain(t *testing.T) {
	defer reportViolation(t)
	s := newFollowingSites(t, 1, 1)
	s.publish(20)
	s.awaitEqualMirror(30 * second)
	s.site.backUp()
	s.deleteSome(20)
	s.hub.reboot(second) // it compares at once
	s.awaitEqualMirror(30 * second)
	s.site.restoreBackup(second)
	s.publish(1)
	if !s.runUntil(30*second, func() bool {
		return strings.Contains(s.mirrorStates(), "the mirror lacks 20 messages that its origin has")
	}) {
		t.Errorf("the mirror has %v; %s", s.hub.texts("MIRROR"), s.mirrorStates())
	}
}
