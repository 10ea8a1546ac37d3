package member

import (
	"time"

	"holdfast/node/member/internal/handoff"
	"holdfast/replication"
)

// followRole starts and stops serving with the leadership. A leader serves once it has applied an
// entry of its own term, because it has then applied everything that earlier leaders acknowledged.
func (s *session) followRole() {
	status, holding := s.replica.Raft()
	s.ranker.Follow(status.Leader.Name, status.Term)
	leads := holding && status.Role == replication.Leader && s.tenure.AppliedTerm == status.Term && status.Open
	switch {
	case leads && !s.tenure.Serving && !status.Transferring:
		s.startServing(status.Term)
	case !leads && s.tenure.Serving && !s.handoff.Active():
		s.stopServing(status)
	}
}

func (s *session) startServing(term uint64) {
	s.tenure.Serving, s.tenure.Term, s.tenure.Since = true, term, s.ticks.Now()
	s.pulls.Lead(term)
	s.clock.Lead(s.machine.Stamp(), s.ticks.Now())
	s.leadSince = time.Unix(0, s.clock.Now()).UTC()
	s.logger.Info("serving as leader", "term", term, "epoch", s.replica.Local().Epoch, "lineage", s.identity.Lineage, "applied", s.machine.Applied())
	s.frontends.Lead()
	s.handoff.BeganServing()
}

func (s *session) stopServing(status replication.Status) {
	if s.tenure.Serving {
		s.tenure.Serving = false
		s.logger.Info("no longer serving as leader", "term", status.Term, "leader", status.Leader.Name)
		s.frontends.Follow()
	}
}

// Tenure implements handoff.Host.
func (s *session) Tenure() handoff.Tenure { return s.tenure }

// HandoffEnded implements handoff.Host.
func (s *session) HandoffEnded(resume bool) {
	if status, _ := s.replica.Raft(); resume {
		s.tenure.Term = status.Term // this member may have been elected again
		s.frontends.Lead()
	} else {
		s.stopServing(status)
	}
	s.followRole()
}

// LeadTerm implements compaction.Host.
func (s *session) LeadTerm() (term uint64, steady bool) {
	return s.tenure.Term, s.tenure.Serving && !s.handoff.Departing() && !s.handoff.Active()
}
