package natsembed

import (
	"math"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// mqttGrace is how long a stopping node waits for the server to clean up after MQTT clients.
// The server stores their wills and removes their sessions through JetStream. By itself it
// would wait five seconds for a JetStream that has already stopped.
const mqttGrace = 300 * time.Millisecond

func (s *Server) hasMQTT() bool { return s.links.options.MQTT.Port != 0 }

// DisconnectMQTT closes the MQTT connections while JetStream still serves, so that their wills
// are stored.
func (s *Server) DisconnectMQTT() {
	if s.hasMQTT() && s.disconnect(func(c *server.ConnInfo) bool { return c.Type == "mqtt" }) {
		time.Sleep(mqttGrace) // the server does not say when it is done
	}
}

// disconnectNarrowedMQTT closes the MQTT connections that have lost a subscription in a reload. With QoS 1 or 2, a subscription
// has a consumer whose deliveries the server goes on passing. It checks them again when the client resumes its session.
// The caller calls it before the reload, and the result afterwards.
func (s *Server) disconnectNarrowedMQTT() (finish func()) {
	hasGateway := s.links.KeepsGateway() || s.links.IsGatewayOpen() // the port checks the broker's connections itself
	if !s.hasMQTT() || !hasGateway {
		return func() {}
	}
	before := s.mqttSubscriptions()
	return func() {
		for id, kept := range s.mqttSubscriptions() {
			if slices.ContainsFunc(before[id], func(subject string) bool { return !slices.Contains(kept, subject) }) {
				_ = s.nats.DisconnectClientByID(id) // it fails only if the client has left
			}
		}
	}
}

// mqttSubscriptions returns the subjects of each MQTT connection by its ID.
func (s *Server) mqttSubscriptions() map[uint64][]string {
	subjects := map[uint64][]string{}
	connections, err := s.nats.Connz(&server.ConnzOptions{Limit: math.MaxInt32, Subscriptions: true})
	if err != nil {
		return nil // the shutdown closes them
	}
	for _, c := range connections.Conns {
		if c.Type == "mqtt" {
			subjects[c.Cid] = c.Subs
		}
	}
	return subjects
}

// retainedReads is the subject on which the server reads a retained message.
const retainedReads = "$JS.API.STREAM.MSG.GET.$MQTT_rmsgs"

// takeRetainedReads makes the member get the server's reads of retained messages, also without a leader. It
// then refuses them at once, and the server keeps the messages.
//
// In a reload the server reads them one by one, to check their publishers' permissions. A member without a leader
// has no subscriptions, and the server's own client gets no "no responders". So each read would run into its timeout.
//
// The caller holds the keeper's lock until it has called end.
func (s *Server) takeRetainedReads() (end func()) {
	if !s.hasMQTT() {
		return func() {}
	}
	ls, k := s.links, s.links.keeper
	overhear := func(on bool) (fences []uint64) {
		_ = k.opts.OnLoop(func() { // it fails only if the node has stopped
			for _, l := range ls.list {
				l.Overhear(retainedReads, on)
			}
			fences = ls.Fence()
		})
		return fences
	}
	fences := overhear(true)
	pollUntil(attachTimeout, func() (passed bool) { return k.opts.OnLoop(func() { passed = ls.Passed(fences) }) != nil || passed })
	return func() { overhear(false) }
}
