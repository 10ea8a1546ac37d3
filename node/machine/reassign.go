package machine

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine/internal/admission"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/fastbatch"
	"holdfast/node/machine/internal/quota"
	"holdfast/node/machine/internal/streaming"
	"holdfast/node/machine/internal/validate"
	"holdfast/protocol"
)

// A reassignment moves streams to another account. Messages and consumers refer to their stream by its
// incarnation, so nothing is copied, and every sequence and position stays. It is one command, so a crash
// leaves all of its streams in the old account or all in the new one.
//
// Definitions and clients create a stream as soon as they miss it. So a stream replaces an empty stream of
// the same name in the new account. It never replaces a stream that holds a message.

// Reassignment moves streams from one account to another; see Batch.Reassign.
type Reassignment = command.Reassignment

// FirstAccount returns the account in which the stream was created. The consumers of its sources have their
// names from that account, so they keep their positions at the origins when the stream moves.
func (s *Stream) FirstAccount() *Account { return cmp.Or(s.firstAccount, s.account) }

// CheckReassignment returns why a reassignment would be refused now, with the remedy, or nil.
func (m *Machine) CheckReassignment(r *Reassignment) error {
	if m.Level() < feature.Reassignments {
		return errors.New("streams can move to another account from cluster level 5 on; run `holdfast upgrade --finalize`")
	}
	if r.From == r.To {
		return errors.New("the two accounts are the same")
	}
	to := m.Account(r.To)
	moving, replaced := make([]*Stream, 0, len(r.Streams)), map[*Stream]bool{}
	seen := map[*Stream]bool{}
	for _, inc := range r.Streams {
		s := m.byID[inc]
		if s == nil || s.intake || s.account.name != r.From || seen[s] {
			return errors.New("a stream has been deleted or moved meanwhile; run the command again")
		}
		moving, seen[s] = append(moving, s), true
		if namesake := to.streams[s.Name()]; namesake != nil {
			replaced[namesake] = true
		}
	}
	for _, s := range moving {
		if err := cmp.Or(to.checkName(s.Name()), to.checkSubjects(s, replaced), to.checkChannels(s, replaced)); err != nil {
			return fmt.Errorf("stream %q cannot move: %w", s.Name(), err)
		}
	}
	return cmp.Or(checkMQTTMove(m.Account(r.From), to, moving), to.checkCapacity(moving, replaced))
}

// checkName checks that a stream of that name can come from another account.
func (a *Account) checkName(name string) error {
	switch namesake := a.streams[name]; {
	case a.intakes[name] != nil, namesake != nil && namesake.migration.Open:
		return errors.New("a stream of that name is being restored or migrated in the new account; wait for the end")
	case namesake != nil && namesake.messages.Count() > 0:
		return fmt.Errorf("the new account has a stream of that name, whose %d messages would be lost; stop its publishers, "+
			"consume or back up these messages, and delete that stream", namesake.messages.Count())
	}
	return nil
}

// checkSubjects checks that no stream which stays in the account has a subject of s.
func (a *Account) checkSubjects(s *Stream, replaced map[*Stream]bool) error {
	for _, subject := range s.config.Subjects {
		if !a.router.Overlapping(subject, func(other *Stream) bool { return replaced[other] }) {
			return fmt.Errorf("another stream of the new account overlaps its subject %q; change the subjects of that stream, or delete it", subject)
		}
	}
	return nil
}

// checkChannels checks that the account can take the channels of NATS Streaming that live in s.
func (a *Account) checkChannels(s *Stream, replaced map[*Stream]bool) error {
	for _, channel := range s.account.Streaming().ChannelsOf(s.incarnation) {
		switch other := a.Streaming().ChannelInAnyCase(channel.Name); {
		case other == nil:
		case other.HasSubscriptions():
			return fmt.Errorf("the NATS Streaming channel %q of the new account has subscribers; stop them", other.Name)
		case !replaced[a.machine.byID[other.Stream]]:
			return fmt.Errorf("the new account has the NATS Streaming channel %q in another stream; delete that stream", other.Name)
		}
	}
	return nil
}

// checkCapacity checks that the account's limits allow the moving streams and their messages.
func (a *Account) checkCapacity(moving []*Stream, replaced map[*Stream]bool) error {
	streams := slices.DeleteFunc(slices.Clone(a.Streams()), func(s *Stream) bool { return replaced[s] })
	var subjects []string
	var added quota.Bytes
	for _, s := range moving {
		if a.quota.CheckStreamBytes(s.config) != nil {
			return fmt.Errorf("stream %q cannot move: the new account requires a max_bytes, or a lower one; change that limit", s.Name())
		}
		if a.quota.CheckNewStream(s.config, len(streams)+len(a.intakes), configsOf(streams)) != nil {
			return fmt.Errorf("stream %q cannot move: it exceeds the new account's limits on streams, consumers, replicas or reserved storage; raise them", s.Name())
		}
		if !a.quota.HasSpace(s.config, s.messages.Bytes(), &added) {
			return fmt.Errorf("stream %q cannot move: its messages exceed the storage of the new account; raise that limit", s.Name())
		}
		*added.Counter(s.config) += s.messages.Bytes()
		streams, subjects = append(streams, s), append(subjects, s.config.Subjects...)
	}
	if !a.router.Admits(subjects) {
		return errors.New("the subjects of all streams would have wildcards at too many different places; move fewer streams")
	}
	return nil
}

func configsOf(streams []*Stream) iter.Seq[*server.StreamConfig] {
	return func(yield func(*server.StreamConfig) bool) {
		for _, s := range streams {
			if !yield(s.config) {
				return
			}
		}
	}
}

// reassignCommand applies a reassignment. It returns false for another command, and below its level.
func (m *Machine) reassignCommand(body *protocol.Reader, op command.Opcode, result *Result) bool {
	if op != command.OpReassign || m.Level() < feature.Reassignments {
		return false
	}
	var r Reassignment
	r.Read(body)
	if body.Failed() {
		return true
	}
	if err := m.CheckReassignment(&r); err != nil {
		result.Err = validate.InvalidStream("%v", err)
		return true
	}
	from, to := m.Account(r.From), m.Account(r.To)
	for _, inc := range r.Streams { // first, because one of them may have the subjects of another moving stream
		if namesake := to.streams[m.byID[inc].Name()]; namesake != nil {
			m.deleteStream(namesake)
		}
	}
	isUnconverted := from.MQTT().GatewayStage() != mqttlog.StageIdle
	if slices.ContainsFunc(r.Streams, from.MQTT().Owns) {
		m.mqtt.Move(from.name, to.name)
	}
	for _, inc := range r.Streams {
		m.byID[inc].leaveAccount()
		m.byID[inc].joinAccount(to)
		if isUnconverted {
			m.byID[inc].noticeGatewayStream()
		}
	}
	if len(from.streams) == 0 {
		from.handOverNotices(to)
	}
	return true
}

// leaveAccount removes the stream from its account, for which it then looks deleted.
func (s *Stream) leaveAccount() {
	m, from := s.machine, s.account
	from.unregister(s)
	m.declared.ForgetStream(from.name, s.Name())
	for _, c := range s.Consumers() {
		m.event(Event{Kind: EventConsumerDeleted, Stream: s, Consumer: c, account: from})
	}
	m.event(Event{Kind: EventStreamDeleted, Stream: s, account: from})
}

// joinAccount adds the stream to another account, for which it looks restored from a backup.
func (s *Stream) joinAccount(to *Account) {
	m := s.machine
	m.settleChannels()
	s.account.Streaming().Reassign(streaming.Clock{Now: m.now, Slot: m.slot}, s.incarnation, to.Streaming())
	s.firstAccount, s.account = s.FirstAccount(), to
	s.messages.Configure(s.config, to.quota.Counter(s.config))
	s.admission = admission.New((*admissionView)(s), &s.messages, &s.dedup, &s.schedules, &to.quota, &m.budget)
	s.admission.Configure(s.config)
	s.circular = nil
	s.fast = fastbatch.Table{} // their publishers stay behind
	to.register(s)
	m.declared.ForgetStream(to.name, s.Name()) // so that the definitions apply to this stream, and do not count as drift
	s.changed.config = true                    // that value names the account
	s.touch()
	m.event(Event{Kind: EventStreamCreated, Stream: s})
	for _, c := range s.Consumers() {
		m.event(Event{Kind: EventConsumerCreated, Stream: s, Consumer: c})
		if c.DeadLetters().Waiting > 0 {
			m.event(Event{Kind: EventLettersWait, Stream: s, Consumer: c})
		}
	}
}

// handOverNotices lets another account store the messages that this one has yet to store. The notices get
// new numbers, because the leader does not look at an outbox below the number that it has reached.
func (a *Account) handOverNotices(to *Account) {
	outboxes := &a.machine.outboxes
	for _, notice := range a.outbox.After(0) {
		outboxes.Add(&to.outbox, &notice)
	}
	outboxes.Settle(&a.outbox, 1, math.MaxUint64)
}
