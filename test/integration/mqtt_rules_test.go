package integration

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/slowline"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

// These tests check the rules of "Devices and NATS clients" in docs/develop/mqtt.md. A session for # concerns its whole account.
// So each story has an account of its own, at a hub of three nodes and at a site of one.

// ruleStory is played in the account of its name.
type ruleStory struct {
	users   string // further users of the hub's account
	account string // further keys of the hub's account
	link    *leafLink
	play    func(t *testing.T, hub world, site place)
}

// leafLink has further keys for the site's login at the hub, and for the site's remote.
type leafLink struct{ login, remote string }

var ruleStories = map[string]ruleStory{
	"absent":      {play: programsIgnoreAnAbsentSession},
	"connected":   {play: programsIgnoreAConnectedSession},
	"inboxes":     {play: inboxesAreHidden, users: `{user: viewer, password: viewer, permissions: {publish: "_INBOX.>"}}`},
	"pushed":      {play: aPushConsumerReachesADevice},
	"republished": {play: sessionsGetARepublishedBacklog, link: &leafLink{}},
	"headers":     {play: keptHeadersChangeNothing, users: `{user: rules, password: rules, permissions: {publish: "plant.>"}}`},
	"idle":        {play: aSessionDrawsNoTrafficOfPrograms, link: &leafLink{}},
	"sharers":     {play: aDeniedMemberSwallowsNothing, users: deniedUser("deniedMember")},
	"responders":  {play: aDeniedDeviceIsNoResponder, users: deniedUser("deniedViewer")},
	"fleet":       {play: aLargeFleetGetsEachFarMessageOnce, link: &leafLink{}},
	"plain":       {play: crossesBothWays(), link: &leafLink{}},
	"listed": {play: crossesBothWays("secret/a/b"), link: &leafLink{
		login: `permissions: {publish: ["open.*.b", "barrier.>", "_INBOX.>"], subscribe: ["open.*.b", "barrier.>", "_INBOX.>"]}`,
	}},
	"deniedByHub": {play: crossesBothWays("secret/a/b", "private/a/b"), link: &leafLink{
		login: `permissions: {publish: {deny: ["secret.>", "private.*.b"]}, subscribe: {deny: ["secret.>", "private.*.b"]}}`,
	}},
	"deniedBySite": {play: crossesBothWays("secret/a/b", "private/a/b"), link: &leafLink{
		remote: `deny_imports: ["secret.>", "private.*.b"], deny_exports: ["secret.>", "private.*.b"]`,
	}},
	"deniedToAnother": {play: crossesBothWays(), link: &leafLink{},
		users: `{user: another, password: link, allowed_connection_types: [LEAFNODE], permissions: {subscribe: {deny: "open.>"}}}`,
	},
	"importer": {play: crossesAnImport, account: `imports: [{stream: {account: exporter, subject: "open.>"}}]`},
}

// ruleSettings returns the configurations of the NATS servers, without their listeners.
func ruleSettings(lines map[string]*slowline.Line) (hub, site string) {
	const account = "%[1]s { jetstream: enabled, users: [{user: %[1]s, password: %[1]s}\n%[2]s]\n%[3]s }\n"
	hub = fmt.Sprintf(account, "exporter", "", `exports: [{stream: "open.>"}]`)
	var remotes string
	for name, story := range ruleStories {
		if story.link != nil {
			story.users += fmt.Sprintf("\n{user: %sLink, password: link\n%s}", name, story.link.login)
			remotes += fmt.Sprintf("{url: 'nats://%[1]sLink:link@%[2]s', account: %[1]s, ignore_discovered_servers: true\n%[3]s}\n",
				name, lines[name].Address(), story.link.remote)
			site += fmt.Sprintf(account, name, "", "")
		}
		hub += fmt.Sprintf(account, name, story.users, story.account)
	}
	const ofSite = "jetstream { domain: site }\nfeature_flags { js_ack_fc_v2: true }\naccounts {\n%s}\nleafnodes { remotes: [\n%s] }\n"
	return "accounts {\n" + hub + "}\n", fmt.Sprintf(ofSite, site, remotes)
}

// This test is not parallel, because its stories run at once and need a steady leader. Beside other tests, a slow machine starves that leader.
func TestDevicesAndProgramsFollowTheRules(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	hub, site := newCluster(t, 3), newCluster(t, 1)
	linked, leafAddress := hub.nodes[2], servers.Address(t)
	linked.avoidsLeading = true // the leader then has to do without the link
	lines := map[string]*slowline.Line{}
	for name, story := range ruleStories {
		if story.link != nil {
			line, err := slowline.Open(linked.at.Host, leafAddress, 0, 0)
			must(t, err)
			t.Cleanup(line.Close)
			lines[name] = line
		}
	}
	ofHub, ofSite := ruleSettings(lines)
	addresses := site.listenForMQTT(t, ofSite)
	for _, n := range hub.nodes {
		listener := servers.Address(t)
		if n == linked {
			listener = leafAddress
		}
		addresses[n] = servers.Address(t)
		hub.include = fmt.Sprintf("%s%smqtt { listen: %q }\n", servers.HubInclude(listener, ""), ofHub, addresses[n])
		n.configure(t, hub)
	}
	hub.startFormed(t)
	site.startFormed(t)
	wait.Until(t, readyLimit, "a member without the link leads", func() bool { return hub.waitReady(t) != linked })
	leader := hub.waitReady(t)
	var stories sync.WaitGroup
	for name, story := range ruleStories {
		play := func(t *testing.T) {
			at := func(n *node) place {
				return place{t: t, mqtt: addresses[n], nats: n.clientURL(), uplink: lines[name], user: name}
			}
			story.play(t, world{at(leader), at(hub.others(leader, linked)[0]), at(linked)}, at(site.nodes[0]))
		}
		stories.Go(func() { t.Run(name, play) })
	}
	stories.Wait()
}

// takeBeyondBarriers returns the next message of a subscriber to # that is not from awaitInterest.
func takeBeyondBarriers(d *mqttclient.Client) *packet.Packet {
	for {
		m := d.Take()
		if !strings.HasPrefix(m.Topic, "barrier/") {
			return m
		}
	}
}

// awaitNoResponders allows for the time in which the end of a subscription spreads.
func (w world) awaitNoResponders(subjects ...string) {
	t := w[0].t
	t.Helper()
	for i, p := range w {
		nc := p.client().nc
		for _, subject := range subjects {
			wait.Until(t, readyLimit, fmt.Sprintf("%s has no responders at place %d", subject, i), func() bool {
				_, err := nc.Request(subject, nil, time.Second)
				return errors.Is(err, nats.ErrNoResponders)
			})
		}
	}
}

// checkRestartedWorkers leaves a pull request behind at each place. A job that went there would be lost, because it needs no ack.
func checkRestartedWorkers(t *testing.T, w world) {
	c := w[0].client()
	worker := c.consumer(c.create(streamOf("jobs")), jetstream.ConsumerConfig{Durable: "worker", AckPolicy: jetstream.AckNonePolicy})
	for _, p := range w {
		for _, inbox := range []string{nats.NewInbox(), "custom." + randomWord()} {
			exited := p.client().nc
			sub, err := exited.SubscribeSync(inbox)
			must(t, err)
			awaitInterest(w...)
			must(t, exited.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.JOBS.worker", inbox, []byte(`{"batch":10}`)))
			wait.Until(t, readyLimit, "the request waits", func() bool { return c.consumerInfo(worker).NumWaiting == 1 })
			must(t, sub.Unsubscribe())
			wait.Until(t, readyLimit, "the request of "+inbox+" is gone", func() bool { return c.consumerInfo(worker).NumWaiting == 0 })
		}
	}
	jobs := numbered("job", 10)
	for _, job := range jobs {
		c.mustPublish("jobs.new", job)
	}
	check(t, "the jobs of the next worker", fmt.Sprint(payloads(c.fetch(worker, len(jobs)))), fmt.Sprint(jobs))
}

func programsIgnoreAnAbsentSession(t *testing.T, w world, _ place) {
	w[1].session("laptop").Subscribes(1, "#", "nobody/+", "nobody/home").Leaves()
	checkRestartedWorkers(t, w)
	w.awaitNoResponders("nobody.home", "_INBOX.gone", "$SRV.PING")
}

func programsIgnoreAConnectedSession(t *testing.T, w world, _ place) {
	devices := w[:2].subscribers("#")
	w[1].clean().Subscribes(1, "$share/team/#")
	w.awaitNoResponders("_INBOX.gone", "$SRV.PING")
	checkRestartedWorkers(t, w)
	w.awaitNoResponders("_INBOX.gone", "$SRV.PING")
	for _, d := range devices {
		for _, job := range numbered("jobs/new job", 10) {
			check(t, "the next message", mqttclient.Text(takeBeyondBarriers(d)), job)
		}
	}
}

// useBucket writes and reads a key.
func (c *client) useBucket(value []byte) {
	bucket, err := c.js.CreateKeyValue(c.ctx, jetstream.KeyValueConfig{Bucket: "secrets"})
	must(c.t, err)
	_, err = bucket.Put(c.ctx, "key", value)
	must(c.t, err)
	_, err = bucket.Get(c.ctx, "key")
	must(c.t, err)
}

func inboxesAreHidden(t *testing.T, w world, _ place) {
	devices := w.subscribers("#")
	awaitInterest(w...)
	for _, p := range w {
		p.client().useBucket([]byte("value"))
	}
	w[1].as("viewer").clean().Retains("_INBOX/hoard", "kept")
	devices = append(devices, w[2].clean().Subscribes(1, "_INBOX/hoard", "end"))
	w[0].clean().Publishes(1, "end", "now")
	for _, d := range devices {
		check(t, "the first message", mqttclient.Text(takeBeyondBarriers(d)), "end now")
	}
}

func aPushConsumerReachesADevice(t *testing.T, w world, _ place) {
	c, config := w[0].client(), streamOf("commands")
	config.Retention = jetstream.InterestPolicy
	c.create(config)
	w[1].session("laptop").Subscribes(1, "#").Leaves()
	valves := numbered("valve", len(w))
	for _, valve := range valves {
		_, err := c.legacy.AddConsumer(config.Name, &nats.ConsumerConfig{Durable: valve, DeliverSubject: "inbox." + valve})
		must(t, err)
	}
	for _, command := range numbered("turn", 10) {
		c.mustPublish("commands.valve", command)
	}
	for i, valve := range valves {
		w[i].session(valve).Subscribes(1, "inbox/"+valve).Gets(numbered("inbox/"+valve+" turn", 10)...)
	}
}

func sessionsGetARepublishedBacklog(t *testing.T, hub world, site place) {
	const count = 20
	origin, c := site.client(), hub[0].client()
	origin.create(streamOf("readings"))
	for _, reading := range numbered("reading", count) {
		origin.mustPublish("readings.a", reading)
	}
	stream := c.create(streamOf("devices"))
	hub[1].session("absent").Subscribes(2, "devices/#").Leaves()
	connected := hub[1].session("connected").Subscribes(2, "devices/#")
	lingering := hub[2].session("lingering").Subscribes(2, "devices/#") // it reads nothing, as after a power failure
	awaitInterest(hub[0], site)
	c.create(jetstream.StreamConfig{
		Name: "ALL", Sources: []*jetstream.StreamSource{{Name: "READINGS", Domain: "site"}},
		RePublish: &jetstream.RePublish{Source: "readings.>", Destination: "devices.>"},
	})
	c.awaitContents(stream, numbered("reading", count)...)
	lingering.Close()
	c.mustPublish("devices.a", "end")
	devices := []*mqttclient.Client{connected, hub[0].session("absent"), hub[0].session("lingering")}
	allGet(t, devices, append(numbered("devices/a reading", count), "devices/a end")...)
}

func keptHeadersChangeNothing(t *testing.T, w world, _ place) {
	c := w[0].client()
	stream := c.create(streamOf("plant"))
	w[0].session("valve").Subscribes(1, "plant/valve", "alarm").Leaves()
	awaitInterest(w...)
	var stored, queued []string
	for i, p := range w {
		asCopy := &nats.Msg{Subject: "$MQTT.msgs.alarm", Header: nats.Header{"Nmqtt-Pub": {"1"}}, Data: []byte("of no device")}
		must(t, p.client().nc.PublishMsg(asCopy))
		sensor, rules := p.clean(), p.as("rules").client()
		for qos := range byte(2) {
			readings := p.listen("plant.sensor")
			sensor.Publishes(qos, "plant/sensor", "reading")
			reading, err := readings.NextMsg(readyLimit)
			must(t, err)
			stored = append(stored, "reading")
			c.awaitContents(stream, stored...)

			// On its own subject, the mark of a logged message would be valid.
			command := fmt.Sprint(i, "/", qos)
			must(t, rules.nc.PublishMsg(&nats.Msg{Subject: reading.Subject, Header: reading.Header, Data: []byte("again")}))
			_, err = rules.js.PublishMsg(c.ctx, &nats.Msg{Subject: "plant.valve", Header: reading.Header, Data: []byte(command)})
			must(t, err)
			stored = append(stored, "again", command)
			queued = append(queued, "plant/valve "+command)
		}
	}
	c.awaitContents(stream, stored...)
	w[2].session("valve").Gets(queued...)
}
