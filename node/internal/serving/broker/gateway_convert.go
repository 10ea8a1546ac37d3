package broker

import (
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/internal/serving/frontend"
	"holdfast/node/machine"
)

// The files gateway_*.go convert the state of the NATS server's MQTT gateway, which serves devices below level 8.
//
// The rule: a step is one batch. It has the copies, the removal of their originals, and the progress. So a power failure or
// a new leader neither repeats nor skips anything. The machine refuses messages for the gateway's streams meanwhile.
//
// A session's record names the server that its client has used last. The session is moved if that is the name of a member, and
// no other cluster can be linked, whose server might have the same name. Otherwise the gateway of a leaf node may serve it, or the
// streams have come from a backup. Such a session is copied, and both versions stay until its client shows which one it uses
// (gateway_claim.go).

const (
	// stepWork and stepBytes bound a step. A unit of work is a message, or one of its consumers.
	stepWork  = 4096
	stepBytes = 256 << 10
	// The members close their gateways' connections when they apply level 8. The conversion begins when the wills have stopped
	// arriving. Safety does not depend on these times.
	quietTicks    = ticksPerSecond
	maxQuietTicks = 5 * ticksPerSecond
	// An obstacle is reported after obstacleTicks, because compaction lags behind the steps.
	obstacleTicks = ticksPerSecond
	// After spaceTicks without free space, the copy of another server's session goes without a message. Its original keeps it.
	spaceTicks = 30 * ticksPerSecond
)

// Gateways is what a conversion has to know about the node. All functions are required.
type Gateways struct {
	// Servers returns the names of the NATS servers of this cluster, in a new slice. OwnNames returns those of this member.
	Servers, OwnNames func() []string
	// IsOpen reports whether this member's gateway may have connections.
	IsOpen func() bool
	// Activate makes the member call Pump, although no device has connected.
	Activate func()
	// MayHostOthers reports whether the node can be linked to other NATS clusters. Their gateways may then use the
	// streams without having a session just now, and would not create them again.
	MayHostOthers func() bool
}

// converter is the leader's part in a conversion.
type converter struct {
	*leader
	gatewayReader
	claims []claimedMessage

	ready     bool   // the next flush tries a step
	stepIn    uint64 // the batch of the last step
	leadsFrom uint64 // a tick, like the next three
	dueFrom   uint64
	quietFrom uint64
	stuckFrom uint64
	lastSeqs  uint64 // their sum at quietFrom

	// The step being written.
	to        mqttlog.Conversion
	isWritten bool
}

func newConverter(l *leader) *converter {
	return &converter{leader: l, gatewayReader: newGatewayReader(l.shared), leadsFrom: l.ticks}
}

// hasGatewayWork reports whether an account needs its leader, although no device has connected.
func (s *shared) hasGatewayWork() bool {
	return s.registry().GatewayStage() != mqttlog.StageIdle || s.hasNewRetained()
}

// hasNewRetained reports whether the gateway's stream has a retained message that the broker has not copied.
func (s *shared) hasNewRetained() bool {
	from := s.account.Stream(mqttlog.GatewayRetained)
	if from == nil || !s.Machine.HasBroker() {
		return false
	}
	next := uint64(0)
	if r := s.registry(); r != nil && r.Gateway.RetainedStream == uint64(from.Incarnation()) {
		next = r.Gateway.NextRetained
	}
	_, found := from.Next(next, "")
	return found
}

func (v *converter) tick() {
	// Between conversions, the retained messages of a second share one commit.
	isConverting := v.registry().GatewayStage() != mqttlog.StageIdle
	v.ready = v.ready || isConverting || (v.ticks%ticksPerSecond == 0 && v.hasNewRetained())
	if v.ticks%(10*ticksPerSecond) == 0 {
		v.dropUnusedCopies()
	}
}

func (v *converter) hasWork() bool { return v.ready && v.batcher.Decided(v.stepIn) }

// flush does the next step, once the last one is applied.
func (v *converter) flush() {
	v.routeClaimed()
	if !v.hasWork() {
		return
	}
	v.ready = false
	// The limits decide which messages are dropped, and a node that has just started has yet to measure its disk.
	needsLimits := v.registry().GatewayStage() != mqttlog.StageIdle
	if !v.hasGatewayWork() || !v.open() || (needsLimits && (v.ticks-v.leadsFrom <= ticksPerSecond || v.registry().Limits != v.limits)) {
		v.isQuiet()
		return
	}
	from := v.registry().Gateway
	v.to = from
	v.isWritten = false
	v.beginStep()
	v.runStage()
	v.reader.Trim()
	v.noteObstacle(from)
	if v.to != from {
		v.writeStep(&mqttlog.Command{Step: &mqttlog.Step{Action: mqttlog.Advance, From: from.Stage, To: v.to}})
	}
	v.ready = v.obstacle == 0 && (v.isStepFull() || (from.Stage != mqttlog.StageIdle && (v.isWritten || v.work > 0)))
}

func (v *converter) noteObstacle(from mqttlog.Conversion) {
	hasProgressed := v.to != from || v.isWritten
	switch {
	case v.obstacle == 0 || from.Stage == mqttlog.StageIdle:
		v.stuckFrom = 0
		v.to.Obstacle = 0
	case v.stuckFrom == 0 || hasProgressed && v.bytes > 0:
		v.stuckFrom = v.ticks
	case v.ticks-v.stuckFrom >= obstacleTicks:
		v.to.Obstacle = v.obstacle
	}
}

func (v *converter) runStage() {
	switch v.to.Stage {
	case mqttlog.StageIdle:
		v.inventory = nil
		v.copyRetained(false)
		return
	case mqttlog.StageDue:
		v.begin()
		return
	}
	if !v.takeInventory() {
		return
	}
	var isDone bool
	switch v.to.Stage {
	case mqttlog.StageHeld:
		isDone = v.removePublished()
	case mqttlog.StageSessions:
		isDone = v.eachSession(v.adopt)
	case mqttlog.StageQueues:
		isDone = v.countBacklogs(v.to.Next) && v.fillQueues()
	case mqttlog.StageRetained:
		isDone = v.copyRetained(!v.keepsStreams()) && v.removeClearedRetained()
	case mqttlog.StageSubscriptions:
		isDone = v.eachSession(v.adoptFilters)
	case mqttlog.StageCleanup:
		v.cleanUp()
	}
	if isDone {
		v.to.Stage++
		v.to.Next = 0
	}
}

// isQuiet reports whether the gateways have had the time to store their wills.
func (v *converter) isQuiet() bool {
	if v.registry().GatewayStage() != mqttlog.StageDue {
		return false
	}
	sum := uint64(0)
	for _, name := range mqttlog.GatewayStreams {
		if s := v.account.Stream(name); s != nil {
			sum += s.LastSeq()
		}
	}
	if v.dueFrom == 0 || sum != v.lastSeqs {
		v.lastSeqs = sum
		v.quietFrom = v.ticks
	}
	if v.dueFrom == 0 {
		v.dueFrom = v.ticks
	}
	return v.ticks-v.quietFrom >= quietTicks || v.ticks-v.dueFrom >= maxQuietTicks
}

func (v *converter) begin() {
	if !v.isQuiet() {
		return
	}
	v.Logger.Info("converting the MQTT sessions and retained messages of the gateway; devices wait meanwhile", "account", v.Account)
	v.dueFrom = 0
	v.inventory = nil
	v.to.Stage++
	v.to.Next = 0
}

// builder returns the batch of the step, which has no earlier command. So nothing can split the step.
func (v *converter) builder() *machine.Batch {
	if !v.isWritten {
		v.makeRoom(frontend.MaxBatchBytes)
		v.isWritten = true
		v.stepIn = v.batcher.OpenNumber()
	}
	return v.batcher.Builder()
}

func (v *converter) writeStep(c *mqttlog.Command) {
	c.Kind = mqttlog.Convert
	v.builder().MQTT(c)
}

func (v *converter) remove(stream string, seqs []uint64) {
	if len(seqs) > 0 {
		v.writeStep(&mqttlog.Command{Step: &mqttlog.Step{Action: mqttlog.Remove, Stream: stream, Numbers: seqs}})
	}
}

// takeSpace admits a part of the step. frees says that the step removes its original. That may use the space that a full
// store reserves for streams that discard their old messages.
func (v *converter) takeSpace(diskBytes, memoryBytes int64, frees bool) bool {
	purpose := frontend.ForReplacing
	if v.to.Stage == mqttlog.StageIdle {
		purpose = frontend.ForGrowth
	}
	switch {
	case !v.admission.TakeDiskToCopy(diskBytes, frees):
		v.obstacle = mqttlog.LacksDisk
	case !v.admission.TakeMemory(memoryBytes, purpose):
		v.obstacle = mqttlog.LacksMemory
	}
	return v.obstacle == 0
}
