package mqttlog

import (
	"crypto/sha256"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"strings"

	"holdfast/protocol"
)

// This file has the words of feature.Bridges.

// bridgePrefix begins the client IDs that are reserved for bridges.
const bridgePrefix = "$bridge/"

// BridgeSession returns the client ID of the session that has the backlog of a bridge. Its messages have their local topics.
func BridgeSession(name string) string { return bridgePrefix + name }

// BridgeName undoes BridgeSession.
func BridgeName(clientID string) (name string, isBridge bool) {
	return strings.CutPrefix(clientID, bridgePrefix)
}

// BridgeMark identifies the bridge with a client ID in the headers of the messages that it has brought into a log.
func BridgeMark(log uint32, clientID string) uint32 {
	return log ^ crc32.ChecksumIEEE([]byte(clientID))
}

// Bridge is the kind of a command with a ClientID and a BridgeStep.
const Bridge Kind = 48

// BridgeAction says what a BridgeStep does.
type BridgeAction byte

// The actions, each with the fields of the BridgeStep that it uses.
const (
	DefineBridge   BridgeAction = iota + 1 // Definition; creates the session if it is missing
	ResumeBridge                           // Number as the index of the restore after which the bridge may dial
	NoteFarSession                         // Far
	ReplayRetained                         // queues all retained messages, because the far side has lost its session
	ResizeWindow                           // Number
	KeepLetter                             // Number of the delivery that becomes a dead letter, Reason
	ResendLetters
	DiscardLetters // Number of the last one

	// These need feature.ReconciledBridges.
	TrackRetained   // Number is 1 if the far side retains messages, or else 0
	QueueRetained   // Number as the sequence of a retained value, which goes with QoS 1
	RepeatRetained  // the same for a confirmed value, which keeps its QoS
	ConfirmRetained // Number as that sequence
	HoldTopic       // Subject; Number is 1 if the far side refuses it by closing the connection, or else 0; Reason
	ReleaseTopic    // Subject
	DiscardRefused  // the dead letters, and the messages of held topics and of removed filters
	NoteCrossed     // Subject; Number as the ValueDigest of the value that the far side has at its present address
	ForgetCrossed   // all such digests
)

// ValueDigest identifies a payload. It is 0 only for the empty one, which removes a retained value.
func ValueDigest(payload []byte) uint64 {
	if len(payload) == 0 {
		return 0
	}
	sum := sha256.Sum256(payload)
	return max(binary.LittleEndian.Uint64(sum[:]), 1)
}

// NeedsReconciledBridges reports whether a command belongs to feature.ReconciledBridges.
func NeedsReconciledBridges(c *Command) bool {
	return c.Has(BridgeState|Crossed) || (c.Kind == Bridge && c.Bridge.Action >= TrackRetained)
}

// Refusal is the way in which the far side has refused a message.
type Refusal struct {
	Reason           byte // a reason code of MQTT 5
	ClosesConnection bool
}

// BridgeStep is the content of a command of the kind Bridge.
type BridgeStep struct {
	Action     BridgeAction
	Number     uint64
	Reason     byte // a reason code of MQTT 5
	Definition BridgeDefinition
	Far        FarSession
	Subject    string
}

// BridgeDefinition is the part of a bridge's settings that must not depend on which member leads.
type BridgeDefinition struct {
	RemoteID string
	In, Out  []Route
}

// Route lets the topics of a filter cross in one direction.
type Route struct {
	Pattern  string // on the side of the publisher; see natsmap.Filter
	From, To string // the prefix that a topic loses, and the one that it gets
	QoS      byte   // 0 or 1
}

// FarSession is what a bridge knows of its session at the far broker.
type FarSession struct {
	Address string // of the last connection; "" before the first
	// InDoubt is true from a CONNECT until its CONNACK is in the log. That CONNECT may have begun an empty session, which the
	// next CONNACK would call present.
	InDoubt bool
	Filters []Route // with the QoS Unconfirmed or Restored if the session may lack them
}

// These stand for the QoS of a filter in a FarSession.
const (
	Unconfirmed = 3
	// Restored also says that the site may have forgotten retained values that this filter has brought. It needs feature.RestoredBridges.
	Restored = 4
)

// Equal reports whether both have the same ID, and the same routes in the same order.
func (d *BridgeDefinition) Equal(other *BridgeDefinition) bool {
	return d.RemoteID == other.RemoteID && slices.Equal(d.In, other.In) && slices.Equal(d.Out, other.Out)
}

// FindRoute returns the place of the first route with a pattern, or -1.
func FindRoute(routes []Route, pattern string) int {
	return slices.IndexFunc(routes, func(r Route) bool { return r.Pattern == pattern })
}

// AppendRoutes encodes routes.
func AppendRoutes(dst []byte, routes []Route) []byte {
	f := fields(dst).number(uint64(len(routes)))
	for _, r := range routes {
		f = f.texts(r.Pattern, r.From, r.To).number(uint64(r.QoS))
	}
	return f
}

// ReadRoutes decodes the result of AppendRoutes.
func ReadRoutes(r *protocol.Reader) (routes []Route) {
	for left := r.Uvarint(); left > 0 && !r.Failed(); left-- {
		routes = append(routes, Route{Pattern: ReadText(r), From: ReadText(r), To: ReadText(r), QoS: byte(ReadAtMost(r, Restored))})
	}
	return routes
}

// Append encodes the definition.
func (d *BridgeDefinition) Append(dst []byte) []byte {
	return AppendRoutes(AppendRoutes(fields(dst).texts(d.RemoteID), d.In), d.Out)
}

// Read decodes the result of Append.
func (d *BridgeDefinition) Read(r *protocol.Reader) {
	*d = BridgeDefinition{RemoteID: ReadText(r), In: ReadRoutes(r), Out: ReadRoutes(r)}
}

// Append encodes the session.
func (s *FarSession) Append(dst []byte) []byte {
	return AppendRoutes(fields(dst).texts(s.Address).flag(s.InDoubt), s.Filters)
}

// Read decodes the result of Append.
func (s *FarSession) Read(r *protocol.Reader) {
	*s = FarSession{Address: ReadText(r), InDoubt: r.Byte() != 0, Filters: ReadRoutes(r)}
}

func (s *BridgeStep) append(f fields) fields {
	f = append(f, byte(s.Action), s.Reason).number(s.Number)
	if s.Action >= TrackRetained {
		return f.texts(s.Subject)
	}
	return s.Far.Append(s.Definition.Append(f))
}

func readBridgeStep(r *protocol.Reader) *BridgeStep {
	s := &BridgeStep{Action: BridgeAction(ReadAtMost(r, uint64(ForgetCrossed))), Reason: r.Byte(), Number: r.Uvarint()}
	if s.Action >= TrackRetained {
		s.Subject = ReadText(r)
		return s
	}
	s.Definition.Read(r)
	s.Far.Read(r)
	return s
}
