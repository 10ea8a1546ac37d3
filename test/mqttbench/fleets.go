package main

import (
	"fmt"
	"io"

	"github.com/nats-io/nats.go"

	"holdfast/internal/mqtt/packet"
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

const clientsAtOnce = 64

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
		act:     func(t *trial) { t.check(t.js.PurgeStream("NEWS")) },
		resume:  func(t *trial) { t.eachDevice(500, t.resumeWithoutAcks) },
		inspect: readAsFirstDevice,
	},
	{
		name: "purge-subject", title: "a purge by subject of 4,000 messages in 1,000 lists",
		prepare: func(t *trial) {
			t.leaveWithOverlaps()
			t.offerStored(4000)
		},
		act:     func(t *trial) { t.check(t.js.PurgeStream("NEWS", &nats.StreamPurgeRequest{Subject: newsSubject})) },
		inspect: readAsFirstDevice,
	},
	{
		name: "end", title: "the end of a session with 2 million messages",
		settings: longQueues,
		prepare: func(t *trial) {
			t.leave(deviceID(0), news)
			t.offer(2_000_000, on(news))
		},
		act: func(t *trial) {
			_, err := t.connect(t.address(0), deviceID(0), false)
			t.check(err)
		},
	},
}

func deviceID(i int) string { return fmt.Sprint("device", i) }

func (t *trial) eachDevice(count int, do func(id string)) {
	t.inParallel(t.scaled(count), clientsAtOnce, func(i int) error {
		do(deviceID(i))
		return nil
	})
}

func (t *trial) leaveWithOverlaps() {
	t.eachDevice(1000, func(id string) { t.leave(id, "site/all/#", "site/+/"+id) })
}

func (t *trial) readWithoutAcks(id string) {
	if c, err := t.join(id, "site/#"); t.check(err) {
		go func() { _, _ = io.Copy(io.Discard, c.conn) }() // until the node is killed
	}
}

func (t *trial) resumeWithoutAcks(id string) {
	if c := t.awaitSession(t.address(0), id); c != nil {
		go func() { _, _ = io.Copy(io.Discard, c.conn) }() // until the trial ends
	}
}

func (t *trial) offer(count int, messages series) {
	t.offered = t.scaled(count)
	t.publish(t.address(0), t.offered, messages)
}

// offerStored publishes through JetStream. The queues then refer to the stream's messages, so a purge reaches them.
func (t *trial) offerStored(count int) {
	t.storeNews(t.js)
	t.offered = t.scaled(count)
	t.inParallel(t.offered, clientsAtOnce, func(n int) error {
		_, err := t.js.Publish(newsSubject, on(news)(n).Payload)
		return err
	})
}

func (t *trial) storeNews(js nats.JetStreamContext) {
	_, err := js.AddStream(&nats.StreamConfig{Name: "NEWS", Subjects: []string{"site.>"}})
	t.check(err)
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
	if c, err := t.join(deviceID(0), filters...); t.check(err) {
		t.publish(t.address(0), 1, endOn("site/end/0"))
		t.got = t.countToEnd(c)
	}
}

// endOutage lets a site store readings without its uplink. Then a source feeds them to a connected subscriber at the hub.
func endOutage(t *trial) {
	m, err := (&servers.Cluster{Folder: t.folder}).NewMember("site")
	if !t.check(err) {
		return
	}
	site := &servers.Node{Member: m, Program: t.binary}
	defer func() { site.Process.Kill() }()
	_, err = t.js.AddStream(&nats.StreamConfig{
		Name: "ALL", Sources: []*nats.StreamSource{{Name: "NEWS", Domain: "site"}},
		Metadata: map[string]string{"holdfast.mqtt_subjects": "site.>"},
	})
	t.check(err)
	subscriber, err := t.join(deviceID(0), "site/#")
	t.check(err)
	address := t.restartSite(site, "")
	js, err := t.jetStream(site)
	if !t.check(err) {
		return
	}
	t.storeNews(js)
	t.offered = t.scaled(150_000)
	t.publish(address, t.offered, on(news))
	t.publish(address, 1, endOn(news))
	t.restartSite(site, servers.SiteInclude(t.leafAddress, ""))
	// A real subscriber is slower than the source. This one would keep up, so it waits until the hub has everything.
	t.check(servers.Await(t.ctx, fleetTimeout, pollInterval, func() error {
		_, err := t.js.GetMsg("ALL", uint64(t.offered))
		return err
	}))
	t.got = t.countToEnd(subscriber)
}
