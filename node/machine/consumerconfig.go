package machine

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/consumerfilter"
	"holdfast/internal/losscause"
	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/deadletter"
	"holdfast/node/machine/internal/position"
	"holdfast/node/machine/internal/validate"
	"holdfast/node/machine/internal/wildcard"
)

// createConsumer applies a create command with its action.
func (m *Machine) createConsumer(s *Stream, action server.ConsumerAction, encoded []byte, result *Result) *server.ApiError {
	config := &server.ConsumerConfig{}
	if err := command.DecodeJSON(encoded, config); err != nil {
		return server.NewJSInvalidJSONError(err)
	}
	name := cmp.Or(config.Durable, config.Name)
	if name == "" {
		return server.NewJSConsumerBadDurableNameError()
	}
	if !command.FitsCheckpoint(config) {
		return server.NewJSConsumerCreateError(errors.New("a policy of the consumer is missing, or the configuration is too large"))
	}
	if c := s.consumers.byName[name]; c != nil {
		result.Consumer = c
		return c.update(config, action)
	}
	if action == server.ActionUpdate {
		return server.NewJSConsumerDoesNotExistError()
	}
	if err := s.admitConsumer(name, config); err != nil {
		return err
	}
	if err := s.consumers.admitFilters(config); err != nil {
		return err
	}
	c := &Consumer{
		stream: s, incarnation: command.NewIncarnation(m.index, m.slot), name: name,
		created: m.now + int64(m.slot), position: position.New(&s.messages),
	}
	c.setConfig(config)
	c.configureKeys()
	c.position.Match()
	c.position.Start(s.config)
	m.registerConsumer(c)
	s.consumers.index(c)
	if !c.inheritLosses() {
		c.noteNewcomer()
	}
	c.changed.config = true
	c.touch()
	result.Consumer, result.Created = c, true
	if !s.intake { // otherwise endIntake reports it
		m.event(Event{Kind: EventConsumerCreated, Stream: s, Consumer: c})
	}
	return nil
}

func (c *Consumer) keepConfig(config *server.ConsumerConfig) {
	c.config, c.encoded = config, command.EncodeJSON(config)
	c.configSum = checkpoint.Checksum(c.encoded)
	c.intended = losscause.Declared(config.Metadata)
	c.position.Configure(config)
	c.configureLetters()
}

// setConfig is keepConfig, and also derives the filters from the configuration.
func (c *Consumer) setConfig(config *server.ConsumerConfig) {
	c.keepConfig(config)
	c.position.SetFilters(consumerFilters(config))
}

func consumerFilters(config *server.ConsumerConfig) []string {
	filters := consumerfilter.Of(config)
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
	if err := s.CheckConsumerCount(config, 0); err != nil && !s.intake { // a backup has no limit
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
		return c.CheckSameConfig(config)
	}
	if s.config.Retention == server.WorkQueuePolicy && limitable(config) {
		if err := s.consumers.checkPartition(c.name, config); err != nil {
			return err
		}
	}
	if err := c.CheckUpdate(config); err != nil {
		return err
	}
	if err := s.consumers.admitFilters(config); err != nil {
		return err
	}
	if bytes.Equal(command.EncodeJSON(config), c.encoded) {
		return nil
	}
	if err := c.checkKeyChange(config); err != nil {
		return err
	}
	if err := checkShrink(s.machine, c.ShrinksBy, config); err != nil {
		return err
	}
	if deadletter.SubjectOf(config) == "" {
		c.abandonLetters()
	}
	old, oldFilters, oldMatches := c.config, c.position.Filters(), c.position.Matches()
	c.setConfig(config)
	c.position.Match()
	c.updateKeys()
	c.changed.config = true
	c.touch()
	c.position.Retime(old, s.machine.now)
	c.revokeLetters()
	if !slices.Equal(oldFilters, c.position.Filters()) {
		c.refilterReceiver()
		if s.machine.CountsLosses() {
			c.countLoss(losscause.Filter, c.position.LeftByFilters(oldMatches))
		}
		c.position.CountWaiting()
		s.consumers.index(c)
		if s.config.Retention == server.InterestPolicy {
			s.startReview(c.position.OldestNeeded(), true)
		}
	}
	s.machine.event(Event{Kind: EventConsumerUpdated, Stream: s, Consumer: c})
	c.announceLetters()
	return nil
}

// CheckUpdate refuses a change of the settings that a consumer keeps for its life.
func (c *Consumer) CheckUpdate(config *server.ConsumerConfig) *server.ApiError {
	if err := validate.ConsumerUpdate(c.config, config); err != nil {
		return server.NewJSConsumerCreateError(err, server.Unless(err))
	}
	return nil
}

// CheckSameConfig refuses to create a consumer again with another configuration. It may change config's metadata.
func (c *Consumer) CheckSameConfig(config *server.ConsumerConfig) *server.ApiError {
	validate.KeepLevel(&config.Metadata, c.config.Metadata)
	if !bytes.Equal(command.EncodeJSON(config), c.encoded) {
		return server.NewJSConsumerAlreadyExistsError()
	}
	return nil
}

// deleteConsumer applies a delete command.
func (m *Machine) deleteConsumer(c *Consumer) {
	s := c.stream
	c.bequeathLosses()
	m.unregisterConsumer(c)
	if s.config.Retention != server.InterestPolicy {
		return
	}
	if len(s.consumers.all) == 0 {
		s.clear(0, causeUnneeded)
	} else {
		s.startReview(max(c.position.OldestNeeded(), s.messages.FirstSeq()), true)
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
	m.keyed.all = withoutConsumer(m.keyed.all, c)
	c.loseLetters()
	c.deleted = true
	c.forgetSaved()
	s.touch()
	m.event(Event{Kind: EventConsumerDeleted, Stream: s, Consumer: c})
}
