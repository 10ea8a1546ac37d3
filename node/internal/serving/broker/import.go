package broker

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/internal/serving/frontend"
	"holdfast/node/machine"
)

// An import takes many batches, and yet devices get all of it or nothing. Its first command creates a session as a mark, and its
// last one ends that session. No device connects or stores a message while the mark exists. A leader that finds the mark of an
// import which it does not run empties the account again.

// importMark is no valid client ID (MQTT-1.5.4-2).
const importMark = "\x00import"

// ErrEmptied is part of the outcome of a replacement that has failed after it had deleted the old data.
var ErrEmptied = errors.New("the account's old MQTT sessions and retained messages are deleted, and Mosquitto's were not imported")

var (
	errImportInterrupted = errors.New("the import was interrupted; repeat it")
	errImportLacksDisk   = errors.New("the store lacks the space; free some, or raise store_limit_mb")
	errImportLacksMemory = errors.New("the node lacks the memory")
	errImportOverflows   = errors.New("the queues exceed their limits; " +
		"raise max_queued_mb and max_queued_messages in [mqtt], or give the node more memory")
)

type importStage uint8

const (
	importChecks importStage = iota
	importClears             // before it fills, and again after a failure
	importFills
	importEnds
)

// importer runs one import at the leader.
type importer struct {
	*leader
	plan *ImportPlan
	done func(error)

	stage    importStage
	failure  error
	replaces bool   // the account had data when the mark was written
	stepIn   uint64 // the last batch with a command
	isReady  bool   // the next flush goes on, once that batch is decided
}

// Import carries out a plan, and calls done with the outcome. With ErrUnconfirmed, the import is either complete or will be undone.
// Undoing brings no replaced data back. Any other outcome is final. If Import itself returns an error, nothing was begun.
func (b *Broker) Import(plan *ImportPlan, done func(error)) error {
	switch {
	case b.Machine.Level() < feature.ImportedSessions:
		return errors.New("the cluster's upgrade is not finalized; " +
			"start the node without Mosquitto's files, run `holdfast upgrade --finalize`, and import again")
	case !b.leads:
		return fmt.Errorf("only the leader imports; run the command on the machine of member %s", b.Node.Leader())
	case b.needLeader().isImporting() || b.registry().GatewayStage() != mqttlog.StageIdle:
		return errors.New("another import or a conversion of MQTT sessions is running; try again later")
	}
	if err := b.checkUnused(plan); err != nil { // at once, so that a mistake holds up no device
		return err
	}
	// A batch in flight may have a device's first message.
	b.leader.importer = &importer{leader: b.leader, plan: plan, done: done, stepIn: b.batcher.Newest()}
	return nil
}

func (s *shared) checkUnused(plan *ImportPlan) error {
	r := s.registry()
	if r == nil || r.SessionCount()+r.RetainedCount() == 0 || plan.options.Replace {
		return nil
	}
	return fmt.Errorf("the target has MQTT data already (sessions: %d, retained messages: %d), from devices or an earlier import; "+
		"to delete that for good and import Mosquitto's, add --replace", r.SessionCount(), r.RetainedCount())
}

func (l *leader) isImporting() bool { return l.importer != nil }

// undoAbandonedImport runs when a leader begins.
func (l *leader) undoAbandonedImport() {
	if l.importer != nil || l.registry().Session(importMark) == nil {
		return
	}
	l.Logger.Warn("an import of Mosquitto's database was interrupted; undoing it; repeat `holdfast migrate`", "account", l.Account)
	l.importer = &importer{leader: l, done: func(error) {}}
	l.importer.fail(errImportInterrupted)
}

// The leader calls these four methods also without an importer.

func (i *importer) hasWork() bool { return i != nil && i.isReady && i.batcher.Decided(i.stepIn) }

func (i *importer) tick() {
	if i != nil {
		i.isReady = true
	}
}

func (i *importer) resign() {
	if i != nil {
		i.finish(ErrUnconfirmed)
	}
}

func (i *importer) flush() {
	if !i.hasWork() {
		return
	}
	i.isReady = false
	switch i.stage {
	case importChecks:
		i.begin()
	case importClears:
		i.clear()
	case importFills:
		i.fill()
	case importEnds:
		i.finish(i.outcome())
	}
}

func (i *importer) outcome() error {
	if i.failure != nil && i.replaces {
		return fmt.Errorf("%w: %w", ErrEmptied, i.failure)
	}
	return i.failure
}

func (i *importer) finish(err error) {
	i.leader.importer = nil
	i.done(err)
}

func (i *importer) fail(err error) {
	i.failure = err
	i.stage = importClears
}

// Applied and Refused implement frontend.Completion.
func (i *importer) Applied(*frontend.Waiter, []byte, *machine.Result) bool { return false }
func (i *importer) Refused(*frontend.Waiter)                               { i.fail(errImportInterrupted) }

// noteWritten follows each command.
func (i *importer) noteWritten() {
	i.isReady = true
	if i.stepIn != i.batcher.OpenNumber() {
		i.stepIn = i.batcher.OpenNumber()
		i.batcher.Wait(frontend.Waiter{Completion: i}, nil)
	}
}

func (i *importer) begin() {
	// A node that has just started has yet to measure its disk.
	isSettled := i.ticks-i.converter.leadsFrom > ticksPerSecond && i.open()
	if !isSettled {
		return
	}
	err := cmp.Or(i.checkUnused(i.plan), i.plan.checkLimits(i.limits), i.checkReplacement())
	if err != nil {
		i.finish(err)
		return
	}
	i.replaces = i.registry().SessionCount()+i.registry().RetainedCount() > 0
	i.writeOwn(&mqttlog.Command{Kind: mqttlog.Convert, ClientID: importMark, Step: &mqttlog.Step{Action: mqttlog.Adopt}})
	i.noteWritten()
	i.stage = importClears
}

// checkReplacement refuses an import that may not fit, if a failure would cost the account's present data. Without such data,
// the attempt itself decides. The disk frees the space of deleted messages only later, so that space does not count.
func (i *importer) checkReplacement() error {
	r := i.registry()
	if r.SessionCount()+r.RetainedCount() == 0 {
		return nil
	}
	needs, used := &i.plan.needs, r.Usage()
	freedMemory := int64(used.Sessions+used.Subscriptions+used.Queues) + int64(r.RetainedCount())*mqttlog.RetainedMemory
	switch {
	case needs.disk > i.admission.FreeDisk():
		return errImportLacksDisk
	case needs.memory-freedMemory > i.admission.FreeMemory(frontend.ForGrowth):
		return errImportLacksMemory
	case uint64(needs.queueDisk) > i.limits.Bytes, uint64(needs.queueMemory) > i.limits.Memory:
		return errImportOverflows
	}
	return nil
}

// clear removes all sessions and retained messages, but not the mark.
func (i *importer) clear() {
	r := i.registry()
	if r == nil { // an operator has moved the account's streams, and the mark with them
		i.finish(errImportInterrupted)
		return
	}
	for _, s := range r.Sessions() {
		if s.ClientID != importMark {
			i.endSession(s.ClientID)
		}
	}
	if r.RetainedCount() > 0 {
		i.makeRoom(0)
		i.batcher.Builder().DeleteStream(r.RetainedStream)
		i.noteWritten()
	}
	i.stage = importFills
	if i.failure != nil {
		i.removeMark()
	}
}

func (i *importer) endSession(clientID string) {
	i.writeOwn(&mqttlog.Command{Kind: mqttlog.EndSession, ClientID: clientID})
	i.noteWritten()
}

func (i *importer) removeMark() {
	i.endSession(importMark)
	i.stage = importEnds
}

// fill writes the next commands. It never pauses within a played connection, whose silent host the leader would end.
func (i *importer) fill() {
	if !i.open() {
		return
	}
	if len(i.plan.steps) == 0 {
		i.conclude()
		return
	}
	for bytes, isConnected := 0, false; len(i.plan.steps) > 0 && (bytes < stepBytes || isConnected); {
		step := &i.plan.steps[0]
		size, err := i.writeStep(step)
		if err != nil {
			i.fail(err)
			return
		}
		bytes += size
		isConnected = step.command.Kind == mqttlog.Connect || step.command.Kind == mqttlog.Subscribe
		i.plan.steps = i.plan.steps[1:]
	}
}

func (i *importer) writeStep(step *importStep) (size int, err error) {
	c, m := &step.command, step.message
	size, memory := step.cost()
	switch {
	case !i.admission.TakeDisk(frontend.DiskBytes(size, 0)):
		return 0, errImportLacksDisk
	case !i.admission.TakeMemory(memory, frontend.ForGrowth):
		return 0, errImportLacksMemory
	}
	i.makeRoom(size)
	switch batch := i.batcher.Builder(); {
	case c.Kind == mqttlog.Publish:
		i.writePublish(c, m, nil)
	case m != nil:
		batch.MQTT(c)
		batch.Publish(i.registry().QueueStream, m.Subject, m.Header, m.Payload)
	default:
		batch.MQTT(c)
	}
	i.noteWritten()
	return size, nil
}

// conclude keeps the import unless a limit has pushed a message out.
func (i *importer) conclude() {
	if slices.ContainsFunc(i.registry().Sessions(), hasOverflowed) {
		i.fail(errImportOverflows)
		return
	}
	i.rights.users = nil // the leader reviews all subscriptions again
	i.removeMark()
}

func hasOverflowed(s *machine.MQTTSession) bool {
	for _, loss := range s.Losses() {
		if loss.Cause == mqttlog.FullQueue {
			return true
		}
	}
	return false
}
