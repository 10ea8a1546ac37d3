package member

import (
	"holdfast/node/member/internal/tick"
	"holdfast/replication"
)

// The rule: a follower that stops by FinishWhenApplied archives all its entries, unless it loses its leader or times out.
// The leader may have acknowledged those entries, and may be unable to write its own archive. An archive takes only applied
// entries. So the follower takes no further entries, and waits until it has applied its log. To the protocol, this is only
// a loss of messages.

// finishTicks bounds the wait, because the leader may have no majority any more.
const finishTicks = tick.PerSecond

// Finish ends the member in order. It makes a checkpoint, so that the next start has nothing to apply again.
func (m *Member) Finish() {
	if m.session.Running() {
		m.session.finish()
	}
}

// FinishWhenApplied is like Finish, but a follower with a LocalArchive first applies its log. That can take up to a second
// of further ticks and frames, until Ended reports true.
func (m *Member) FinishWhenApplied() {
	if m.finishBy == 0 {
		m.finishBy = m.ticks + finishTicks
	}
	m.continueFinish()
}

func (m *Member) continueFinish() {
	s := m.session
	if m.finishBy == 0 || !s.Running() {
		return
	}
	if m.options.LocalArchive != nil && s.awaitsCommit() && m.ticks < m.finishBy {
		s.refusesEntries = true
		return
	}
	s.finish()
}

// awaitsCommit reports whether this member follows a leader, and has entries that it has not applied.
func (s *session) awaitsCommit() bool {
	status, _ := s.replica.Raft()
	return status.Role == replication.Follower && status.Leader.Name != "" && s.machine.Applied() < status.Last
}

// stepRaft passes a frame to the replication core, unless it has entries for a member that is finishing.
func (s *session) stepRaft(from string, body []byte) error {
	if s.refusesEntries {
		message, err := replication.DecodeMessage(body)
		if err != nil || len(message.Entries) > 0 {
			return err
		}
	}
	return s.replica.StepRaft(from, body)
}
