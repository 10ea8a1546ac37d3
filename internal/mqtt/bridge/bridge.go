// Package bridge is the contract between the MQTT broker, which runs the bridges, and the code around it: their settings, their
// sockets and their status. It is pure. Package bridgeconf reads the settings, and package bridgedial has the sockets.
package bridge

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/packet"
	"holdfast/internal/mqtt/topictree"
)

// Settings describe one bridge. Nobody changes them after the broker has got them.
type Settings struct {
	Name, Account string
	// An empty RemoteID keeps the one in the log. A new bridge then gets FirstID, or else a random one.
	mqttlog.BridgeDefinition
	FirstID string
	// Internal has the prefixes of the subjects that the configuration reserves for Holdfast.
	Internal []string

	Addresses      []string
	Version        packet.Version
	User, Password string
	TryPrivate     bool // tells a Mosquitto that this is a bridge, below MQTT 5
	CleanSession   bool // at the far side
	SessionSeconds uint32
	NoRetain       bool
	StateTopic     string // has a retained 1 at the far side while the bridge is connected, and then 0; may be ""

	// IsBlock says that a block `connection` of Mosquitto defines the bridge, so a remedy has to name the keys of such a block.
	IsBlock bool
	// HasOverruledTopic says that Map and MapByPrefix differ for some messages of a block.
	HasOverruledTopic bool
	// Resubscribes makes each connection subscribe again below MQTT 5 too, where the far side then repeats its retained messages.
	Resubscribes bool
	// ResendsRetained makes each connection send the confirmed retained values of the one-way topics again.
	ResendsRetained bool
	// FailsBack makes the bridge leave another address once the first one is back.
	FailsBack bool
	// NotifiesHere and NotifiesThere publish the state on NotificationTopic, or else on $SYS/broker/connection/CLIENT_ID/state.
	NotifiesHere, NotifiesThere bool
	NotificationTopic           string
	// CertificateEnd is the first expiry in the chain of the client certificate, or zero.
	CertificateEnd time.Time

	KeepAlive, AckTimeout   time.Duration
	PerSecond, PacketBytes  int // 0 for no limit
	InFlight, InFlightBytes int

	// Digest changes with any setting, and with the content of any file.
	Digest [32]byte
	// Dial returns at once. Its events must reach report on the broker's goroutine, in order, and never during a call of the broker.
	Dial func(address string, report func(Event)) Socket
}

// Checksum covers which messages go where. It leaves out the secrets, because the status shows it.
func (s *Settings) Checksum() uint32 {
	return crc32.ChecksumIEEE(fmt.Append(s.BridgeDefinition.Append(nil), s.Account, s.Addresses, s.User))
}

// Defaults returns the settings of a bridge that has only a name.
func Defaults(name string) Settings {
	return Settings{
		Name: name, Version: packet.V5, SessionSeconds: mqttlog.NeverExpires,
		KeepAlive: time.Minute, AckTimeout: 30 * time.Second, InFlight: MaxInFlight, InFlightBytes: 4 << 20,
	}
}

// RateKey returns the key that sets Settings.PerSecond in a bridge's file.
func RateKey(s *Settings) string {
	if s.IsBlock {
		return "#holdfast_max_messages_per_s"
	}
	return "max_messages_per_s"
}

// MaxInFlight is the highest Settings.InFlight.
const MaxInFlight = 32_768

// Socket is a connection to a far broker. Its methods do not wait.
type Socket interface {
	// Send does not keep the slice. The broker bounds what the far side has not confirmed.
	Send(packets []byte)
	// Close is the last call. Events may still arrive.
	Close()
}

// Event is the first news of a Socket if it is zero: the connection is open. An event with an Err is the last one.
type Event struct {
	Data []byte // valid only during the call
	Err  error
}

// Map returns the topic that a message has on the other side, by the first route that matches its subject.
func Map(routes []mqttlog.Route, topic, subject string) (mapped string, route *mqttlog.Route) {
	for i := range routes {
		r := &routes[i]
		if !topictree.Overlap(r.Pattern, subject) || (natsmap.IsWild(r.Pattern) && natsmap.IsHidden(subject)) {
			continue
		}
		if rest, hasPrefix := strings.CutPrefix(topic, r.From); hasPrefix {
			return r.To + rest, r
		}
		return strings.TrimSuffix(r.To, "/"), r // a/# also matches a
	}
	return "", nil
}

// MapByPrefix is Map with Mosquitto's rule: the first matching route that has a prefix goes before all that have none.
func MapByPrefix(routes []mqttlog.Route, topic, subject string) (mapped string, route *mqttlog.Route) {
	for i := range routes {
		if !HasPrefix(routes[i]) {
			continue
		}
		if mapped, route = Map(routes[i:i+1], topic, subject); route != nil {
			return mapped, route
		}
	}
	return Map(routes, topic, subject)
}

// HasPrefix reports whether a route has a prefix on either side.
func HasPrefix(r mqttlog.Route) bool { return r.From != "" || r.To != "" }

// NotificationSubject returns the local subject for a bridge's state, or "" if a bridge may not publish on that topic.
// It takes Settings.Internal.
func NotificationSubject(topic string, internal []string) string {
	subject, err := natsmap.Subject(topic)
	if err != nil || !packet.IsTopicName([]byte(topic)) {
		return ""
	}
	if natsmap.IsInternal(subject, internal) && !strings.HasPrefix(subject, "$SYS.broker.") {
		return ""
	}
	return subject
}

// Filter returns the topic filter of a route on the side of the publisher.
func Filter(r mqttlog.Route) string { return natsmap.Filter{Pattern: r.Pattern}.String() }

// MayEcho reports whether the bridge subscribes at the far side to a topic that it also publishes there.
func MayEcho(d *mqttlog.BridgeDefinition) bool {
	return slices.ContainsFunc(d.Out, func(out mqttlog.Route) bool {
		far, _ := natsmap.ParseFilter(out.To + strings.TrimPrefix(Filter(out), out.From)) // it was checked with the route
		return slices.ContainsFunc(d.In, func(in mqttlog.Route) bool { return topictree.Overlap(in.Pattern, far.Pattern) })
	})
}
