package machine

import (
	"bytes"
	"errors"
	"math"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/idset"
	"holdfast/node/machine/internal/validate"
	"holdfast/node/machine/internal/wildcard"
)

// createConsumer applies a create command with its action.
func (m *Machine) createConsumer(s *Stream, action server.ConsumerAction, encoded []byte, result *Result) {
	config := &server.ConsumerConfig{}
	if err := command.DecodeJSON(encoded, config); err != nil {
		result.Err = server.NewJSInvalidJSONError(err)
		return
	}
	name := config.Durable
	if name == "" {
		name = config.Name
	}
	if name == "" {
		result.Err = server.NewJSConsumerBadDurableNameError()
		return
	}
	if !command.FitsCheckpoint(config) {
		result.Err = server.NewJSConsumerCreateError(errors.New("a policy of the consumer is missing, or the configuration is too large"))
		return
	}
	if c := s.consumers.byName[name]; c != nil {
		result.Consumer = c
		result.Err = c.update(config, action)
		return
	}
	if action == server.ActionUpdate {
		result.Err = server.NewJSConsumerDoesNotExistError()
		return
	}
	if result.Err = s.admitConsumer(name, config); result.Err == nil {
		result.Err = s.consumers.admitFilters(config)
	}
	if result.Err != nil {
		return
	}
	c := &Consumer{
		stream: s, incarnation: command.NewIncarnation(m.index, m.slot), name: name,
		created: m.now + int64(m.slot), nextSeq: 1,
	}
	c.setConfig(config)
	c.match()
	c.start()
	m.registerConsumer(c)
	s.consumers.index(c)
	c.changed.config = true
	c.touch()
	result.Consumer, result.Created = c, true
	if !s.intake { // otherwise endIntake reports it
		m.event(Event{Kind: EventConsumerCreated, Stream: s, Consumer: c})
	}
}

func (c *Consumer) keepConfig(config *server.ConsumerConfig) {
	c.config, c.encoded = config, command.EncodeJSON(config)
	c.configSum = checkpoint.Checksum(c.encoded)
	c.unacked.SetMaxDeliver(config.MaxDeliver)
}

// setConfig is keepConfig, and also derives the filters from the configuration.
func (c *Consumer) setConfig(config *server.ConsumerConfig) {
	c.keepConfig(config)
	c.filters, c.matches = consumerFilters(config), nil
	c.peekCursor, c.peekSeq = 0, 0
}

// match finds the subjects that the filters cover.
func (c *Consumer) match() {
	if len(c.filters) > 0 {
		c.matches = c.stream.messages.Subjects().Matching(c.filters)
	}
}

func consumerFilters(config *server.ConsumerConfig) []string {
	filters := config.FilterSubjects
	if config.FilterSubject != "" {
		filters = []string{config.FilterSubject}
	}
	if slices.Contains(filters, wildcard.AnyTail) {
		return nil // everything, which needs no filter
	}
	return filters
}

// limitable reports whether a consumer counts against MaxConsumers and the
// rules of work queues.
func limitable(config *server.ConsumerConfig) bool { return !config.Direct && !config.Sourcing }

// maxConsumers returns the limit of the stream's consumers, or 0, for one with so many replicas. A migration
// has only that of the account, because the stream's own may have been lowered at the source.
func (s *Stream) maxConsumers(replicas int) int {
	if s.copying() {
		config := *s.config
		config.MaxConsumers = math.MaxInt
		return s.account.quota.MaxConsumers(&config, replicas)
	}
	return s.account.quota.MaxConsumers(s.config, replicas)
}

// admitConsumer decides whether a new consumer fits the stream.
func (s *Stream) admitConsumer(name string, config *server.ConsumerConfig) *server.ApiError {
	if !limitable(config) {
		return nil
	}
	if err := s.checkConsumerCount(config); err != nil && !s.intake { // a backup has no limit
		return err
	}
	if s.config.Retention != server.WorkQueuePolicy {
		return nil
	}
	if config.AckPolicy != server.AckExplicit && config.AckPolicy != server.AckFlowControl {
		return server.NewJSConsumerWQRequiresExplicitAckError()
	}
	if config.DeliverPolicy != server.DeliverAll {
		return server.NewJSConsumerWQConsumerNotDeliverAllError()
	}
	if s.consumers.limited > 0 {
		if config.FilterSubject == "" && len(config.FilterSubjects) == 0 {
			return server.NewJSConsumerWQMultipleUnfilteredError()
		}
		return s.consumers.checkPartition(name, config)
	}
	return nil
}

// update applies a create command to a consumer that exists.
func (c *Consumer) update(config *server.ConsumerConfig, action server.ConsumerAction) *server.ApiError {
	s := c.stream
	if action == server.ActionCreate {
		validate.KeepLevel(&config.Metadata, c.config.Metadata)
		if !bytes.Equal(command.EncodeJSON(config), c.encoded) {
			return server.NewJSConsumerAlreadyExistsError()
		}
		return nil
	}
	if s.config.Retention == server.WorkQueuePolicy && limitable(config) {
		if err := s.consumers.checkPartition(c.name, config); err != nil {
			return err
		}
	}
	if err := validate.ConsumerUpdate(c.config, config); err != nil {
		return server.NewJSConsumerCreateError(err, server.Unless(err))
	}
	if err := s.consumers.admitFilters(config); err != nil {
		return err
	}
	if bytes.Equal(command.EncodeJSON(config), c.encoded) {
		return nil
	}
	old, oldFilters := c.config, c.filters
	c.setConfig(config)
	c.match()
	c.changed.config = true
	c.touch()
	c.retime(old)
	if !slices.Equal(oldFilters, c.filters) {
		c.countWaiting()
		s.consumers.index(c)
		if s.config.Retention == server.InterestPolicy {
			s.startReview(c.oldestNeeded(), true)
		}
	}
	s.machine.event(Event{Kind: EventConsumerUpdated, Stream: s, Consumer: c})
	return nil
}

// start sets where a new consumer begins (consumer.selectStartingSeqNo of the
// NATS server).
func (c *Consumer) start() {
	s, config := c.stream, c.config
	var at uint64
	switch config.DeliverPolicy {
	case server.DeliverAll:
		at = s.messages.FirstSeq()
	case server.DeliverLast:
		at = s.messages.LastSeq()
		if len(c.filters) > 0 {
			at = c.lastMatching()
		}
	case server.DeliverLastPerSubject:
		at = c.startLastPerSubject()
	case server.DeliverByStartSequence:
		at = config.OptStartSeq
	case server.DeliverByStartTime:
		at = c.startByTime()
	default: // new
		at = s.messages.LastSeq() + 1
	}
	if config.DeliverPolicy != server.DeliverByStartSequence {
		at = min(at, s.messages.LastSeq()+1)
	}
	at = max(at, s.messages.FirstSeq(), 1)
	c.cursor, c.lastGiven = at, at-1
	c.floorStream = at - 1
	if len(c.skips) > 0 {
		c.cursor = s.messages.LastSeq() + 1
	}
	c.countWaiting()
}

func (c *Consumer) lastMatching() uint64 {
	newest := uint64(0)
	for id := range c.matches.All() {
		newest = max(newest, c.stream.messages.LastOfSubject(id))
	}
	return newest
}

// startLastPerSubject collects the last message of every subject. When a
// subject holds no more than one, that is the same as delivering all.
func (c *Consumer) startLastPerSubject() uint64 {
	s := c.stream
	if s.config.MaxMsgsPer == 1 {
		return s.messages.FirstSeq()
	}
	ids := c.matches
	if len(c.filters) == 0 {
		ids = s.messages.Subjects().Matching([]string{wildcard.AnyTail})
	}
	for id := range ids.All() {
		c.skips = append(c.skips, s.messages.LastOfSubject(id))
	}
	slices.Sort(c.skips)
	if len(c.skips) == 0 {
		return s.messages.LastSeq()
	}
	return c.skips[0]
}

func (c *Consumer) startByTime() uint64 {
	s := c.stream
	if c.config.OptStartTime == nil {
		return s.messages.LastSeq() + 1
	}
	at, ok := s.messages.SequenceAt(c.config.OptStartTime.UnixNano())
	if !ok {
		return s.messages.LastSeq() + 1
	}
	if len(c.filters) > 0 { // start at the first match if it is ahead
		first, _ := s.messages.Subjects().Bounds(c.matches)
		if next, ok := s.messages.Index().NextIn(first, c.matches); ok && next > at && next < s.messages.LastSeq() {
			return next
		}
	}
	return at
}

// countWaiting recounts the messages that are still to be delivered.
func (c *Consumer) countWaiting() {
	s := c.stream
	c.watches = len(c.filters) > 0 || c.cursor > s.messages.LastSeq()+1
	var ids *idset.Set
	if len(c.filters) > 1 || len(c.filters) == 1 && !s.messages.Subjects().CoversAll(c.filters[0]) {
		ids = c.matches
	}
	c.setWaiting(uint64(len(c.liveSkips())) + s.messages.CountFrom(c.cursor, ids))
}

// deleteConsumer applies a delete command.
func (m *Machine) deleteConsumer(c *Consumer) {
	s := c.stream
	m.unregisterConsumer(c)
	if s.config.Retention != server.InterestPolicy {
		return
	}
	if len(s.consumers.all) == 0 {
		s.clear(0)
	} else {
		s.startReview(max(c.oldestNeeded(), s.messages.FirstSeq()), true)
	}
}

// registerConsumer makes a consumer known to its stream and by its incarnation.
func (m *Machine) registerConsumer(c *Consumer) {
	c.stream.consumers.add(c)
	m.consumers[c.incarnation] = c
}

func (m *Machine) unregisterConsumer(c *Consumer) {
	s := c.stream
	s.consumers.remove(c)
	delete(m.consumers, c.incarnation)
	if m.recentConsumer == c {
		m.recentConsumer = nil
	}
	c.deleted = true
	c.forgetSaved()
	s.touch()
	m.event(Event{Kind: EventConsumerDeleted, Stream: s, Consumer: c})
}
