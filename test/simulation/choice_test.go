package simulation

import (
	"fmt"
	"testing"

	"holdfast/mesh"
	"holdfast/node/member"
	"holdfast/protocol"
	"holdfast/replication"
)

// eachOddHost runs a story once for each host of a site of three. That host has another fate than the others.
func eachOddHost(t *testing.T, story func(s *ramSite, odd *host, others []*host)) {
	t.Parallel()
	for i := range 3 {
		t.Run(fmt.Sprint(i+1), func(t *testing.T) {
			defer reportViolation(t)
			s := newRAMSite(t, uint64(i+1), "n1 n2 n3", false)
			s.pass(second)
			story(s, s.hosts[i], []*host{s.hosts[(i+1)%3], s.hosts[(i+2)%3]})
		})
	}
}

func TestNewerArchivesWinOverAStaleStore(t *testing.T) {
	eachOddHost(t, func(s *ramSite, stale *host, others []*host) {
		off(stale)
		s.pass(3 * second)
		for _, h := range others {
			s.shutDown(h)
		}
		founding := s.recover(0, s.now)
		if founding.Loss != (protocol.Loss{}) {
			s.fail("wrong report: %s", mesh.Account(founding))
		}
		s.hub.check()
	})
}

// The newest archive has an orderly stop that its member can neither remove nor refute.
func TestAReadOnlyArchiveIsEnough(t *testing.T) {
	eachOddHost(t, func(s *ramSite, worn *host, others []*host) {
		for _, h := range others {
			off(h)
			h.wipe()
		}
		keptUntil := s.now - 200*millisecond
		s.shutDown(worn)
		worn.archive.readOnly = true
		founding := s.recover(0, keptUntil)
		if founding.Loss.Held == "" {
			s.fail("wrong report: %s", mesh.Account(founding))
		}
	})
}

// One member cannot write its archive. If it stops last, it leads until then, and commits with the member before it.
func TestAnOrderlyStopBesideAReadOnlyArchiveLosesNothing(t *testing.T) {
	t.Parallel()
	for seed := uint64(1); seed <= 12; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			defer reportViolation(t)
			s := newRAMSite(t, seed, "n1 n2 n3", false)
			worn := s.hosts[seed%3]
			worn.archive.readOnly = true
			for i := range 32 {
				firstNumber := (i + 1) * 1000 // the texts of a host's probes must differ
				s.after(0, (&probe{operated: s.operated, client: s.newClient(worn), sent: firstNumber}).publish)
			}
			s.pass(second)
			s.stopInTurn()
			s.recover(0, s.now)
		})
	}
}

// An owner may call Finish last, and send no further tick or frame.
func TestFinishEndsAFollowerAtOnce(t *testing.T) {
	t.Parallel()
	defer reportViolation(t)
	s := newRAMSite(t, 1, "n1 n2 n3", false)
	var lagging *member.Member
	s.runUntil(s.now+10*second, func() bool {
		for _, h := range s.hosts {
			m := h.process.member
			raft, _ := m.Raft()
			if raft.Role == replication.Follower && m.Machine().Applied() < raft.Last {
				lagging = m
			}
		}
		return lagging != nil
	})
	if lagging == nil {
		t.Fatal("no follower had an entry that it had not applied")
	}
	lagging.Finish()
	if hasEnded, err := lagging.Ended(); !hasEnded || err != nil {
		t.Errorf("after Finish, Ended returns %v and %v", hasEnded, err)
	}
}

// One archive keeps the state from before a restore. The power fails before the first start, and again after it.
func TestALeftLineageNeverReturns(t *testing.T) {
	eachOddHost(t, func(s *ramSite, worn *host, _ []*host) {
		s.takeBackup(s.leader().host)
		s.stopInTurn()
		s.recover(0, s.now)
		s.pass(2 * archiveInterval)
		worn.archive.readOnly = true
		restorer := s.hosts[0]
		for _, f := range s.leader().member.Local().Foundings {
			restorer.archive.record.Left = append(restorer.archive.record.Left, protocol.Lineage(f.Attempt))
		}
		s.cutPower()
		s.restore(restorer)
		s.cutPower()
		s.heal()
		s.pass(5 * second)
		s.wantWaiting("repeat the restore")

		s.cutPower()
		s.restore(restorer)
		s.heal()
		s.reach(s.members)
		from := len(s.acks)
		s.pass(3 * archiveInterval)
		s.cutPower()
		s.recover(from, s.now-2*archiveInterval)
	})
}
