package simulation

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/member"
	"holdfast/test/tier"
)

// newFollowingSites gives the hub the stream MIRROR, which follows the deletes of the site's READINGS.
func newFollowingSites(t *testing.T, seed uint64, members int) *sites {
	s := newSites(t, seed, topology{"limits", false, members})
	mirror := declared("MIRROR", "", `{"name":"MIRROR","mirror":{"name":"READINGS","external":{"api":"$JS.site.API"}},"metadata":{"holdfast.follow_deletes":"true"}}`)
	s.hub.hosts[0].definitions = []member.Definition{mirror}
	s.hub.reboot(second)
	return s
}

// deleteSome deletes up to count of the site's messages.
func (s *sites) deleteSome(count int) {
	sequences := slices.Sorted(maps.Keys(s.history))
	s.site.random.Shuffle(len(sequences), func(i, j int) { sequences[i], sequences[j] = sequences[j], sequences[i] })
	for _, seq := range sequences[:min(count, len(sequences))] {
		done := false
		call(s.site.client, "STREAM.MSG.DELETE.READINGS", json.RawMessage(fmt.Sprintf(`{"seq":%d}`, seq)), func(*server.ApiResponse, bool) { done = true })
		s.runUntil(10*second, func() bool { return done })
		delete(s.history, seq)
	}
}

func (s *sites) mirrorStates() string { return fmt.Sprint(s.hub.leader().member.Sources()) }

// awaitEqualMirror gives the mirror the time that the manual promises.
func (s *sites) awaitEqualMirror(limit int64) {
	for end := s.site.now + limit; !slices.Equal(s.hub.texts("MIRROR"), s.site.texts("READINGS")); s.pass(second) {
		if s.site.now > end {
			s.hub.fail("the mirror has %v, and its origin %v; %s", s.hub.texts("MIRROR"), s.site.texts("READINGS"), s.mirrorStates())
		}
	}
}

func TestAMirrorFollowsDeletesThroughOutagesAndRestarts(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for seed := range uint64(4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			defer reportViolation(t)
			s := newFollowingSites(t, seed, 1+2*int(seed%2))
			random := s.site.random
			for range 5 {
				s.publish(1 + random.IntN(10))
				s.pass(s.site.often(0, 3*second))
				s.setDown(true)
				s.publish(random.IntN(5))
				s.deleteSome(random.IntN(8))
				s.pass(s.site.often(2*second, 30*second))
				s.setDown(false)
				s.pass(s.site.between(0, 4*second)) // the next fault may meet a comparison
				[]func(int64){s.site.reboot, s.hub.reboot, s.hub.wipeAll, s.pass}[random.IntN(4)](s.site.often(2*second, 15*second))
				s.awaitEqualMirror(90 * second)
			}
		})
	}
}

func TestAMirrorKeepsWhatItsOriginHasLost(t *testing.T) {
	for name, lose := range map[string]func(*sites){
		"wiped":    func(s *sites) { s.site.wipeAll(second) },
		"restored": func(s *sites) { s.site.restoreBackup(second) },
		"put back": func(s *sites) { s.putStoreBack(second) },
	} {
		t.Run(name, func(t *testing.T) {
			defer reportViolation(t)
			s := newFollowingSites(t, 1, 1)
			s.publish(5)
			s.site.backUp()
			s.copyStore()
			s.publish(5)
			s.awaitEqualMirror(30 * second)
			want := s.hub.texts("MIRROR")
			s.setDown(true)
			lose(s)
			s.publish(15)
			s.deleteSome(20)
			s.setDown(false)
			s.pass(70 * second)
			if got := s.hub.texts("MIRROR"); !slices.Equal(got, want) || !strings.Contains(s.mirrorStates(), "back up this mirror") {
				t.Errorf("the mirror has %v, want %v; %s", got, want, s.mirrorStates())
			}
		})
	}
}

func TestAMirrorFollowsDeletesAfterARestoreThatLostNothing(t *testing.T) {
	defer reportViolation(t)
	s := newFollowingSites(t, 1, 1)
	s.publish(10)
	s.awaitEqualMirror(30 * second)
	s.site.backUp()
	s.setDown(true)
	s.site.restoreBackup(second)
	s.deleteSome(4)
	s.setDown(false)
	s.awaitEqualMirror(40 * second)
}
