package machine

import (
	"fmt"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/protocol"
)

// fleets are the other clients of TestAFleetDoesNotHarmABystander.
var fleets = []struct {
	name  string
	level byte
	act   func(*site)
}{
	{"broadcasts at level 9", feature.SharedQueues, (*site).broadcastBeyondTheLimit},
	{"commands for single devices at level 9", feature.SharedQueues, (*site).commandEachDevice},
	{"retained topics at level 9", feature.SharedQueues, (*site).queueRetainedTopics},
	{"a purge of messages in flight at level 9", feature.SharedQueues, (*site).purgeFlights},
	{"a purge by subject at level 9", feature.SharedQueues, (*site).purgeBroadcasts},
	{"broadcasts", protocol.MaxLevel, (*site).broadcastBeyondTheLimit},
	{"broadcasts that expire", protocol.MaxLevel, (*site).expireBroadcasts},
	{"a long backlog that ends", protocol.MaxLevel, (*site).endLongBacklog},
	{"retained topics", protocol.MaxLevel, (*site).fetchRetainedTopics},
	{"random client IDs", protocol.MaxLevel, (*site).forgetSessions},
	{"many wildcard filters", protocol.MaxLevel, (*site).subscribeToManyFilters},
	{"commands for single devices", protocol.MaxLevel, (*site).commandEachDevice},
	{"a purge of messages in flight", protocol.MaxLevel, (*site).purgeFlights},
	{"a purge by subject", protocol.MaxLevel, (*site).purgeBroadcasts},
}

// leaveWithOwnLists makes absent devices that can share no list, because of their rights or their overlapping filters.
func (s *site) leaveWithOwnLists(hasACL bool) {
	s.repeat(s.devices, func(i int) {
		from := s.join(fmt.Sprint(i))
		if hasACL {
			s.subscribeWith(from, "cmd.>", mqttlog.Rights("").Allow("cmd.all.>").Allow(fmt.Sprint("cmd.one.", i)).Deny(">"))
		} else {
			s.subscribe(from, "cmd.all.>", fmt.Sprint("cmd.*.", i))
		}
		s.crash(from)
	})
}

func (s *site) broadcast(messages int) {
	s.repeat(messages, func(int) {
		s.send("cmd.all.news")
		if s.random.IntN(10) == 0 {
			s.send(fmt.Sprint("cmd.one.", s.random.IntN(s.devices)))
		}
	})
}

func (s *site) broadcastBeyondTheLimit() {
	s.leaveWithOwnLists(oneOf(s.random, true, false))
	s.broadcast(1000)
	s.restart()
	s.broadcast(100)
	expect(s.t, "the fleet has reached the limit", len(s.registry().Counts()) > s.devices/2, true)
	s.join("7")
	s.commit()
	expect(s.t, "a device keeps most of its share", s.fetch("7") > 600, true)
}

func (s *site) commandEachDevice() {
	s.leaveWithOwnLists(true)
	s.broadcast(1)
	s.repeat(2*s.devices, func(i int) { s.send(fmt.Sprint("cmd.one.", i%2)) })
	s.restart()
	s.join("1")
	s.commit()
	expect(s.t, "a device gets its commands", s.fetch("1") > s.devices, true)
}

func (s *site) retainTopics(topics int) {
	s.repeat(topics, func(i int) {
		s.devicePublish(mqttlog.Command{Flags: mqttlog.Retain, QoS: 1}, fmt.Sprintf("state.%d.%d", i, i%(s.devices/2)), "x", 0)
	})
}

// queueRetainedTopics writes a log as release 0.9 may have left it.
func (s *site) queueRetainedTopics() {
	s.retainTopics(20 * s.devices)
	for i := range 40 {
		from := s.join(fmt.Sprint(i))
		s.subscribeWith(from, "state.>", "")
		s.crash(from)
		s.commit()
	}
}

func (s *site) purgeFlights() {
	feed := s.stream("FEED").Incarnation()
	s.repeat(s.devices/50, func(i int) { s.subscribe(s.join(fmt.Sprint(i)), "feed.>") })
	s.repeat(1024, func(int) { s.batch.Publish(feed, []byte("feed.a"), nil, nil) })
	s.restart()
	s.batch.PurgeStream(feed, oneOf(s.random, server.JSApiStreamPurgeRequest{}, server.JSApiStreamPurgeRequest{Subject: "feed.a"}))
	s.commit()
	for i := range s.devices / 50 {
		expect(s.t, "the messages of a device", s.fetch(fmt.Sprint(i)), 0)
	}
}

func (s *site) purgeBroadcasts() {
	const messages = 400
	s.leaveWithOwnLists(oneOf(s.random, true, false))
	s.broadcast(messages)
	s.restart()
	queue := s.machine.StreamOf(s.registry().QueueStream)
	for purged := uint64(0); purged < messages; purged += s.results.Slots[0].Seq {
		step := 20_000 / uint64(1+queue.MostConcerned()/8) // as the leader chooses it
		s.batch.PurgeStep(queue.Incarnation(), step, server.JSApiStreamPurgeRequest{Subject: "cmd.all.news"})
		s.commit()
	}
	expect(s.t, "the losses of a device", lostBy(s.registry().Session("7")), messages)
}

func (s *site) expireBroadcasts() {
	s.leaveWithOwnLists(oneOf(s.random, true, false))
	s.repeat(400, func(int) { s.devicePublish(mqttlog.Command{QoS: 1}, "cmd.all.news", "x", 5) })
	s.pass(time.Minute)
	s.commit()
	s.restart()
	s.catchUp()
	expect(s.t, "the messages of a device", s.registry().Session("7").Messages(), 0)
}

func (s *site) endLongBacklog() {
	s.absent("laptop", "log")
	s.repeat(200*s.devices, func(int) { s.send("log") })
	// The queues are full, so the messages that nobody needs any more must make way for the next ones.
	s.limits.Bytes = s.registry().QueuedBytes()
	s.open(s.limits)
	s.batch.MQTT(&mqttlog.Command{Kind: mqttlog.EndSession, ClientID: "laptop"})
	s.send("panel")
	s.commit()
	expect(s.t, "the messages of the connected device", s.fetch("panel"), 1)
}

func (s *site) fetchRetainedTopics() {
	topics, subscribers := 50*s.devices, 3*s.devices/10
	s.retainTopics(topics)
	for i := range subscribers {
		s.subscribeWith(s.join(fmt.Sprint(i)), "state.>", "")
	}
	s.commit()
	s.restart()
	expect(s.t, "the retained messages of a device", s.fetch(fmt.Sprint(s.random.IntN(subscribers))), topics)
}

func (s *site) forgetSessions() {
	const topics = 3000
	s.retainTopics(topics)
	for i := range s.devices {
		from := s.join(fmt.Sprint(i))
		s.subscribeWith(from, "state.>", "")
		s.crash(from)
		s.commit()
	}
	s.restart()
	s.join("7")
	s.commit()
	expect(s.t, "the retained messages of a client that returns", s.fetch("7"), topics)
}

func (s *site) subscribeToManyFilters() {
	topics := 5 * s.devices
	s.retainTopics(topics)
	from := s.join("dashboard")
	for i := range s.devices / 2 {
		s.subscribeWith(from, fmt.Sprint("state.*.", i), "")
	}
	s.commit()
	s.restart()
	expect(s.t, "the retained messages", s.fetch("dashboard"), topics)
}
