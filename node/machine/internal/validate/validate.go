// Package validate has the rules for configurations that Apply enforces: which updates are allowed,
// and which API level a configuration needs. It has no state. The rules are part of the meaning of
// an entry. Package normalize has the checks that run before a request is proposed.
package validate

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/wildcard"
)

// MaxSequence is the highest sequence that a request may name. A stream can count on from there
// without overflow.
const MaxSequence = 1 << 62

// MaxSubjects bounds the number of a stream's subjects, of a consumer's filters, and of the filters
// of a stream's sources. Each is compared with all others while the event loop waits.
const MaxSubjects = 1000

// InvalidStream returns the API error for an invalid stream configuration.
func InvalidStream(format string, args ...any) *server.ApiError {
	return server.NewJSStreamInvalidConfigError(fmt.Errorf(format, args...))
}

// DecodeStream decodes the configuration in a command, and checks that a checkpoint can hold it.
func DecodeStream(encoded []byte) (*server.StreamConfig, *server.ApiError) {
	config := &server.StreamConfig{}
	if err := command.DecodeJSON(encoded, config); err != nil {
		return nil, server.NewJSInvalidJSONError(err)
	}
	if config.Name == "" {
		return nil, InvalidStream("stream name is required")
	}
	if !command.FitsCheckpoint(config) {
		return nil, InvalidStream("a policy of the stream is missing, or the configuration is too large")
	}
	return config, nil
}

// FirstSequence checks the first sequence of a new stream.
func FirstSequence(c *server.StreamConfig) *server.ApiError {
	if c.FirstSeq > MaxSequence {
		return InvalidStream("first sequence is too large, maximum allowed is %d", uint64(MaxSequence))
	}
	return nil
}

// StreamUpdate rejects changes to fields that are fixed (configUpdateCheck of the NATS server).
func StreamUpdate(old, config *server.StreamConfig) *server.ApiError {
	switch {
	case config.Storage != old.Storage:
		return InvalidStream("stream configuration update can not change storage type")
	case config.Retention != old.Retention && (config.Retention == server.WorkQueuePolicy || old.Retention == server.WorkQueuePolicy):
		return InvalidStream("stream configuration update can not change retention policy to/from workqueue")
	case old.Sealed && !config.Sealed:
		return InvalidStream("stream configuration update can not unseal a sealed stream")
	case old.DenyDelete && !config.DenyDelete:
		return InvalidStream("stream configuration update can not cancel deny message deletes")
	case old.DenyPurge && !config.DenyPurge:
		return InvalidStream("stream configuration update can not cancel deny purge")
	case config.Mirror != nil && !bytes.Equal(command.EncodeJSON(config.Mirror), command.EncodeJSON(old.Mirror)):
		return server.NewJSStreamMirrorNotUpdatableError()
	case old.AllowMsgTTL && !config.AllowMsgTTL:
		return InvalidStream("message TTL status can not be disabled")
	case old.AllowMsgCounter != config.AllowMsgCounter:
		return InvalidStream("stream configuration update can not change message counter setting")
	case old.AllowMsgSchedules && !config.AllowMsgSchedules:
		return InvalidStream("message schedules can not be disabled")
	case old.PersistMode != config.PersistMode:
		return InvalidStream("stream configuration update can not change persist mode")
	}
	return nil
}

// Seal sets the fields that sealing a stream implies.
func Seal(config *server.StreamConfig) {
	config.MaxAge = 0
	config.Discard = server.DiscardNew
	config.DenyDelete, config.DenyPurge = true, true
	config.AllowRollup = false
}

// ConsumerUpdate rejects changes to fields that are fixed (checkNewConsumerConfig of the NATS
// server).
func ConsumerUpdate(old, config *server.ConsumerConfig) error {
	switch {
	case old.DeliverPolicy != config.DeliverPolicy:
		return errors.New("deliver policy can not be updated")
	case old.MemoryStorage != config.MemoryStorage:
		return errors.New("storage type can not be updated")
	case old.Direct != config.Direct:
		return errors.New("direct can not be updated")
	case old.Sourcing != config.Sourcing:
		return errors.New("sourcing can not be updated")
	case old.OptStartSeq != config.OptStartSeq:
		return errors.New("start sequence can not be updated")
	case !EqualTime(old.OptStartTime, config.OptStartTime):
		return errors.New("start time can not be updated")
	case old.AckPolicy != config.AckPolicy:
		return errors.New("ack policy can not be updated")
	case old.ReplayPolicy != config.ReplayPolicy:
		return errors.New("replay policy can not be updated")
	case old.Heartbeat != config.Heartbeat:
		return errors.New("heart beats can not be updated")
	case old.FlowControl != config.FlowControl:
		return errors.New("flow control can not be updated")
	case old.DeliverSubject == "" && config.DeliverSubject != "":
		return errors.New("can not update pull consumer to push based")
	case old.DeliverSubject != "" && config.DeliverSubject == "":
		return errors.New("can not update push consumer to pull based")
	case old.MaxWaiting != config.MaxWaiting:
		return errors.New("max waiting can not be updated")
	}
	return nil
}

// EqualTime reports whether two optional times are both unset or equal.
func EqualTime(a, b *time.Time) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Equal(*b)
}

// CircularSources reports, for each source of a stream, whether it would copy some of the stream's
// own subjects if it led back to the stream.
func CircularSources(c *server.StreamConfig) []bool {
	if len(c.Sources) == 0 {
		return nil
	}
	subjects := slices.Clone(c.Subjects)
	for _, source := range c.Sources {
		if source == nil {
			break // package normalize rejects a nil source
		}
		filter := ""
		if len(source.SubjectTransforms) == 0 {
			filter = source.FilterSubject
		}
		subjects = append(subjects, filter)
	}
	takes, own := make([]bool, len(c.Sources)), len(c.Subjects)
	for i, other := range wildcard.Related(subjects, wildcard.Overlapping)[own:] {
		takes[i] = subjects[own+i] == "" || other >= 0 && other < own
	}
	return takes
}

// Purge checks that a stream allows a purge request.
func Purge(config *server.StreamConfig, request *server.JSApiStreamPurgeRequest) *server.ApiError {
	switch {
	case config.Sealed:
		return server.NewJSStreamSealedError()
	case config.DenyPurge:
		return server.NewJSStreamPurgeFailedError(errors.New("stream purge not permitted"))
	case request.Sequence > MaxSequence:
		return server.NewJSBadRequestError()
	}
	return nil
}
