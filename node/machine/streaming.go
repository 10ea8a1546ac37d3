package machine

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/ram"
	"holdfast/node/machine/internal/streaming"
	"holdfast/protocol"
)

// Streaming returns the account's clients, channels and subscriptions of NATS Streaming.
func (a *Account) Streaming() *StanRegistry { return a.machine.streamingOf([]byte(a.name)) }

func (m *Machine) streamingOf(account []byte) *streaming.Registry {
	if m.streaming[string(account)] == nil {
		a := m.Account(string(account))
		ram.SetIn((*map[string]*streaming.Registry)(&m.streaming), a.name, streaming.NewRegistry(a.name, channelStreams{a}, m.checkpoints, &m.memory.ofStreaming))
	}
	return m.streaming[string(account)]
}

// applyStreaming applies a command of NATS Streaming. It returns false for any other opcode.
func (m *Machine) applyStreaming(body *protocol.Reader, op command.Opcode, result *Result) bool {
	if account, out := body.Bytes(body.Uvarint()), m.out; op.IsStreaming() && !body.Failed() {
		m.settleChannels()
		before := len(out.StanDeliveries.List)
		o := m.streamingOf(account).Apply(streaming.Clock{Now: m.now, Slot: m.slot}, op, body, &out.StanDeliveries)
		*result = Result{Refusal: o.Refusal, Err: o.Err, Stream: m.byID[o.Stream], Seq: o.Serial, Last: uint64(o.Due)}
		out.Tally.Acks[AckDone] += o.Acks
		for _, d := range out.StanDeliveries.List[before:] {
			out.Tally.countDelivery(uint64(d.Redeliveries) + 1)
		}
	}
	return op.IsStreaming()
}

// channelStreams implements streaming.Streams.
type channelStreams struct{ a *Account }

func (c channelStreams) describe(s *Stream) streaming.Stream {
	if s == nil || s.account != c.a {
		return streaming.Stream{}
	}
	return streaming.Stream{ID: s.incarnation, Config: s.config, Messages: &s.messages, HasConsumers: len(s.consumers.all) > 0, Migrating: s.migration.Open}
}

func (c channelStreams) ByID(id Incarnation) streaming.Stream {
	return c.describe(c.a.machine.byID[id])
}
func (c channelStreams) BySubject(s string) streaming.Stream { return c.describe(c.a.Match([]byte(s))) }
func (c channelStreams) Delete(id Incarnation)               { c.a.machine.deleteStream(c.a.machine.byID[id]) }

func (c channelStreams) ByName(name string) (streaming.Stream, bool) {
	return c.describe(c.a.streams[name]), c.a.taken(name)
}

func (c channelStreams) Create(config *server.StreamConfig) (streaming.Stream, *server.ApiError) {
	var result Result
	err := c.a.createStream(command.EncodeJSON(config), &result)
	return c.describe(result.Stream), err
}

func (c channelStreams) Update(config *server.StreamConfig) *server.ApiError {
	return c.a.updateStream(command.EncodeJSON(config), &Result{})
}
