package main

import (
	"fmt"
	"io"

	"github.com/nats-io/nats.go"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
)

// fleet is what other clients do beside the bystander. Only act is required, and only its pauses count.
type fleet struct {
	name, title  string
	settings     string // of Holdfast
	limitMiB     int64  // 0 stands for defaultLimitMiB
	configure    func(*trial, *servers.Member)
	prepare, act func(*trial)
	resume       func(*trial) // from the kill on, so its clients wait for the nodes
	inspect      func(*trial) // after the restart
}

const news, newsSubject = "site/all/news", "site.all.news"

var fleets = []fleet{
	{
		name: "overlaps", title: "10,000 broadcasts to 1,000 absent devices with overlapping filters",
		act: func(t *trial) {
			t.leaveWithOverlaps()
			t.offer(10_000, on(news))
		},
		inspect: readAsFirstDevice,
	},
	{
		name: "acl", title: "the same with one filter and `%c` in an ACL",
		configure: (*trial).withACL,
		act: func(t *trial) {
			t.eachDevice(1000, func(id string) { t.leave(id, "site/#") })
			t.offer(10_000, on(news))
		},
		inspect: readAsFirstDevice,
	},
	{
		name: "retained", title: "300 sessions subscribe to 50,000 retained topics",
		prepare: func(t *trial) { t.offer(50_000, retainedState) },
		act:     func(t *trial) { t.eachDevice(300, t.readWithoutAcks) },
		resume:  func(t *trial) { t.eachDevice(300, t.resumeWithoutAcks) },
		inspect: readAsFirstDevice,
	},
	{
		name: "forgotten", title: "450 forgotten sessions with 3,000 retained topics",
		prepare: func(t *trial) { t.offer(3000, retainedState) },
		act: func(t *trial) {
			for i := range t.scaled(450) {
				t.leave(deviceID(i), "site/#")
			}
		},
		inspect: readAsFirstDevice,
	},
	{name: "hub", title: "a site sends 150,000 readings after an outage", configure: (*trial).withLeafPort, act: endOutage},
	{
		name: "filters", title: "one SUBSCRIBE with 500 wildcard filters, 20,000 retained topics",
		prepare: func(t *trial) { t.offer(20_000, retainedState) },
		act:     subscribeToEachKind,
	},
	{
		name: "purge-flights", title: "a purge, 500 sessions with 1,024 messages in flight, 4 GiB",
		limitMiB: 4096, // a smaller node keeps the windows short
		prepare: func(t *trial) {
			t.eachDevice(500, t.readWithoutAcks)
			t.offerStored(1024)
		},
		act:     func(t *trial) { must.Do(t.js.PurgeStream("NEWS")) },
		resume:  func(t *trial) { t.eachDevice(500, t.resumeWithoutAcks) },
		inspect: readAsFirstDevice,
	},
	{
		name: "purge-subject", title: "a purge by subject of 4,000 messages in 1,000 lists",
		prepare: func(t *trial) {
			t.leaveWithOverlaps()
			t.offerStored(4000)
		},
		act:     func(t *trial) { must.Do(t.js.PurgeStream("NEWS", &nats.StreamPurgeRequest{Subject: newsSubject})) },
		inspect: readAsFirstDevice,
	},
	{
		name: "end", title: "the end of a session with 2 million messages",
		settings: longQueues,
		prepare: func(t *trial) {
			t.leave(deviceID(0), news)
			t.offer(2_000_000, on(news))
		},
		act: func(t *trial) { t.connect(t.address(0), deviceID(0), false) },
	},
}

func (t *trial) leaveWithOverlaps() {
	t.eachDevice(1000, func(id string) { t.leave(id, "site/all/#", "site/+/"+id) })
}

func (t *trial) readWithoutAcks(id string) { go t.join(id, "site/#").discardAll() }

func (t *trial) resumeWithoutAcks(id string) { go t.awaitSession(t.address(0), id).discardAll() }

// discardAll reads until the node is killed or the trial ends.
func (c *client) discardAll() { _, _ = io.Copy(io.Discard, c.conn) }

func (t *trial) offer(count int, messages series) {
	t.offered = t.scaled(count)
	t.publish(t.address(0), t.offered, messages)
}

// offerStored publishes through JetStream. The queues then refer to the stream's messages, so a purge reaches them.
func (t *trial) offerStored(count int) {
	storeNews(t.js)
	t.offered = t.scaled(count)
	t.Parallel(t.offered, clientsAtOnce, func(n int) { must.Get(t.js.Publish(newsSubject, on(news)(n).Payload)) })
}

func storeNews(js nats.JetStreamContext) {
	must.Get(js.AddStream(&nats.StreamConfig{Name: "NEWS", Subjects: []string{"site.>"}}))
}

func readAsFirstDevice(t *trial) { t.got = t.fetch(deviceID(0), news) }

const stateKinds = 500

func retainedState(n int) packet.Packet {
	p := on(fmt.Sprintf("site/%d/%d", n, n%stateKinds))(n)
	p.Retain = true
	return p
}

func subscribeToEachKind(t *trial) {
	var filters []string
	for kind := range stateKinds {
		filters = append(filters, fmt.Sprint("site/+/", kind))
	}
	c := t.join(deviceID(0), filters...)
	t.publish(t.address(0), 1, endOn("site/end/0"))
	t.got = c.countToEnd()
}

// endOutage lets a site store readings without its uplink. Then a source feeds them to a connected subscriber at the hub.
func endOutage(t *trial) {
	must.Get(t.js.AddStream(&nats.StreamConfig{
		Name: "ALL", Sources: []*nats.StreamSource{{Name: "NEWS", Domain: "site"}},
		Metadata: map[string]string{"holdfast.mqtt_subjects": "site.>"},
	}))
	subscriber := t.join(deviceID(0), "site/#")
	site := t.newCluster("site", 1, func(m *servers.Member) { m.Name = "site" })
	site.Create(t.Scope, t.Dir)
	defer site.Kill()
	site.Start()
	t.awaitServing(site)
	n := site.Nodes[0]
	storeNews(t.jetStream(n))
	t.offered = t.scaled(150_000)
	t.publish(site.MQTTAddress(n.Member), t.offered, on(news))
	t.publish(site.MQTTAddress(n.Member), 1, endOn(news))
	site.Kill()
	n.Include += servers.SiteInclude(t.leafAddress, "")
	must.Get(site.Configure(n.Member))
	site.Start()
	t.awaitServing(site)
	// A real subscriber is slower than the source. This one would keep up, so it waits until the hub has everything.
	t.Await(fleetTimeout, pollInterval, func() error {
		_, err := t.js.GetMsg("ALL", uint64(t.offered))
		return err
	})
	t.got = subscriber.countToEnd()
}
