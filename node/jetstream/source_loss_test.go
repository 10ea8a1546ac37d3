package jetstream

import (
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// wantGap checks that each cluster names exactly these sequences, in one gap or in several.
func (s *sites) wantGap(first, last uint64) {
	s.copy.Helper()
	for _, f := range []*fixture{s.copy, s.origin} {
		gaps := f.machine.Gaps()
		for seq := uint64(1); seq <= last+10; seq++ {
			named := slices.ContainsFunc(gaps, func(g machine.NotedGap) bool { return g.First <= seq && seq <= g.Last })
			if named != (first <= seq && seq <= last) {
				f.Fatalf("the gaps are %v, want %d-%d", gaps, first, last)
			}
		}
	}
}

func TestACopyNamesWhatItsOriginRemovesFromTheMiddleDuringAnOutage(t *testing.T) {
	for name, outage := range map[string]time.Duration{"short": 15 * time.Second, "longer than its consumer lives": 10 * time.Minute} {
		for _, kind := range []string{"source", "filter", "mirror"} {
			t.Run(name+" "+kind, func(t *testing.T) {
				s := newSites(t, true, server.StreamConfig{MaxMsgsPer: 2, AllowMsgTTL: true})
				s.copy.createStream(map[string]server.StreamConfig{
					"source": sourced(s.source()), "filter": sourced(s.source("r.a", "r.k", "r.t")), "mirror": mirror(*s.source()),
				}[kind])
				s.origin.publish("r.k", "1")
				s.wait(time.Second)
				s.down = true
				s.wait(outage)
				s.origin.publishWith("r.t", wire.HeaderLine+"Nats-TTL: 1s\r\n\r\n", "2")
				s.origin.fill("r.a", 6)
				if kind == "filter" {
					s.origin.fill("r.b", 6)
				}
				s.wait(3 * time.Second)
				s.reconnect()
				s.wantGap(2, 6)
			})
		}
	}
}

func TestAFullCopyNamesWhatItsOriginRemovesFromTheMiddle(t *testing.T) {
	atBothDistances(t, func(t *testing.T, remote bool) {
		s := newSites(t, remote, server.StreamConfig{MaxMsgsPer: 2})
		config := sourced(s.source())
		config.MaxMsgs, config.Discard = 1, server.DiscardNew
		s.copy.createStream(config)
		s.origin.publish("r.k", "1")
		for range 6 {
			s.wait(time.Second)
			s.origin.publish("r.a", "x")
		}
		s.wait(time.Minute)
		s.origin.replaceLeader()
		config.MaxMsgs = -1
		s.copy.updateStream(config)
		s.reconnect()
		s.copy.wantStored("S", "1:r.k=1 2:r.a=x 3:r.a=x")
		s.wantGap(2, 5)
	})
}

func TestAFilteredCopyNamesWhatABurstRemovesAheadOfIt(t *testing.T) {
	for subject, lost := range map[string]uint64{"r.a": 190, "r.b": 0} {
		atBothDistances(t, func(t *testing.T, remote bool) {
			s := newSites(t, remote, server.StreamConfig{MaxMsgs: 10})
			s.copy.createStream(sourced(s.source("r.a")))
			s.wait(time.Second)
			for range 200 {
				s.origin.send(subject, "", "", "x")
			}
			s.wait(5 * time.Second)
			s.wantGap(1, lost)
		})
	}
}

func TestAWaitingSourceNamesWhatWentWithItsOrigin(t *testing.T) {
	for name, waits := range map[string]bool{"it waits": true, "it has caught up": false} {
		t.Run(name, func(t *testing.T) {
			atBothDistances(t, func(t *testing.T, remote bool) {
				s := newSites(t, remote, server.StreamConfig{})
				config := sourced(s.source())
				config.MaxMsgs, config.Discard = 1, server.DiscardNew
				s.copy.createStream(config)
				s.origin.fill("r.a", 6)
				s.wait(10 * time.Second)
				config.MaxMsgs = -1
				if !waits {
					s.copy.updateStream(config)
					s.reconnect()
				}
				s.origin.deleteStream("O")
				s.origin.createStream(server.StreamConfig{Name: "O", Subjects: []string{"r.*"}})
				s.origin.publish("r.a", "new")
				s.copy.updateStream(config)
				s.reconnect()
				switch {
				case !waits:
					s.copy.wantGaps("")
				case remote:
					s.copy.wantGaps("O at " + originAPI + " 2-6")
				default:
					s.copy.wantGaps("O 2-6")
				}
			})
		})
	}
}
