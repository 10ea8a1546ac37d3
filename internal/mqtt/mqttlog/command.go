// Package mqttlog has the words that the MQTT broker and the state machine share: the commands with their encoding, their
// outcomes, and the causes of losses. All of it is part of the log's format.
package mqttlog

import (
	"encoding/binary"
	"math"
	"slices"

	"holdfast/protocol"
)

// Kind says what an MQTT command does.
type Kind byte

// The kinds of MQTT commands, each with the fields that it uses besides From, Request and Flags.
const (
	Open        Kind = iota + 1 // Limits; creates the streams that are missing
	Connect                     // ClientID, User, Expiry, Window, SharedWindow, Will
	Detach                      // Expiry, Sent; the connection has ended
	EndHost                     // all connections of From.Host have ended
	EndSession                  // ClientID
	Subscribe                   // Subscription
	Unsubscribe                 // Subscription, of which only the filter counts
	Publish                     // QoS, PacketID, and ClientID for a will; the copies of its Flags fill the next slots
	Release                     // PacketID; a PUBREL
	Acks                        // Acks, of any connections of From.Host
	Report                      // Counts
	Sync                        // only a request to the leader, and never in the log
)

// Accepted has a ClientID. It tells the leader that the host has passed on the packets that came before the CONNACK of From.
// It needs feature.DeviceRules, and is never in the log.
const Accepted Kind = 32

// Flags are the options of a command.
type Flags uint32

// The flags, each with the kinds that have it.
const (
	// The copies of a publish, in the order of their slots. It has at least one.
	StreamCopy   Flags = 1 << iota // for the stream that listens to the subject
	RetainedCopy                   // its subject is the result of RetainedSubject
	QueueCopy                      // without it, no session gets the message

	Live        // publish: the members give the message to the connections that the machine has not queued it for
	FromSession // publish: From must hold a session
	WithWill    // publish: it is the will of From; detach: the will stays
	Stops       // publish: after a refusal, the later publishes of From are refused too
	Retain      // publish: the flag RETAIN
	Clean       // connect: the flag Clean Start
	Late        // connect: the connection is already open, and must replace no session
	Expired     // end of a session: only if it has expired
	Replay      // subscribe: queue the retained messages
	Deleted     // only in the event that detaches a connection: an administrator has ended its session
	Awaited     // acks: somebody waits for their commit
	Resent      // publish: the flag DUP, with QoS 2
)

// SplitsByIdentifier is a flag of a connect, and needs feature.CopyPerIdentifier. The session gets Copies instead of merged Terms.
const SplitsByIdentifier Flags = 1 << 15

// The flags of a publish from level 9 on.
const (
	// Fed is for the message that a source or mirror has stored in the previous slot. Without copies, the queues refer to that one.
	// With EndsHistory, ClientID is the name of the source, none of whose later messages is history.
	Fed Flags = 1 << (iota + 24)
	EndsHistory
	// IfRetained stores nothing unless Sent is the sequence of the topic's retained message, or 0 while there is none.
	IfRetained
	// Unstored is for a message that a stream has refused without telling its publisher. The connected sessions that would
	// have got it from their queues get it with QoS 0.
	Unstored
	// BridgeState is for the message in which a bridge reports its own state. It needs feature.ReconciledBridges.
	BridgeState
	// Crossed makes the bridge with ClientID remember Sent as the ValueDigest of its incoming message. It needs the same feature.
	Crossed
	// Held is for a Fed message that no client gets, and that counts as BeforeRestore. No leader holds a retained message.
	// The flag needs feature.RestoredMirrors.
	Held
)

// Connection identifies a network connection for all time.
type Connection struct {
	Host   uint64 // random for each broker, which lasts as long as its member runs one store
	Number uint64
}

// NeverExpires is the Expiry of a session without an end.
const NeverExpires = math.MaxUint32

// Limits bound the queues of an account's sessions.
type Limits struct {
	Messages, Bytes               uint64 // of all queues; a message counts for each queue, and its bytes count once
	SessionMessages, SessionBytes uint64 // of one queue

	// These are 0 below feature.SharedQueues. From there on, Memory bounds the queues instead of Messages, which is left for the
	// retained messages. SessionBytes then bounds only their bytes. It equals Bytes, unless a RAM disk has lowered that.
	Memory         uint64 // bytes of RAM for all queues
	GrantedBytes   uint64 // what Bytes is while the store is large enough
	AbsenceSeconds uint32 // after which any session expires; 0 for never
}

// BytesOfOneQueue returns the most bytes that one queue can have.
func (l Limits) BytesOfOneQueue() uint64 { return min(l.Bytes, l.SessionBytes) }

// Least returns the lower of each limit that a setting can lower.
func (l Limits) Least(other Limits) Limits {
	l.SessionMessages = min(l.SessionMessages, other.SessionMessages)
	l.GrantedBytes = min(l.GrantedBytes, other.Bytes)
	l.Bytes = min(l.Bytes, other.Bytes)
	l.SessionBytes = min(l.SessionBytes, other.Bytes)
	return l
}

// Will is a will in NATS form.
type Will struct {
	Subject         string
	Header, Payload []byte
	QoS             byte
	Retain          bool
	Delay           uint32 // seconds
}

// Subscription is a filter with its options.
type Subscription struct {
	Pattern, Group    string // see natsmap.Filter
	ID                uint32 // the subscription identifier, or 0
	QoS               byte
	NoLocal           bool
	RetainAsPublished bool
}

// AckKind says what has become of a delivery.
type AckKind byte

// The kinds of acks.
const (
	AckDone     AckKind = iota // the client has it, or must not get it
	AckReceived                // a PUBREC
	AckMissing                 // it was not sent, because its message is gone
	AckTooLarge                // it was not sent, because the client takes no packet of that size
	// The user may not read the message. Another member of its shared subscription gets it. Without one, AckDeclined drops
	// the message, and AckParked keeps it for the session's next connection.
	AckDeclined
	AckParked
)

// Ack is the response to one delivery.
type Ack struct {
	Connection, Delivery uint64 // their numbers
	Kind                 AckKind
}

// Reported is a number of messages that a client has lost, or that were refused, outside the machine.
type Reported struct {
	ClientID, User string
	Cause          Cause
	Detail         string // of the last message
	Messages       uint64
}

// Command is a command of the MQTT broker. A member sends its requests to the leader in the same form.
type Command struct {
	Kind    Kind
	Flags   Flags
	From    Connection
	Request uint64 // numbers the requests of From; 0 if nothing waits for the command

	ClientID, User string
	QoS            byte
	PacketID       uint16
	Expiry         uint32 // seconds
	// Window bounds the deliveries with a packet ID. A session takes from its shared subscriptions only below SharedWindow.
	Window, SharedWindow uint16
	Sent                 uint64 // the number of the last delivery that the connection has sent
	Will                 *Will
	Subscription         Subscription
	Rights               Rights // of Subscribe and Restrict
	Limits               Limits
	Acks                 []Ack
	Counts               []Reported
	Step                 *Step // of Convert
	Bridge               *BridgeStep
	Reply                string
	Recovery             Recovery
}

// Has reports whether the command has any of the flags.
func (c *Command) Has(flags Flags) bool { return c.Flags&flags != 0 }

// StopsIfRefused reports whether the client repeats a refused publish, and all behind it. None repeats a message with QoS 0.
func (c *Command) StopsIfRefused() bool { return c.Has(Stops) && c.Request != 0 && c.QoS > 0 }

// Append encodes the command.
func (c *Command) Append(dst []byte) []byte {
	f := fields(append(dst, byte(c.Kind))).number(uint64(c.Flags))
	f = fields(c.From.Append(f)).number(c.Request)
	switch c.Kind {
	case Open:
		f = c.Limits.AppendShared(c.Limits.Append(f))
	case Restrict:
		f = c.Subscription.Append(f.texts(c.ClientID, c.User, string(c.Rights)))
	case Connect:
		f = f.texts(c.ClientID, c.User).number(uint64(c.Expiry)).number(uint64(c.Window)).number(uint64(c.SharedWindow))
		f = c.Will.Append(f)
	case Detach:
		f = f.number(uint64(c.Expiry)).number(c.Sent)
	case EndSession, Accepted, ForgetWill:
		f = f.texts(c.ClientID)
	case Subscribe, Unsubscribe:
		f = append(c.Subscription.Append(f), c.Rights...)
	case Publish, Release:
		f = f.number(uint64(c.QoS)).number(uint64(c.PacketID)).texts(c.ClientID)
		if c.Has(IfRetained | Crossed) {
			f = f.number(c.Sent)
		}
	case Acks:
		for _, a := range c.Acks {
			f = f.number(a.Connection).number(a.Delivery).number(uint64(a.Kind))
		}
	case Bridge:
		f = c.Bridge.append(f.texts(c.ClientID))
	case Convert:
		f = c.appendStep(f)
	case ReplyTo:
		f = f.texts(c.Reply)
	case Recovered:
		f = c.Subscription.Append(f.number(uint64(c.Recovery.Cause)).number(c.Recovery.Messages).number(c.Recovery.Index))
	case Report:
		for _, n := range c.Counts {
			f = f.texts(n.ClientID, n.User, n.Detail).number(uint64(n.Cause)).number(n.Messages)
		}
	}
	return f
}

// Read decodes the rest of r. It reuses the lists of the command, and keeps no bytes of r.
func (c *Command) Read(r *protocol.Reader) {
	*c = Command{Acks: c.Acks[:0], Counts: c.Counts[:0]}
	c.Kind = Kind(r.Byte())
	c.Flags = Flags(ReadAtMost(r, math.MaxUint32))
	c.From.Read(r)
	c.Request = r.Uvarint()
	switch c.Kind {
	case Open:
		c.Limits.Read(r)
		c.Limits.ReadShared(r)
	case Restrict:
		c.ClientID, c.User = ReadText(r), ReadText(r)
		c.Rights = Rights(ReadText(r))
		c.Subscription.Read(r)
	case Connect:
		c.ClientID, c.User = ReadText(r), ReadText(r)
		c.Expiry = uint32(ReadAtMost(r, math.MaxUint32))
		c.Window = uint16(ReadAtMost(r, math.MaxUint16))
		c.SharedWindow = uint16(ReadAtMost(r, math.MaxUint16))
		c.Will = ReadWill(r)
	case Detach:
		c.Expiry = uint32(ReadAtMost(r, math.MaxUint32))
		c.Sent = r.Uvarint()
	case EndSession, Accepted, ForgetWill:
		c.ClientID = ReadText(r)
	case Subscribe, Unsubscribe:
		c.Subscription.Read(r)
		c.Rights = Rights(r.Bytes(uint64(len(r.Rest))))
	case Publish, Release:
		c.QoS = ReadQoS(r)
		c.PacketID = uint16(ReadAtMost(r, math.MaxUint16))
		c.ClientID = ReadText(r)
		if c.Has(IfRetained | Crossed) {
			c.Sent = r.Uvarint()
		}
	case Acks:
		for len(r.Rest) > 0 {
			c.Acks = append(c.Acks, Ack{Connection: r.Uvarint(), Delivery: r.Uvarint(), Kind: AckKind(ReadAtMost(r, uint64(AckParked)))})
		}
	case Bridge:
		c.ClientID = ReadText(r)
		c.Bridge = readBridgeStep(r)
	case Convert:
		c.readStep(r)
	case ReplyTo:
		c.Reply = ReadText(r)
	case Recovered:
		c.Recovery = Recovery{Cause: ReadCause(r), Messages: r.Uvarint(), Index: r.Uvarint()}
		c.Subscription.Read(r)
	case Report:
		for len(r.Rest) > 0 {
			n := Reported{ClientID: ReadText(r), User: ReadText(r), Detail: ReadText(r)}
			n.Cause = ReadCause(r)
			n.Messages = r.Uvarint()
			c.Counts = append(c.Counts, n)
		}
	case EndHost, Sync:
	default:
		r.Fail()
	}
	if len(r.Rest) > 0 {
		r.Fail()
	}
}

// Append encodes the connection.
func (c Connection) Append(dst []byte) []byte {
	return binary.AppendUvarint(binary.LittleEndian.AppendUint64(dst, c.Host), c.Number)
}

// Read decodes the result of Append.
func (c *Connection) Read(r *protocol.Reader) {
	*c = Connection{Host: r.Uint64(), Number: r.Uvarint()}
}

// Append encodes the limits.
func (l *Limits) Append(dst []byte) []byte {
	return fields(dst).number(l.Messages).number(l.Bytes).number(l.SessionMessages).number(l.SessionBytes)
}

// Read decodes the result of Append.
func (l *Limits) Read(r *protocol.Reader) {
	*l = Limits{Messages: r.Uvarint(), Bytes: r.Uvarint(), SessionMessages: r.Uvarint(), SessionBytes: r.Uvarint()}
}

// Append encodes a will, which may be nil.
func (w *Will) Append(dst []byte) []byte {
	f := fields(dst).flag(w != nil)
	if w == nil {
		return f
	}
	return f.texts(w.Subject, string(w.Header), string(w.Payload)).number(uint64(w.QoS)).flag(w.Retain).number(uint64(w.Delay))
}

// ReadWill decodes the result of Will.Append.
func ReadWill(r *protocol.Reader) *Will {
	if r.Byte() == 0 {
		return nil
	}
	w := &Will{Subject: ReadText(r)}
	w.Header = slices.Clone(r.Bytes(r.Uvarint()))
	w.Payload = slices.Clone(r.Bytes(r.Uvarint()))
	w.QoS = ReadQoS(r)
	w.Retain = r.Byte() != 0
	w.Delay = uint32(ReadAtMost(r, math.MaxUint32))
	return w
}

// Append encodes the subscription.
func (s *Subscription) Append(dst []byte) []byte {
	return fields(dst).texts(s.Pattern, s.Group).number(uint64(s.ID)).number(uint64(s.QoS)).flag(s.NoLocal).flag(s.RetainAsPublished)
}

// Read decodes the result of Append.
func (s *Subscription) Read(r *protocol.Reader) {
	s.Pattern, s.Group = ReadText(r), ReadText(r)
	s.ID = uint32(ReadAtMost(r, math.MaxUint32))
	s.QoS = ReadQoS(r)
	s.NoLocal = r.Byte() != 0
	s.RetainAsPublished = r.Byte() != 0
}
