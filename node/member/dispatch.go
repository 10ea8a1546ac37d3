package member

import (
	"fmt"

	"holdfast/internal/activity"
	"holdfast/mesh"
	"holdfast/node/member/internal/frame"
	"holdfast/node/member/internal/tick"
	"holdfast/node/member/internal/transfer"
	"holdfast/node/serving/forward"
	"holdfast/replication"
)

// This file passes each event of the environment to the components that need it.

func (s *session) written(id uint64, err error) {
	if !s.Running() {
		return
	}
	if err != nil {
		s.StoreFailed(err)
		return
	}
	s.disk.Written()
	s.replica.Written(id)
}

func (s *session) upkeepWritten(id uint64, err error) {
	switch {
	case !s.Running():
	case err != nil:
		s.StoreFailed(err)
	default:
		s.checkpoints.Written(id)
	}
}

func (s *session) linked(name string, encoded []byte) {
	if !s.Running() {
		return
	}
	status, err := mesh.DecodeStatus(encoded)
	if err != nil {
		s.logger.Warn("ignoring a member's connection: cannot decode its hello", "member", name, "error", err)
		return
	}
	s.logLink("member connected", "member", name, "store", status.Store, "lineage", status.Lineage, "epoch", status.Epoch, "boot", status.Boot)
	s.space.Linked(name)
	s.replica.Linked(name, status)
	s.clock.Linked(name)
	s.accounts.Linked(name)
	s.links.Linked(name)
	s.ranking.Linked(name)
	s.definitions.Linked(name)
	s.origin.Linked(name)
	s.leader.Linked(name)
	s.pulls.Linked()
	s.frontends.Linked(name)
	s.sender.Linked(name)
	s.repairer.Linked(name)
	s.retention.Linked(name)
}

func (s *session) unlinked(name string, cause error) {
	if !s.Running() {
		return
	}
	s.logLink("member disconnected", "member", name, "error", cause)
	s.replica.Unlinked(name)
	s.links.Unlinked(name)
	s.ranking.Unlinked(name)
	s.definitions.Unlinked(name)
	s.leader.Unlinked(name)
	s.pulls.Unlinked(name)
	s.frontends.Unlinked(name)
	s.space.Unlinked(name)
	s.barriers.Unlinked(name)
	s.receiver.Unlinked(name)
	s.sender.Unlinked(name)
	s.repairer.Unlinked(name)
	s.handoff.Unlinked(name)
}

func (s *session) frame(from string, kind byte, body []byte) {
	if !s.Running() {
		return
	}
	s.origin.Heard(from)
	var err error
	switch kind {
	case frame.Raft:
		err = s.stepRaft(from, body)
	case frame.Membership:
		err = s.replica.StepMembership(from, body)
	case frame.Snapshot:
		err = transfer.Dispatch(from, body, s.sender, s.receiver)
	case frame.Forward:
		err = forward.Receive(from, body, s.origin, s.leader)
	case frame.Handoff:
		err = s.handoff.Receive(from, body)
	case frame.Clock:
		status, holding := s.replica.Raft()
		err = s.clock.Receive(from, body, holding && !s.tenure.Serving && status.Leader.Name == from)
	case frame.ReadRequest:
		err = s.barriers.ReceiveRequest(from, body)
	case frame.ReadResponse:
		err = s.barriers.ReceiveResponse(from, body)
	case frame.Accounts:
		err = s.accounts.Receive(from, body)
	case frame.Space:
		s.links.Heard(from) // this regular report doubles as a sign of life
		err = s.space.Receive(from, body)
	case frame.Position:
		err = s.retention.Receive(from, body)
	case frame.Erase:
		s.compactor.HurryErasures()
	case frame.Fitness:
		err = s.ranking.Receive(from, body)
	case frame.Definitions:
		err = s.definitions.Receive(from, body)
	case frame.Digests:
		err = s.comparison.Receive(from, body)
	case frame.Pulls:
		err = s.pulls.Receive(from, body, s.tenure.Serving)
	case frame.Counterpart:
		err = s.frontends.Receive(from, body, s.identity.Lineage)
	case frame.Repair:
		err = s.repairer.Receive(from, body)
	case frame.Reassign:
		err = s.mover().Receive(body)
	case frame.Level:
		err = s.level.Receive(body)
	default:
		err = fmt.Errorf("unknown kind %d", kind)
	}
	if err != nil {
		s.logger.Warn("frame dropped", "from", from, "kind", kind, "error", err)
	}
}

func (s *session) tick() {
	s.ticks.Advance(1)
	s.clock.Tick(s.tenure.Serving, s.ticks.Now())

	s.replica.Hinder(s.notReadyReason())
	s.hearLeader()
	s.hearOrigins()
	s.replica.Tick()
	if status, _ := s.replica.Raft(); s.commits.due(status.Commit, s.disk.SinceWrite()) {
		s.replica.SaveCommit()
	}

	s.frontends.Tick(s.clock.Now())
	s.leaveLead()
	s.level.Tick()
	s.handoff.Tick()
	s.pulls.Tick(s.tenure.Serving)
	s.barriers.Tick()
	s.origin.Tick()
	status, holding := s.replica.Raft()
	s.definitions.Tick(status.Leader.Name)
	s.readGate.Tick(s.ticks.Now(), &status, holding && !s.level.HoldsClients(), s.replica.Self(), &s.frontends)

	s.repairer.Tick()
	s.receiver.Tick()
	s.sender.Tick()
	s.backups.Tick()

	s.directory.Tick()
	s.checkSpace()
	s.retention.Tick()
	s.accounts.Tick()
	s.routes.Tick()
	s.ranking.Tick()
	s.reportOutages()
	s.comparison.Tick(s.machine)
	s.scrubber.Tick()
	s.grown = 0
	s.compactor.Tick()
	s.eraser.Tick()
	s.packer.Tick()
	s.checkpoints.BeginIfDue()
	if s.ticks.Every(tick.PerSecond) {
		s.machine.ForgetHeads()
		if s.messages.ReleaseIfIdle() && s.options.ReturnMemory != nil {
			s.Background(s.options.ReturnMemory, func() {})
		}
	}
	s.checkpoints.Continue()
}

// upkeepBytes of applied entries make a step of compaction and checkpoints due before the next tick.
const upkeepBytes = 1 << 20

// hastenUpkeep gives compaction and checkpoints an extra step if the log grows fast. With one step in a
// tick they free a fixed amount per second, so faster publishers would push the files beyond their bound.
// A nearly full disk gets no extra steps, because its free space is measured only on ticks.
func (s *session) hastenUpkeep() {
	if s.grown < upkeepBytes || !s.Running() {
		return
	}
	s.grown = 0
	if spare, reserve := s.space.Headroom(); spare > reserve {
		s.options.doing(activity.Upkeep)
		s.compactor.Tick()
		s.checkpoints.BeginIfDue()
		s.checkpoints.Continue()
	}
}

// idleTicks without a write make a member idle.
const idleTicks = 2 * tick.PerSecond

// checkSpace measures the free space if that is due, and lets the components act on the result.
func (s *session) checkSpace() {
	if !s.space.Measure(s.disk.SinceWrite() >= idleTicks && !s.receiver.Active()) {
		return
	}
	s.sender.YieldToCheckpoint(s.space.Local())
	s.backups.YieldToCheckpoint(s.space.Local())
	if !s.tenure.Serving {
		s.space.StopAdmitting()
		return
	}
	s.retention.WatchFollowers()
	s.space.Admit()
}

// hearLeader counts a large frame that keeps arriving from the leader as a sign of life. The
// leader's heartbeats and reports wait behind it, perhaps for longer than an election timeout.
func (s *session) hearLeader() {
	status, _ := s.replica.Raft()
	leader := status.Leader.Name
	if s.links.Progressed(leader, max(s.environment.Arriving(leader, frame.Raft), s.environment.Arriving(leader, frame.Pulls))) {
		s.replica.Arriving(leader)
		s.origin.Heard(leader)
	}
}

// hearOrigins does the same on a leader for a large forwarded message, behind which its sender's
// responses wait.
func (s *session) hearOrigins() {
	if !s.tenure.Serving {
		return
	}
	for _, name := range s.links.Names() {
		if s.links.Progressed(name, s.environment.Arriving(name, frame.Forward)) {
			s.replica.Arriving(name)
		}
	}
}

// notReadyReason says why this node cannot serve although the protocols would let it, and what
// helps. It returns "" if there is no such reason.
func (s *session) notReadyReason() string {
	if stalled := s.disk.Check(); stalled != "" {
		return stalled
	}
	status, holding := s.replica.Raft()
	leads := status.Role == replication.Leader
	switch {
	case !holding || status.Leader.Name == "" || !status.Configuration.Contains(s.replica.Self()):
		return "" // the membership core reports what is missing
	case leads && (!status.Ready || !status.Open):
		return ""
	case s.definitions.HoldsClients():
		return "leader is applying the definitions of the configuration before it serves"
	case leads && s.tenure.AppliedTerm != status.Term:
		return fmt.Sprintf("leader is applying its log before it serves: %d of %d", s.machine.Applied(), status.Commit)
	}
	if s.level.HoldsClients() {
		return s.level.WaitReason(status.Leader.Name)
	}
	unreached := s.accounts.Unreached(status.Leader.Name)
	switch {
	case unreached == nil:
		return ""
	case leads:
		return fmt.Sprintf("leader is waiting for its NATS server to register the JetStream API subscriptions in account %s", unreached.DisplayName())
	}
	return fmt.Sprintf("%s is the leader, but no NATS route connects this node to the JetStream API of account %s yet; check that the members can reach each other's routes addresses, or choose a leader that all members can reach: run `nats stream cluster step-down STREAM --preferred NAME` against another node",
		status.Leader.Name, unreached.DisplayName())
}

// logLink logs that a link came up or went down. That is routine while the cluster forms,
// because each member drops its links when it switches stores.
func (s *session) logLink(message string, args ...any) {
	s.forming = s.forming && len(s.replica.Local().Configuration.Voters) < len(s.peers.Members)
	if s.forming {
		s.logger.Debug(message, args...)
	} else {
		s.logger.Info(message, args...)
	}
}
