package machine

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/schema"
)

// createStream applies a create command.
func (a *Account) createStream(encoded []byte, result *Result) {
	config, err := decodeStreamConfig(encoded)
	if err != nil {
		result.Err = err
		return
	}
	if err := a.checkOrigins(config, false, a.machine.version); err != nil {
		result.Err = err
		return
	}
	if err := a.checkStreamBytes(config); err != nil {
		result.Err = err
		return
	}
	if old := a.streams[config.Name]; old != nil {
		result.Stream = old
		keepLevel(&config.Metadata, old.config.Metadata)
		if !bytes.Equal(encodeJSON(config), old.encoded) {
			result.Err = server.NewJSStreamNameExistError()
		}
		return
	}
	if config.Sealed {
		result.Err = server.NewJSStreamInvalidConfigError(errors.New("stream configuration for create can not be sealed"))
		return
	}
	if result.Err = checkFirstSequence(config); result.Err != nil {
		return
	}
	if a.taken(config.Name) {
		result.Err = server.NewJSStreamNameExistError()
		return
	}
	if result.Err = a.admitSubjects(config.Subjects, nil); result.Err != nil {
		return
	}
	if result.Err = a.admitStream(config); result.Err != nil {
		return
	}
	s := a.newStream(config)
	if config.FirstSeq > 0 {
		s.first, s.last = config.FirstSeq, config.FirstSeq-1
	}
	a.register(s)
	result.Stream, result.Created = s, true
	a.machine.event(Event{Kind: EventStreamCreated, Stream: s})
}

// newStream makes a stream that nobody finds by its name yet.
func (a *Account) newStream(config *server.StreamConfig) *Stream {
	m := a.machine
	s := &Stream{
		machine:     m,
		account:     a,
		incarnation: newIncarnation(m.index, m.slot),
		created:     m.now + int64(m.slot),
		byName:      make(map[string]*Consumer),
		index:       index{size: m.blockSize},
	}
	s.setConfig(config)
	m.byID[s.incarnation] = s
	s.changed.config = true
	s.touch()
	return s
}

func (s *Stream) setConfig(config *server.StreamConfig) {
	if s.counted != nil {
		*s.counted -= s.bytes
	}
	s.config, s.encoded, s.circular = config, encodeJSON(config), nil
	s.configSum = checksum(s.encoded)
	s.counted = s.account.usage.of(config)
	*s.counted += s.bytes
	s.listOrigins()
}

func decodeStreamConfig(encoded []byte) (*server.StreamConfig, *server.ApiError) {
	config := &server.StreamConfig{}
	if err := decodeJSON(encoded, config); err != nil {
		return nil, server.NewJSInvalidJSONError(err)
	}
	if config.Name == "" {
		return nil, server.NewJSStreamInvalidConfigError(errors.New("stream name is required"))
	}
	if !keepable(config) {
		return nil, server.NewJSStreamInvalidConfigError(errors.New("a policy of the stream is missing, or the configuration is too large"))
	}
	return config, nil
}

// maxConfigBytes bounds the configuration of a stream or a consumer as JSON, which is one
// value of the durable state.
const maxConfigBytes = 8 << 20

func keepable[T replicated](config *T) bool {
	size := len(encodeJSON(config))
	return size > 0 && size <= maxConfigBytes
}

// keepLevel carries the required API level over from an older configuration,
// so that a repeated request compares equal (copyStreamMetadata of the NATS
// server).
func keepLevel(metadata *map[string]string, old map[string]string) {
	level, ok := old[schema.MetadataRequiredLevel]
	if _, has := (*metadata)[schema.MetadataRequiredLevel]; !ok && !has {
		return
	}
	*metadata = maps.Clone(*metadata)
	if *metadata == nil {
		*metadata = make(map[string]string)
	}
	if ok {
		(*metadata)[schema.MetadataRequiredLevel] = level
	} else {
		delete(*metadata, schema.MetadataRequiredLevel)
	}
}

// updateStream applies an update command.
func (a *Account) updateStream(encoded []byte, result *Result) {
	config, err := decodeStreamConfig(encoded)
	if err != nil {
		result.Err = err
		return
	}
	s := a.streams[config.Name]
	if s == nil {
		result.Err = server.NewJSStreamNotFoundError()
		return
	}
	result.Stream = s
	if result.Err = a.checkOrigins(config, false, a.machine.version); result.Err != nil {
		return
	}
	if result.Err = a.checkStreamBytes(config); result.Err != nil {
		return
	}
	if result.Err = checkStreamUpdate(s.config, config); result.Err != nil {
		return
	}
	if config.Sealed {
		seal(config)
	}
	if result.Err = a.admitReservation(config, max(config.MaxBytes, 0)); result.Err != nil {
		return
	}
	if result.Err = a.admitSubjects(config.Subjects, s); result.Err != nil {
		return
	}
	if err := s.checkConsumerLimits(config); err != nil {
		result.Err = server.NewJSStreamUpdateError(err)
		return
	}
	old := s.config
	a.unregister(s)
	s.setConfig(config)
	a.register(s)
	s.changed.config = true
	s.touch()
	s.adopt(old)
	if !config.AllowBatchPublish {
		s.fast = nil
	}
	a.machine.event(Event{Kind: EventStreamUpdated, Stream: s})
}

// seal makes the adjustments that sealing implies.
func seal(config *server.StreamConfig) {
	config.MaxAge = 0
	config.Discard = server.DiscardNew
	config.DenyDelete, config.DenyPurge = true, true
	config.AllowRollup = false
}

// checkStreamUpdate says which fields may not change (configUpdateCheck of the
// NATS server).
func checkStreamUpdate(old, config *server.StreamConfig) *server.ApiError {
	refuse := func(reason string) *server.ApiError {
		return server.NewJSStreamInvalidConfigError(errors.New(reason))
	}
	switch {
	case config.Storage != old.Storage:
		return refuse("stream configuration update can not change storage type")
	case config.Retention != old.Retention && (config.Retention == server.WorkQueuePolicy || old.Retention == server.WorkQueuePolicy):
		return refuse("stream configuration update can not change retention policy to/from workqueue")
	case old.Sealed && !config.Sealed:
		return refuse("stream configuration update can not unseal a sealed stream")
	case old.DenyDelete && !config.DenyDelete:
		return refuse("stream configuration update can not cancel deny message deletes")
	case old.DenyPurge && !config.DenyPurge:
		return refuse("stream configuration update can not cancel deny purge")
	case config.Mirror != nil && !bytes.Equal(encodeJSON(config.Mirror), encodeJSON(old.Mirror)):
		return server.NewJSStreamMirrorNotUpdatableError()
	case old.AllowMsgTTL && !config.AllowMsgTTL:
		return refuse("message TTL status can not be disabled")
	case old.AllowMsgCounter != config.AllowMsgCounter:
		return refuse("stream configuration update can not change message counter setting")
	case old.AllowMsgSchedules && !config.AllowMsgSchedules:
		return refuse("message schedules can not be disabled")
	case old.PersistMode != config.PersistMode:
		return refuse("stream configuration update can not change persist mode")
	}
	return nil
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

// adopt lets a changed configuration take effect on the messages.
func (s *Stream) adopt(old *server.StreamConfig) {
	review, unneeded := false, false
	if s.config.Retention != old.Retention && s.config.Retention == server.InterestPolicy {
		if len(s.consumers) == 0 && s.msgs > 0 {
			s.clear(0)
		} else {
			review, unneeded = true, true
		}
	}
	if s.chained() != (old.MaxMsgsPer > 1) {
		s.unlink()
		review = review || s.chained()
	}
	if limit := s.config.MaxMsgsPer; limit > 0 && (old.MaxMsgsPer <= 0 || limit < old.MaxMsgsPer) {
		review = true
	}
	if review {
		s.reviewAnew(unneeded)
	} else {
		s.settle()
	}
	if s.config.AllowMsgTTL && !old.AllowMsgTTL {
		s.collectTTLs()
	}
	for kind := range expiryKinds {
		s.reschedule(kind)
	}
}

// deleteStream applies a delete command.
func (m *Machine) deleteStream(s *Stream) {
	consumers := s.Consumers()
	s.consumers, s.watchers, s.readers, s.filters = nil, nil, nil, patternIndex{} // at once: to take each out takes longer the more there are
	for _, c := range consumers {
		m.unregisterConsumer(c)
	}
	s.clear(0)
	s.account.unregister(s)
	delete(m.byID, s.incarnation)
	m.expiry.drop(s)
	s.deleted = true
	s.listBehind()
	s.forgetSaved()
	if m.recentStream == s {
		m.recentStream = nil
	}
	if !s.intake {
		m.event(Event{Kind: EventStreamDeleted, Stream: s})
	}
}

// insertConsumer keeps s.consumers in the order of creation.
func (s *Stream) insertConsumer(c *Consumer) {
	s.consumers = withConsumer(s.consumers, c)
	s.byName[c.name] = c
	if !c.Direct() {
		s.public++
	}
	if limitable(c.config) {
		s.limited++
	}
	s.machine.consumers[c.incarnation] = c
}
