package migration

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/migrateapi"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/jetstream/internal/env"
	"holdfast/node/jetstream/internal/publish"
	"holdfast/node/jetstream/internal/request"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// Service serves the migrations into one account while this node leads.
type Service struct {
	*env.Env
	publisher *publish.Publisher
	send      request.RespondFunc

	partials []partial // oldest first
}

// Init prepares the Service. It calls no other component.
func (ms *Service) Init(e *env.Env, publisher *publish.Publisher, send request.RespondFunc) {
	*ms = Service{Env: e, publisher: publisher, send: send}
}

// Reset forgets the incomplete messages.
func (ms *Service) Reset() { ms.partials = nil }

// Serve takes a request for a step. The request's only argument is the stream. Serve sends the
// response itself, because a request that failed must not be served again out of its order.
func (ms *Service) Serve(step string, r *request.Request) {
	var err *server.ApiError
	switch s := ms.Account.Stream(r.Args[0]); {
	case step == migrateapi.Inspect:
		err = ms.inspect(r, s)
	case step == migrateapi.Begin:
		err = ms.begin(r, s)
	case s == nil:
		err = server.NewJSStreamNotFoundError()
	case step == migrateapi.Sequences:
		err = ms.sequences(r, s)
	case !s.Migration().Open:
		err = refusal("the stream is not open for a migration")
	case step == migrateapi.Store:
		err = ms.store(r, s)
	case step == migrateapi.Remove:
		err = ms.remove(r, s)
	case step == migrateapi.Skip:
		err = ms.skip(r, s)
	case step == migrateapi.Consumer:
		err = ms.consumer(r, s)
	default:
		err = ms.end(r, s)
	}
	if err != nil {
		ms.respond(r, failure(err))
	}
}

func refusal(format string, args ...any) *server.ApiError {
	return server.NewJSStreamGeneralError(fmt.Errorf(format, args...))
}

func failure(err *server.ApiError) *migrateapi.Response {
	return &migrateapi.Response{ApiResponse: server.ApiResponse{Error: err}}
}

func (ms *Service) respond(r *request.Request, response *migrateapi.Response) {
	response.Type = "holdfast.migrate.v1.response"
	ms.send(r.Subject, r.Reply, response)
}

// propose responds once the command that was added last is applied. If the command succeeds, done
// may fill in the response.
func (ms *Service) propose(r *request.Request, done func(*machine.Result, *migrateapi.Response)) {
	ms.Batcher.MarkRequest()
	ms.Batcher.Wait(frontend.Waiter{Completion: &completion{service: ms, request: r, left: 1, done: done}}, nil)
}

// completion waits for the commands of one request, and responds with the first error among them.
type completion struct {
	service *Service
	request *request.Request
	left    int
	err     *server.ApiError
	done    func(*machine.Result, *migrateapi.Response)
}

// Applied counts a command.
func (c *completion) Applied(_ *frontend.Waiter, _ []byte, result *machine.Result) bool {
	c.settle(result.Err, result)
	return false
}

// Refused counts a command that the log did not take.
func (c *completion) Refused(*frontend.Waiter) { c.settle(server.NewJSClusterNotAvailError(), nil) }

func (c *completion) settle(err *server.ApiError, result *machine.Result) {
	c.err = cmp.Or(c.err, err)
	if c.left--; c.left > 0 {
		return
	}
	response := failure(c.err)
	if c.err == nil && c.done != nil {
		c.done(result, response)
	}
	c.service.respond(c.request, response)
}

// streamRequest decodes a StreamRequest, and checks and completes its configuration.
func (ms *Service) streamRequest(r *request.Request) (*migrateapi.StreamRequest, *server.ApiError) {
	var body migrateapi.StreamRequest
	if err := ms.Decoder.Decode(r.Payload, &body); err != nil {
		return nil, err
	}
	if body.Config.Name != r.Args[0] {
		return nil, server.NewJSStreamMismatchError()
	}
	config, err := machine.NormalizeStream(&body.Config, ms.Limits, false)
	if err != nil {
		return nil, err
	}
	body.Config = *config
	return &body, ms.checkAsTheAPI(config)
}

// checkAsTheAPI makes those checks of a request to create a stream that the commands of a migration lack.
func (ms *Service) checkAsTheAPI(config *server.StreamConfig) *server.ApiError {
	if strings.ContainsAny(config.Name, `\/`) {
		return server.NewJSStreamNameContainsPathSeparatorsError()
	}
	scratch := *config // CheckOrigins changes it
	err := cmp.Or(machine.CheckFilters(config), ms.Account.CheckOrigins(&scratch, false))
	if s := ms.Account.Stream(config.Name); s == nil || s.Config().Storage != config.Storage {
		err = cmp.Or(err, ms.Account.CheckNewStream(config))
	}
	return cmp.Or(err, ms.CheckSize(config), ms.Account.CheckSenderLevel(config))
}

func (ms *Service) inspect(r *request.Request, s *machine.Stream) *server.ApiError {
	body, err := ms.streamRequest(r)
	if err != nil {
		return err
	}
	state := ms.state(s)
	for _, subject := range body.Config.Subjects {
		for _, other := range ms.Account.Listening(subject) {
			if other != s && len(other.Config().Subjects) > 0 && len(state.Overlaps) < maxOverlaps && !slices.Contains(state.Overlaps, other.Name()) {
				state.Overlaps = append(state.Overlaps, other.Name())
			}
		}
	}
	ms.respond(r, &migrateapi.Response{State: state})
	return nil
}

// maxOverlaps bounds State.Overlaps.
const maxOverlaps = 100

func (ms *Service) state(s *machine.Stream) *migrateapi.State {
	state := &migrateapi.State{Now: ms.Time(), MayBegin: true}
	if s == nil {
		return state
	}
	migration := s.Migration()
	state.Stream = &server.StreamInfo{Config: *s.Config(), Created: s.Created(), State: s.State()}
	state.MayBegin, state.Migrated, state.Open, state.Copied = s.MayMigrate(), migration.Begun, migration.Open, migration.Copied
	for _, c := range s.Consumers() {
		if c.Migrated() {
			state.Consumers = append(state.Consumers, c.Name())
		}
	}
	if r := ms.Account.MQTT(); r != nil && s.Name() == mqttlog.GatewaySessions {
		state.Conversion = describeConversion(r)
	}
	return state
}

func describeConversion(r *machine.MQTTRegistry) migrateapi.Conversion {
	c := migrateapi.Conversion{Running: r.Gateway.Stage != mqttlog.StageIdle, Waits: r.Gateway.Obstacle != 0}
	if c.Running {
		return c
	}
	for _, s := range r.Sessions() {
		for _, loss := range s.Losses() {
			if s.IsInherited() && loss.Cause == mqttlog.FullQueue && loss.Index > c.OverflowIndex {
				c.Overflowed = s.ClientID
				c.OverflowIndex = loss.Index
			}
		}
	}
	return c
}

// holding returns the configuration that a stream has during a run. Under it, the stream takes,
// produces and republishes no message, and serves no direct reads.
func holding(final *server.StreamConfig) *server.StreamConfig {
	c := *final
	c.Subjects, c.Mirror, c.Sources, c.RePublish, c.SubjectTransform = nil, nil, nil, nil, nil
	c.SubjectDeleteMarkerTTL, c.AllowMsgSchedules, c.AllowDirect, c.MirrorDirect = 0, false, false, false
	c.Sealed, c.FirstSeq = false, 0
	c.AllowRollup = false               // the stream keeps its deny_purge during the run, and must not have both
	c.Metadata = maps.Clone(c.Metadata) // not nil: it has the API level
	c.Metadata[migrateapi.IncompleteKey] = "incomplete; run holdfast migrate again"
	return &c
}

// admit makes space in the batch for a command, and charges the disk and the memory for it.
func (ms *Service) admit(r *request.Request, memory int64) *server.ApiError {
	ms.Batcher.MakeRoom(len(r.Payload) + frontend.CommandOverhead)
	switch {
	case !ms.Admission.TakeDisk(frontend.DiskBytes(len(r.Payload), 0)):
		return server.NewJSStorageResourcesExceededError()
	case !ms.Admission.TakeMemory(memory, frontend.ForGrowth):
		return server.NewJSMemoryResourcesExceededError()
	}
	return nil
}

func (ms *Service) begin(r *request.Request, s *machine.Stream) *server.ApiError {
	body, err := ms.streamRequest(r)
	if err != nil {
		return err
	}
	memory := int64(0)
	if s == nil {
		memory = machine.StreamMemory(&body.Config)
	}
	if err := ms.admit(r, memory); err != nil {
		return err
	}
	ms.Batcher.Builder().BeginMigration(holding(&body.Config), timestamp(body.Created))
	ms.propose(r, func(result *machine.Result, response *migrateapi.Response) {
		ms.Logger.Info("migrating a stream", "stream", result.Stream.Name(), "after", result.Stream.LastSeq())
		response.State = ms.state(result.Stream)
	})
	return nil
}

// timestamp returns a time in nanoseconds since 1970, or 0 for an earlier time.
func timestamp(at time.Time) int64 {
	if at.Unix() <= 0 {
		return 0
	}
	return machine.ScheduleStamp(at)
}

func (ms *Service) end(r *request.Request, s *machine.Stream) *server.ApiError {
	body, err := ms.streamRequest(r)
	if err == nil {
		err = ms.admit(r, machine.StreamUpdateMemory(s, &body.Config))
	}
	if err != nil {
		return err
	}
	ms.Batcher.Builder().EndMigration(s.Incarnation(), &body.Config, body.Positions)
	ms.propose(r, func(*machine.Result, *migrateapi.Response) {
		ms.Logger.Info("stream migrated", "stream", s.Name(), "last", s.LastSeq())
	})
	return nil
}

// maxSeekSteps is how many sequences one Sequences request examines, if it has few filters.
const maxSeekSteps = 20_000

func (ms *Service) sequences(r *request.Request, s *machine.Stream) *server.ApiError {
	var body migrateapi.SequencesRequest
	if err := ms.Decoder.Decode(r.Payload, &body); err != nil {
		return err
	}
	const maxFilters = 1000
	if len(body.Filters) > maxFilters || slices.ContainsFunc(body.Filters, func(f string) bool { return !server.IsValidSubject(f) }) {
		return server.NewJSInvalidJSONError(errors.New("the filters are invalid or too many"))
	}
	wants, looks := machine.Covering(body.Filters)
	response, next, last := &migrateapi.Response{}, max(body.First, 1), min(body.Last, s.LastSeq())
	for steps := maxSeekSteps / (1 + looks/8); steps > 0 && next <= last; {
		stored, found, after := s.Seek(next, wants, steps)
		if found && stored.Seq <= last {
			response.Sequences = append(response.Sequences, stored.Seq)
		}
		steps, next = steps-int(min(max(after-next, 1), maxSeekSteps)), after
	}
	if next <= last {
		response.Next = next
	}
	ms.respond(r, response)
	return nil
}

func (ms *Service) remove(r *request.Request, s *machine.Stream) *server.ApiError {
	var body migrateapi.RemoveRequest
	if err := ms.Decoder.Decode(r.Payload, &body); err != nil {
		return err
	}
	if len(body.Ranges) > migrateapi.MaxItems {
		return refusal("a request may remove at most %d ranges", migrateapi.MaxItems)
	}
	ms.Batcher.MakeRoom(len(r.Payload) + frontend.CommandOverhead)
	ms.Batcher.Builder().RemoveRanges(s.Incarnation(), body.Ranges)
	ms.propose(r, func(result *machine.Result, response *migrateapi.Response) { response.Next = result.Seq })
	return nil
}

func (ms *Service) skip(r *request.Request, s *machine.Stream) *server.ApiError {
	var body migrateapi.SkipRequest
	if err := ms.Decoder.Decode(r.Payload, &body); err != nil {
		return err
	}
	ms.Batcher.MakeRoom(frontend.CommandOverhead)
	ms.Batcher.Builder().SkipCopied(s.Incarnation(), body.Last, timestamp(body.Time))
	ms.propose(r, nil)
	return nil
}

func (ms *Service) consumer(r *request.Request, s *machine.Stream) *server.ApiError {
	var body migrateapi.ConsumerRequest
	if err := ms.Decoder.Decode(r.Payload, &body); err != nil {
		return err
	}
	config, err := machine.NormalizeConsumer(body.Config, s.Config(), ms.Limits, false)
	if err != nil {
		return err
	}
	if config.Name == "" || config.Durable != "" && config.Durable != config.Name {
		return server.NewJSConsumerBadDurableNameError()
	}
	unacked := 0
	if body.State != nil {
		if unacked = max(len(body.State.Pending), len(body.State.Redelivered)); unacked > migrateapi.MaxItems {
			return refusal("a request may have at most %d unacknowledged messages", migrateapi.MaxItems)
		}
	}
	if err := ms.admit(r, machine.ConsumerMemory(s, config.Name, config)+int64(unacked)*machine.DeliveryMemory); err != nil {
		return err
	}
	ms.Batcher.Builder().MigrateConsumer(s.Incarnation(), timestamp(body.Created), !body.More, &machine.ConsumerBackup{Config: config, State: body.State})
	ms.propose(r, nil)
	return nil
}
