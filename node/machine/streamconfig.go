package machine

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/internal/losscause"
	"holdfast/node/machine/internal/admission"
	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/dedup"
	"holdfast/node/machine/internal/fastbatch"
	"holdfast/node/machine/internal/msgstore"
	"holdfast/node/machine/internal/schedules"
	"holdfast/node/machine/internal/validate"
)

// createStream applies a create command.
func (a *Account) createStream(encoded []byte, result *Result) *server.ApiError {
	config, err := validate.DecodeStream(encoded)
	if err != nil {
		return err
	}
	if err := a.checkOrigins(config, false, a.machine.version); err != nil {
		return err
	}
	if err := a.quota.CheckStreamBytes(config); err != nil {
		return err
	}
	if old := a.streams[config.Name]; old != nil {
		result.Stream = old
		validate.KeepLevel(&config.Metadata, old.config.Metadata)
		if !bytes.Equal(command.EncodeJSON(config), old.encoded) {
			return server.NewJSStreamNameExistError()
		}
		return nil
	}
	if config.Sealed {
		return validate.InvalidStream("stream configuration for create can not be sealed")
	}
	if err := validate.FirstSequence(config); err != nil {
		return err
	}
	if a.taken(config.Name) {
		return server.NewJSStreamNameExistError()
	}
	if err := a.admitSubjects(config.Subjects, nil); err != nil {
		return err
	}
	if err := a.admitStream(config); err != nil {
		return err
	}
	s := a.newStream(config)
	s.messages.StartAt(config.FirstSeq)
	a.register(s)
	result.Stream, result.Created = s, true
	a.machine.event(Event{Kind: EventStreamCreated, Stream: s})
	return nil
}

// newStream creates a stream for the current command. The caller must register it.
func (a *Account) newStream(config *server.StreamConfig) *Stream {
	m := a.machine
	s := a.addStream(command.NewIncarnation(m.index, m.slot), m.now+int64(m.slot), config)
	s.changed.config = true
	s.touch()
	return s
}

// addStream builds an empty stream from its components, and makes it known by its incarnation.
func (a *Account) addStream(inc Incarnation, created int64, config *server.StreamConfig) *Stream {
	m, saved := a.machine, a.machine.saved(inc)
	s := &Stream{
		machine: m, account: a, incarnation: inc, created: created,
		messages: msgstore.New(inc, m.shared, saved), dedup: dedup.New(saved), consumers: consumerSet{few: m.fewConsumers},
	}
	s.expiry.stream = s
	s.schedules = schedules.New(s.messages.Index(), saved)
	s.admission = admission.New((*admissionView)(s), &s.messages, &s.dedup, &s.schedules, &a.quota, &m.budget)
	s.setConfig(config)
	m.byID[inc] = s
	return s
}

func (s *Stream) setConfig(config *server.StreamConfig) {
	s.config, s.encoded, s.circular = config, command.EncodeJSON(config), nil
	s.configSum = checkpoint.Checksum(s.encoded)
	s.intended = losscause.Declared(config.Metadata)
	s.messages.Configure(config, s.account.quota.Counter(config))
	s.dedup.SetLength(config.Duplicates)
	s.admission.Configure(config)
	if s.machine.Level() >= feature.SourceEdits {
		s.sources.Edit(config.Sources, s.messages.FirstSeq(), s.messages.LastTimestamp())
	} else {
		s.sources.Reconfigure(config.Sources, s.messages.FirstSeq(), s.messages.LastTimestamp())
	}
}

// updateStream applies an update command.
func (a *Account) updateStream(encoded []byte, result *Result) *server.ApiError {
	config, err := validate.DecodeStream(encoded)
	if err != nil {
		return err
	}
	s := a.streams[config.Name]
	if s == nil {
		return server.NewJSStreamNotFoundError()
	}
	result.Stream = s
	if s.ServesMQTT() {
		return validate.InvalidStream("the stream belongs to the MQTT broker, and cannot be changed")
	}
	if err := a.checkOrigins(config, false, a.machine.version); err != nil {
		return err
	}
	if err := a.quota.CheckStreamBytes(config); err != nil {
		return err
	}
	if err := validate.StreamUpdate(s.config, config); err != nil {
		return err
	}
	if err := s.checkKeptTransform(config); err != nil {
		return err
	}
	if config.Sealed {
		validate.Seal(config)
	}
	if err := a.quota.CheckReservation(config, max(config.MaxBytes, 0), a.configs); err != nil {
		return err
	}
	if err := a.admitSubjects(config.Subjects, s); err != nil {
		return err
	}
	if err := s.checkConsumerLimits(config); err != nil {
		return server.NewJSStreamUpdateError(err)
	}
	if err := checkShrink(a.machine, s.ShrinksBy, config); err != nil {
		return err
	}
	if a.machine.Level() >= feature.SourceEdits {
		s.sources.FollowStarts(s.config.Sources, config.Sources, s.messages.FirstSeq())
	}
	s.migration.Open = false
	s.replaceConfig(config)
	return nil
}

// replaceConfig puts a checked configuration into force.
func (s *Stream) replaceConfig(config *server.StreamConfig) {
	old := s.config
	s.account.unregister(s)
	s.setConfig(config)
	s.account.register(s)
	s.changed.config = true
	s.touch()
	s.adopt(old)
	if !config.AllowBatchPublish {
		s.fast = fastbatch.Table{}
	}
	s.machine.event(Event{Kind: EventStreamUpdated, Stream: s})
}

// checkConsumerLimits refuses limits that existing consumers exceed.
func (s *Stream) checkConsumerLimits(config *server.StreamConfig) error {
	old, limits := s.config.ConsumerLimits, config.ConsumerLimits
	inactive, ackPending := limits.InactiveThreshold, limits.MaxAckPending
	if (inactive <= 0 || inactive == old.InactiveThreshold) && (ackPending <= 0 || ackPending == old.MaxAckPending) {
		return nil
	}
	var over []string
	for _, c := range s.Consumers() {
		if inactive > 0 && c.config.InactiveThreshold > inactive || ackPending > 0 && c.config.MaxAckPending > ackPending {
			over = append(over, c.name)
		}
	}
	if len(over) > 0 {
		return fmt.Errorf("change to limits violates consumers: %s", strings.Join(over, ", "))
	}
	return nil
}

// adopt applies a changed configuration to the stored messages.
func (s *Stream) adopt(old *server.StreamConfig) {
	review, unneeded := false, false
	if s.config.Retention != old.Retention && s.config.Retention == server.InterestPolicy {
		if len(s.consumers.all) == 0 && s.messages.Count() > 0 {
			s.clear(0, causeUnneeded)
		} else {
			review, unneeded = true, true
		}
	}
	if s.messages.Chained() != (old.MaxMsgsPer > 1) {
		s.messages.DropChains()
		review = review || s.messages.Chained()
	}
	if limit := s.config.MaxMsgsPer; limit > 0 && (old.MaxMsgsPer <= 0 || limit < old.MaxMsgsPer) {
		review = true
	}
	if review {
		s.reviewAnew(unneeded)
	} else {
		s.cleanUp()
	}
	if s.config.AllowMsgTTL && !old.AllowMsgTTL {
		s.messages.CollectTTLs()
	}
	for kind := range expiryKinds {
		s.updateDue(kind)
	}
}

// deleteStream applies a delete command.
func (m *Machine) deleteStream(s *Stream) {
	consumers := s.Consumers()
	s.consumers.dropLists()
	for _, c := range consumers {
		m.unregisterConsumer(c)
	}
	m.settleChannels()
	m.streaming.Unbind(s.account.name, s.incarnation)
	s.clear(0, causeUnneeded)
	m.mqtt.Unbind(s.account.name, s.incarnation)
	s.account.unregister(s)
	delete(m.byID, s.incarnation)
	m.expiry.Remove(&s.expiry)
	s.deleted = true
	s.updateBacklog()
	s.forgetSaved()
	if m.recentStream == s {
		m.recentStream = nil
	}
	if !s.intake {
		m.event(Event{Kind: EventStreamDeleted, Stream: s})
	}
}
