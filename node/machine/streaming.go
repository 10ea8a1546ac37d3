package machine

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/stanmap"
	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/msgstore"
	"holdfast/node/machine/internal/ram"
	"holdfast/node/machine/internal/streaming"
	"holdfast/node/machine/internal/validate"
	"holdfast/protocol"
)

// This file connects the state of NATS Streaming (package streaming) to the streams that hold the
// messages of its channels.

// maxDeliveredBytes is the size of an entry's deliveries from which its further deliver commands wait
// for the next entry. Each command delivers at least one message, which may be large.
const maxDeliveredBytes = 16 << 20

// streamingAccount is the state of NATS Streaming in one account.
type streamingAccount struct {
	account  *Account
	registry *streaming.Registry
	memory   memoryShare
}

// streamingAccounts has the accounts that use NATS Streaming, by name. An empty one is the same
// state as none.
type streamingAccounts map[string]*streamingAccount

// Streaming returns the account's clients, channels and subscriptions of NATS Streaming.
func (a *Account) Streaming() *StanRegistry { return a.machine.streamingOf([]byte(a.name)).registry }

func (m *Machine) streamingOf(account []byte) *streamingAccount {
	s := m.streaming[string(account)]
	if s == nil {
		name := string(account)
		s = &streamingAccount{account: m.Account(name), registry: streaming.NewRegistry(name, m.checkpoints)}
		ram.SetIn((*map[string]*streamingAccount)(&m.streaming), name, s)
	}
	return s
}

// applyStreaming applies a command of NATS Streaming. It returns false for any other opcode.
func (m *Machine) applyStreaming(body *protocol.Reader, op command.Opcode, result *Result) bool {
	if !op.IsStreaming() {
		return false
	}
	if account := body.Bytes(body.Uvarint()); !body.Failed() {
		s := m.streamingOf(account)
		s.apply(streaming.Clock{Now: m.now, Slot: m.slot}, body, op, result)
		s.measure()
	}
	return true
}

func (s *streamingAccount) measure() { s.account.machine.memory.set(&s.memory, s.registry.Memory()) }

func (s *streamingAccount) apply(clock streaming.Clock, body *protocol.Reader, op command.Opcode, result *Result) {
	r := s.registry
	switch op {
	case command.OpStanConnect:
		if request := command.ReadStanConnect(body); !body.Failed() {
			result.Seq, result.Refusal = r.Connect(clock, &request)
		}
	case command.OpStanClose:
		if id, serial := command.ReadText(body), body.Uvarint(); !body.Failed() {
			result.Refusal = r.Close(clock, id, serial)
		}
	case command.OpStanPing:
		if r.Connection(body.Bytes(body.Uvarint())) == nil {
			result.Refusal = streaming.UnknownClient
		}
	case command.OpStanPresence:
		if id, serial, absent := command.ReadText(body), body.Uvarint(), body.Byte() != 0; !body.Failed() {
			result.Refusal = r.SetPresence(clock, id, serial, absent)
		}
	case command.OpStanOpen:
		if request, config := command.ReadStanChannel(body), rest(body); !body.Failed() {
			s.open(clock, &request, config, result)
		}
	case command.OpStanLimit:
		if c, limits := s.namedChannel(body, result), command.ReadStanLimits(body); c != nil && !body.Failed() {
			s.limit(c, limits, result)
		}
	case command.OpStanExpire:
		if c, idle := s.namedChannel(body, result), command.ReadCount(body); c != nil && !body.Failed() {
			s.expire(c, clock.Now-idle)
		}
	case command.OpStanSubscribe:
		if request := command.ReadStanSubscribe(body); !body.Failed() {
			result.Seq, result.Refusal = r.Subscribe(clock, &request)
		}
	case command.OpStanLeave:
		if request := command.ReadStanLeave(body); !body.Failed() {
			result.Refusal = r.Leave(clock, &request)
		}
	case command.OpStanAcks:
		s.acks(body)
	case command.OpStanDeliver:
		if c, budget := s.namedChannel(body, result), command.ReadStanBudget(body); c != nil && !body.Failed() {
			s.deliver(clock, c, budget, result)
		}
	case command.OpStanResend:
		if since := body.Uvarint(); !body.Failed() {
			r.Resend(clock, int64(min(since, MaxStamp)))
		}
	case command.OpStanImport:
		if request := command.ReadStanImport(body); !body.Failed() {
			result.Refusal = r.Import(clock, &request)
		}
	}
}

func (s *streamingAccount) namedChannel(body *protocol.Reader, result *Result) *streaming.Channel {
	c := s.registry.Channel(body.Bytes(body.Uvarint()))
	if c == nil {
		result.Refusal = streaming.UnknownChannel
	}
	return c
}

// open binds a channel to the stream that listens on its subject, or else to a stream of its own.
func (s *streamingAccount) open(clock streaming.Clock, request *command.StanChannel, config []byte, result *Result) {
	if c := s.registry.Channel([]byte(request.Name)); c != nil && c.Stream != 0 {
		return
	}
	if result.Refusal = s.registry.Admit(request); result.Refusal != 0 {
		return
	}
	if result.Stream = s.account.Match([]byte(request.Subject)); result.Stream == nil {
		if s.ownStream(request.Name, config, result); result.Err != nil {
			return
		}
	}
	stream, filter := result.Stream, ""
	if stream.config.Metadata[stanmap.ChannelKey] != request.Name {
		filter = request.Subject
	}
	if stream.config.Retention != server.LimitsPolicy || filter != "" && stream.config.SubjectTransform != nil {
		result.Refusal = streaming.UnfitStream
		return
	}
	s.registry.Bind(clock, request, streaming.NewBinding(stream.incarnation, filter, &stream.messages))
}

// ownStream creates the stream of a channel under the first free name. It may find the channel's
// stream on the way, if that stream has other subjects or none.
func (s *streamingAccount) ownStream(channel string, encoded []byte, result *Result) {
	config, err := validate.DecodeStream(encoded)
	if err != nil {
		result.Err = err
		return
	}
	for name, n := config.Name, 2; s.account.taken(config.Name); n++ {
		if old := s.account.streams[config.Name]; old != nil && old.config.Metadata[stanmap.ChannelKey] == channel {
			result.Stream = old
			return
		}
		config.Name = name + "_" + strconv.Itoa(n)
	}
	s.account.createStream(command.EncodeJSON(config), result)
}

func (s *streamingAccount) limit(c *streaming.Channel, limits StanLimits, result *Result) {
	stream := s.account.machine.byID[c.Stream]
	if c.OwnsStream() && stream.migration.Open { // an update would end the migration; the next leader tries again
		return
	}
	if s.registry.SetLimits(c, limits); !c.OwnsStream() {
		return
	}
	config := *stream.config
	config.MaxMsgs, config.MaxBytes, config.MaxAge = cmp.Or(limits.MaxMsgs, -1), cmp.Or(limits.MaxBytes, -1), limits.MaxAge
	if config.MaxAge > 0 {
		config.Duplicates = min(config.Duplicates, config.MaxAge)
	}
	s.account.updateStream(command.EncodeJSON(&config), result)
}

// ChannelIdleSince returns the time since which a channel has been unused, or false if it is in use.
// A stream that the channel owns keeps it in use while JetStream or another channel uses that stream.
func (a *Account) ChannelIdleSince(c *StanChannel) (timestamp int64, idle bool) {
	if s := a.machine.byID[c.Stream]; c.OwnsStream() &&
		(len(s.consumers.all) > 0 || s.migration.Open || len(a.Streaming().ChannelsOf(c.Stream)) > 1) {
		return 0, false
	}
	return c.IdleSince()
}

// expire deletes a channel that has been idle since a time.
func (s *streamingAccount) expire(c *streaming.Channel, since int64) {
	switch last, idle := s.account.ChannelIdleSince(c); {
	case !idle || last > since:
	case c.OwnsStream():
		s.account.machine.deleteStream(s.account.machine.byID[c.Stream])
	default:
		s.registry.Remove(c)
	}
}

func (s *streamingAccount) acks(body *protocol.Reader) {
	var ack StanAck
	var from *streaming.Subscription
	for len(body.Rest) > 0 {
		if ack = command.ReadStanAck(body, ack); body.Failed() {
			return
		}
		if from == nil || from.Serial != ack.Serial {
			from = s.registry.Subscription(ack.Serial)
		}
		if from != nil && s.registry.Ack(from, ack.Seq) {
			s.account.machine.out.Tally.Acks[AckDone]++
		}
	}
}

func (s *streamingAccount) deliver(clock streaming.Clock, c *streaming.Channel, budget StanBudget, result *Result) {
	out := s.account.machine.out
	if out.stanBytes > maxDeliveredBytes {
		result.Last = uint64(clock.Now)
		return
	}
	before, due := len(out.StanDeliveries), int64(0)
	out.StanDeliveries, due = s.registry.Deliver(clock, c, budget, out.StanDeliveries)
	result.Last = uint64(due)
	for i := before; i < len(out.StanDeliveries); i++ {
		out.stanBytes += int(out.StanDeliveries[i].Size)
		out.Tally.countDelivery(uint64(out.StanDeliveries[i].Redeliveries) + 1)
	}
}

// keepsNewest reports whether the stream keeps its last message even if that alone exceeds MaxBytes,
// as a channel does.
func (s *Stream) keepsNewest() bool { return s.config.Metadata[stanmap.ChannelKey] != "" }

// streamDeleted separates the channels of a stream from it.
func (all streamingAccounts) streamDeleted(stream *Stream) {
	if s := all[stream.account.name]; s != nil {
		s.registry.Unbind(stream.incarnation)
		s.measure()
	}
}

func (all streamingAccounts) checkpoint() {
	for _, s := range all {
		s.registry.Checkpoint()
	}
}

func (all streamingAccounts) digest(d *digester) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		all[name].registry.Encoded(func(serial uint64, value []byte) {
			d.text(name)
			d.numbers(serial)
			d.text(string(value))
		})
	}
}

func (all streamingAccounts) summary() (sum uint64) {
	for _, s := range all {
		sum += s.registry.Summary(mix)
	}
	return sum
}

// cutStreaming separates the pairs of NATS Streaming from the other sorted pairs of a checkpoint.
func cutStreaming(all []protocol.Pair) (others, own []protocol.Pair) {
	from, to := checkpoint.FindKind(all, streaming.FirstKey), checkpoint.FindKind(all, streaming.EndKey)
	own = slices.Clone(all[from:to])
	return slices.Delete(all, from, to), own
}

// restoreStreaming restores the result of cutStreaming, after the streams.
func (m *Machine) restoreStreaming(pairs []protocol.Pair) error {
	for len(pairs) > 0 {
		p, parts := checkpoint.JoinParts(pairs)
		pairs = pairs[1+parts:]
		r := protocol.Reader{Rest: p.Value}
		if len(p.Key) != 9 {
			r.Fail()
		}
		s := m.streamingOf(r.Bytes(r.Uvarint()))
		s.registry.Restore(p.Key, parts, &r, func(inc Incarnation) *msgstore.Store {
			if stream := m.byID[inc]; stream != nil && stream.account == s.account {
				return &stream.messages
			}
			return nil
		})
		if err := r.Done("state of NATS Streaming"); err != nil {
			return fmt.Errorf("restore key %x: %w", p.Key, err)
		}
	}
	for _, s := range m.streaming {
		s.registry.FinishRestore()
		s.measure()
	}
	return nil
}
