package streaming

import (
	"cmp"
	"strconv"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/stan/stanmap"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/msgstore"
	"holdfast/node/machine/internal/validate"
)

// Stream describes a stream. It is zero for none.
type Stream struct {
	ID                      command.Incarnation
	Config                  *server.StreamConfig
	Messages                *msgstore.Store
	HasConsumers, Migrating bool
}

// Streams are the streams of a Registry's account.
type Streams interface {
	ByID(command.Incarnation) Stream
	// ByName also reports a name as taken while a stream of that name is being restored.
	ByName(name string) (s Stream, taken bool)
	BySubject(subject string) Stream
	Create(*server.StreamConfig) (Stream, *server.ApiError)
	Update(*server.StreamConfig) *server.ApiError
	// Delete deletes a stream, and calls Registry.Unbind.
	Delete(command.Incarnation)
}

// open binds a channel to the stream that listens on its subject, or else to a stream of its own.
func (r *Registry) open(clock Clock, request *command.StanChannel, config []byte, result *Outcome) {
	if c := r.channels[request.Name]; c != nil && c.Stream != 0 {
		return
	}
	if result.Refusal = r.Admit(request); result.Refusal != 0 {
		return
	}
	s, filter := r.streams.BySubject(request.Subject), ""
	if s.ID == 0 {
		if s, result.Err = r.ownStream(request.Name, config); result.Err != nil {
			return
		}
	}
	if result.Stream = s.ID; s.Config.Metadata[stanmap.ChannelKey] != request.Name {
		filter = request.Subject
	}
	if s.Config.Retention != server.LimitsPolicy || filter != "" && s.Config.SubjectTransform != nil {
		result.Refusal = UnfitStream
		return
	}
	r.bind(clock, request, Binding{Stream: s.ID, Filter: filter, messages: s.Messages})
}

// ownStream creates the stream of a channel under the first free name. It may find the channel's
// stream on the way, if that stream has other subjects or none.
func (r *Registry) ownStream(channel string, encoded []byte) (Stream, *server.ApiError) {
	config, err := validate.DecodeStream(encoded)
	if err != nil {
		return Stream{}, err
	}
	for name, n := config.Name, 2; ; n++ {
		switch old, taken := r.streams.ByName(config.Name); {
		case !taken:
			return r.streams.Create(config)
		case old.ID != 0 && old.Config.Metadata[stanmap.ChannelKey] == channel:
			return old, nil
		}
		config.Name = name + "_" + strconv.Itoa(n)
	}
}

// limit records a channel's limits, and applies them to the stream that it owns.
func (r *Registry) limit(c *Channel, limits command.StanLimits) *server.ApiError {
	s := r.streams.ByID(c.Stream)
	if c.OwnsStream() && s.Migrating { // an update would end the migration; the next leader tries again
		return nil
	}
	c.Limits = limits
	if r.touch(c); !c.OwnsStream() {
		return nil
	}
	config := *s.Config
	config.MaxMsgs, config.MaxBytes, config.MaxAge = cmp.Or(limits.MaxMsgs, -1), cmp.Or(limits.MaxBytes, -1), limits.MaxAge
	if config.MaxAge > 0 {
		config.Duplicates = min(config.Duplicates, config.MaxAge)
	}
	return r.streams.Update(&config)
}

// IdleSince returns the time of a channel's last publish or subscription, or false if it is in use.
// A stream that the channel owns keeps it in use while JetStream or another channel uses that stream.
func (r *Registry) IdleSince(c *Channel) (timestamp int64, idle bool) {
	s := r.streams.ByID(c.Stream)
	if c.open > 0 || s.ID == 0 || c.OwnsStream() && (s.HasConsumers || s.Migrating || len(r.byStream[s.ID]) > 1) {
		return 0, false
	}
	return max(c.touched, c.messages.LastTimestamp()), true
}

// expire deletes a channel that has been idle since a time, with the stream that it owns.
func (r *Registry) expire(c *Channel, since int64) {
	switch last, idle := r.IdleSince(c); {
	case !idle || last > since:
	case c.OwnsStream():
		r.streams.Delete(c.Stream)
	default:
		r.unbind(c)
	}
}
