package command

import (
	"encoding/binary"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/nanos"
	"holdfast/protocol"
)

// The opcodes of NATS Streaming, each with the fields of its body. Every body begins with the
// account. A publish to a channel is an ordinary publish to the channel's stream.
const (
	OpStanConnect   Opcode = 96  // StanConnect
	OpStanClose     Opcode = 97  // client ID, serial
	OpStanPing      Opcode = 98  // connection ID
	OpStanPresence  Opcode = 99  // client ID, serial, flag
	OpStanOpen      Opcode = 100 // StanChannel, StreamConfig
	OpStanLimit     Opcode = 101 // channel, StanLimits
	OpStanExpire    Opcode = 102 // channel, idle time
	OpStanSubscribe Opcode = 103 // StanSubscribe
	OpStanLeave     Opcode = 104 // StanLeave
	OpStanAcks      Opcode = 105 // pairs of a subscription's serial and a sequence
	OpStanDeliver   Opcode = 106 // channel, StanBudget
	OpStanResend    Opcode = 107 // timestamp
	OpStanImport    Opcode = 108 // StanImport
)

// IsStreaming reports whether the opcode is one of NATS Streaming.
func (op Opcode) IsStreaming() bool { return OpStanConnect <= op && op <= OpStanImport }

// StanConnect registers a client.
type StanConnect struct {
	ClientID, ConnID, HeartbeatInbox string
	// Replaces is the serial of the client that has the ID and is to be closed, or 0.
	Replaces uint64
}

// StanLimits are the limits of a channel's messages. Zero is no limit.
type StanLimits struct {
	MaxMsgs, MaxBytes int64
	MaxAge            time.Duration
}

// StanChannel opens a channel on the stream that listens on Subject.
type StanChannel struct {
	Name, Subject string
	MaxChannels   int // 0 for no limit
	Limits        StanLimits
}

// StanStart says where a new subscription begins.
type StanStart uint8

// The start positions, with the numbers that the protocol has for them.
const (
	StartNew      StanStart = 0
	StartLast     StanStart = 1
	StartTimeAgo  StanStart = 2
	StartSequence StanStart = 3
	StartFirst    StanStart = 4
)

// StanSubscribe adds a subscription to an open channel.
type StanSubscribe struct {
	ClientID, Channel, Durable, Queue, Inbox string

	MaxInFlight int
	AckWait     time.Duration
	Start       StanStart
	Sequence    uint64        // for StartSequence
	Ago         time.Duration // for StartTimeAgo

	MaxSubs        int  // 0 for no limit
	ReplaceDurable bool // an open durable of that name is closed first
}

// StanLeave ends a subscription, which it names by its serial or else by its inbox.
type StanLeave struct {
	ClientID, Channel, Inbox string
	Serial                   uint64
	KeepDurable              bool // it is a close and not an unsubscribe
}

// StanAck acknowledges one message.
type StanAck struct{ Serial, Seq uint64 }

// StanBudget bounds the deliveries of one command. The last message may exceed Bytes.
type StanBudget struct {
	Messages, Bytes int
	Window          int // caps the window of every subscription, unless it is 0
}

// StanImport creates or replaces a closed durable.
type StanImport struct {
	Channel, ClientID, Durable, Queue string

	MaxInFlight int
	AckWait     time.Duration
	LastSent    uint64
	Pending     []uint64 // ascending
	Append      bool     // only add Pending to the durable
	Delete      bool     // remove the durable, if it exists
}

// fields encodes the body of a command.
type fields []byte

func (b *Batch) fields() fields { return protocol.AppendText(b.body[:0], b.account) }

func (b *Batch) addFields(op Opcode, body fields) int {
	b.body = body
	return b.add(op, body)
}

func (f fields) texts(all ...string) fields {
	for _, text := range all {
		f = protocol.AppendText(f, text)
	}
	return f
}

func (f fields) number(n uint64) fields { return binary.AppendUvarint(f, n) }

// count encodes a number that is not negative and at most nanos.MaxSpan.
func (f fields) count(n int64) fields { return f.number(uint64(min(max(n, 0), nanos.MaxSpan))) }

func (f fields) flag(set bool) fields { return AppendFlag(f, set) }

func (f fields) limits(l StanLimits) fields {
	return f.count(l.MaxMsgs).count(l.MaxBytes).count(int64(l.MaxAge))
}

// AppendFlag encodes a flag as one byte.
func AppendFlag(dst []byte, set bool) []byte {
	if set {
		return append(dst, 1)
	}
	return append(dst, 0)
}

// ReadText decodes a text of any length.
func ReadText(r *protocol.Reader) string { return string(r.Bytes(r.Uvarint())) }

// ReadCount decodes a number of at most nanos.MaxSpan.
func ReadCount(r *protocol.Reader) int64 { return int64(min(r.Uvarint(), nanos.MaxSpan)) }

// StanConnect registers a client. Result.Seq is its serial.
func (b *Batch) StanConnect(c *StanConnect) int {
	return b.addFields(OpStanConnect, b.fields().texts(c.ClientID, c.ConnID, c.HeartbeatInbox).number(c.Replaces))
}

// ReadStanConnect decodes the rest of an OpStanConnect.
func ReadStanConnect(r *protocol.Reader) StanConnect {
	return StanConnect{ClientID: ReadText(r), ConnID: ReadText(r), HeartbeatInbox: ReadText(r), Replaces: r.Uvarint()}
}

// StanClose removes a client and closes its subscriptions. Unless serial is 0, the client must have it.
func (b *Batch) StanClose(clientID string, serial uint64) int {
	return b.addFields(OpStanClose, b.fields().texts(clientID).number(serial))
}

// StanPing changes nothing. It is refused if no client has the connection ID.
func (b *Batch) StanPing(connID string) int { return b.addFields(OpStanPing, b.fields().texts(connID)) }

// StanPresence records that a client is absent, or that it is back. The pending messages of a client
// that is back are due at once.
func (b *Batch) StanPresence(clientID string, serial uint64, absent bool) int {
	return b.addFields(OpStanPresence, b.fields().texts(clientID).number(serial).flag(absent))
}

// StanOpen opens a channel. If no stream listens on its subject, it creates a stream with the
// configuration, under the first free name of NAME, NAME_2, NAME_3 and so on.
func (b *Batch) StanOpen(c *StanChannel, config *server.StreamConfig) int {
	body := b.fields().texts(c.Name, c.Subject).count(int64(c.MaxChannels)).limits(c.Limits)
	return b.addFields(OpStanOpen, append(body, EncodeJSON(config)...))
}

// ReadStanChannel decodes the StanChannel of an OpStanOpen.
func ReadStanChannel(r *protocol.Reader) StanChannel {
	return StanChannel{Name: ReadText(r), Subject: ReadText(r), MaxChannels: int(ReadCount(r)), Limits: ReadStanLimits(r)}
}

// AppendStanLimits encodes limits.
func AppendStanLimits(dst []byte, limits StanLimits) []byte { return fields(dst).limits(limits) }

// ReadStanLimits decodes limits.
func ReadStanLimits(r *protocol.Reader) StanLimits {
	return StanLimits{MaxMsgs: ReadCount(r), MaxBytes: ReadCount(r), MaxAge: time.Duration(ReadCount(r))}
}

// StanLimit records a channel's limits, and applies them to its stream if the channel owns the stream.
func (b *Batch) StanLimit(channel string, limits StanLimits) int {
	return b.addFields(OpStanLimit, b.fields().texts(channel).limits(limits))
}

// StanExpire deletes a channel, with the stream that it owns, if it has been idle for so long.
func (b *Batch) StanExpire(channel string, idle time.Duration) int {
	return b.addFields(OpStanExpire, b.fields().texts(channel).count(int64(idle)))
}

// StanSubscribe adds a subscription. Result.Seq is its serial.
func (b *Batch) StanSubscribe(s *StanSubscribe) int {
	body := b.fields().texts(s.ClientID, s.Channel, s.Durable, s.Queue, s.Inbox).count(int64(s.MaxInFlight)).count(int64(s.AckWait))
	body = append(body, byte(s.Start)).number(s.Sequence).count(int64(s.Ago))
	return b.addFields(OpStanSubscribe, body.count(int64(s.MaxSubs)).flag(s.ReplaceDurable))
}

// ReadStanSubscribe decodes the rest of an OpStanSubscribe.
func ReadStanSubscribe(r *protocol.Reader) StanSubscribe {
	s := StanSubscribe{
		ClientID: ReadText(r), Channel: ReadText(r), Durable: ReadText(r), Queue: ReadText(r), Inbox: ReadText(r),
		MaxInFlight: int(ReadCount(r)), AckWait: time.Duration(ReadCount(r)),
		Start: StanStart(r.Byte()), Sequence: r.Uvarint(), Ago: time.Duration(ReadCount(r)),
		MaxSubs: int(ReadCount(r)), ReplaceDurable: r.Byte() != 0,
	}
	if s.MaxInFlight == 0 || s.AckWait == 0 || s.Start > StartFirst {
		r.Fail()
	}
	return s
}

// StanLeave ends a subscription.
func (b *Batch) StanLeave(l *StanLeave) int {
	return b.addFields(OpStanLeave, b.fields().texts(l.ClientID, l.Channel, l.Inbox).number(l.Serial).flag(l.KeepDurable))
}

// ReadStanLeave decodes the rest of an OpStanLeave.
func ReadStanLeave(r *protocol.Reader) StanLeave {
	return StanLeave{ClientID: ReadText(r), Channel: ReadText(r), Inbox: ReadText(r), Serial: r.Uvarint(), KeepDurable: r.Byte() != 0}
}

// StanAcks applies acks, which share one slot. Each serial is encoded by its difference to the
// previous serial, because most acks follow another ack of the same subscription.
func (b *Batch) StanAcks(acks []StanAck) int {
	body, previous := b.fields(), uint64(0)
	for _, ack := range acks {
		body, previous = body.number(ack.Serial^previous).number(ack.Seq), ack.Serial
	}
	return b.addFields(OpStanAcks, body)
}

// ReadStanAck decodes the ack that follows previous, which is zero for the first ack.
func ReadStanAck(r *protocol.Reader, previous StanAck) StanAck {
	return StanAck{Serial: r.Uvarint() ^ previous.Serial, Seq: r.Uvarint()}
}

// StanDeliver hands out the messages of a channel that are due again, and then new ones as far as
// the windows allow. They are in Results.StanDeliveries. Result.Last is the timestamp from which
// another such command has work without any further change, or 0.
func (b *Batch) StanDeliver(channel string, budget StanBudget) int {
	body := b.fields().texts(channel).count(int64(budget.Messages)).count(int64(budget.Bytes))
	return b.addFields(OpStanDeliver, body.count(int64(budget.Window)))
}

// ReadStanBudget decodes the budget of an OpStanDeliver.
func ReadStanBudget(r *protocol.Reader) StanBudget {
	return StanBudget{Messages: int(min(ReadCount(r), MaxSlots)), Bytes: int(ReadCount(r)), Window: int(ReadCount(r))}
}

// StanResend makes the pending messages that were delivered at or after a timestamp due at once.
func (b *Batch) StanResend(since int64) int {
	return b.addFields(OpStanResend, b.fields().number(uint64(max(since, 0))))
}

// StanImport creates or replaces a closed durable of an open channel.
func (b *Batch) StanImport(d *StanImport) int {
	body := b.fields().texts(d.Channel, d.ClientID, d.Durable, d.Queue).count(int64(d.MaxInFlight)).count(int64(d.AckWait))
	body = body.number(d.LastSent).flag(d.Append).flag(d.Delete)
	for _, seq := range d.Pending {
		body = body.number(seq)
	}
	return b.addFields(OpStanImport, body)
}

// ReadStanImport decodes the rest of an OpStanImport.
func ReadStanImport(r *protocol.Reader) StanImport {
	d := StanImport{
		Channel: ReadText(r), ClientID: ReadText(r), Durable: ReadText(r), Queue: ReadText(r),
		MaxInFlight: int(ReadCount(r)), AckWait: time.Duration(ReadCount(r)), LastSent: r.Uvarint(),
		Append: r.Byte() != 0, Delete: r.Byte() != 0,
	}
	for len(r.Rest) > 0 && !r.Failed() {
		d.Pending = append(d.Pending, r.Uvarint())
	}
	if d.Durable == "" {
		r.Fail()
	}
	return d
}
