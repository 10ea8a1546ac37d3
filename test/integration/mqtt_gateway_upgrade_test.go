package integration

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/servers/natsserver"
	"holdfast/test/tier"
)

func wantText(t *testing.T, text, part string) {
	t.Helper()
	if !strings.Contains(text, part) {
		t.Errorf("%q is missing in:\n%s", part, text)
	}
}

// awaitConverted waits until the streams of the gateway are gone, but for those that are named.
func awaitConverted(t *testing.T, app *client, left ...string) {
	t.Helper()
	eventually(t, readyLimit, "the conversion has not ended", func() error {
		var names []string
		for name := range app.legacy.StreamNames() {
			if strings.HasPrefix(name, "$MQTT_") {
				names = append(names, name)
			}
		}
		want := append([]string{"$MQTT_queue", "$MQTT_retained"}, left...)
		if !slices.Equal(slices.Sorted(slices.Values(names)), slices.Sorted(slices.Values(want))) {
			return fmt.Errorf("the streams are %q", names)
		}
		return nil
	})
}

// startFinalizing does not wait for the command, which is killed at the end of the test.
func (n *node) startFinalizing(t *testing.T) {
	finalize := exec.Command(program, "upgrade", "--finalize", "--yes", "--monitor", n.monitorAddress())
	must(t, finalize.Start())
	t.Cleanup(func() {
		finalize.Process.Kill()
		finalize.Wait()
	})
}

func TestMQTTDevicesLoseNothingInAnUpgrade(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 3)
	addresses, old := c.listenForMQTT(t, ""), previousRelease(t)
	for _, n := range c.nodes {
		n.program = old
	}
	c.startAtLevel7(t)
	persistent(t, addresses[c.nodes[0]], "absent").Subscribes(1, "doors/#", "+/1").Leaves()
	var acknowledged []string
	publish := func(device *mqttclient.Conn) error {
		payload := fmt.Sprint(len(acknowledged))
		err := device.Publish(mqttclient.Retained(1, "doors/1", payload))
		if err == nil {
			acknowledged = append(acknowledged, "doors/1 "+payload)
		}
		return err
	}
	runs := func(n *node, binary string) {
		n.stop(t)
		n.program = binary
		n.start(t)
		c.waitFormed(t)
		eventually(t, readyLimit, n.name+" does not answer", n.answers)
		device := persistent(t, addresses[n], "door")
		must(t, publish(device.Conn))
		device.Leaves()
	}
	runs(c.nodes[0], program)
	runs(c.nodes[0], old)
	for _, n := range c.nodes {
		runs(n, program)
	}

	leader := c.waitFormed(t)
	follower := c.others(leader)[0]
	if _, err := mqttclient.Dial(addresses[follower], mqttclient.Options{Version: packet.V5}); err == nil {
		t.Error("MQTT 5 works before the upgrade is finalized")
	}
	follower.says(t, readyLimit, "MQTT 5", "holdfast upgrade")
	wantText(t, follower.run(t, 0, "upgrade"), "devices reconnect once")

	// The device publishes until the finalization closes its connection.
	will := &packet.Will{Topic: "state/door", Payload: []byte("offline"), QoS: 1, Retain: true}
	device := mqttclient.Connect(t, addresses[follower], mqttclient.Options{ID: "door", Persistent: true, Will: will})
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		for publish(device.Conn) == nil {
		}
	}()
	follower.startFinalizing(t) // the power fails while it waits for the conversion
	<-closed
	leader.says(t, readyLimit, "converting the MQTT sessions")
	for _, n := range c.nodes {
		n.kill(t)
	}
	for _, n := range c.nodes {
		n.start(t)
	}
	awaitConverted(t, newClient(t, c.waitReady(t)))

	absent := mqttclient.Connect(t, addresses[follower], mqttclient.Options{Version: packet.V5, ID: "absent", Persistent: true})
	check(t, "the session is present", absent.SessionPresent, true)
	absent.Gets(acknowledged...)
	persistent(t, addresses[leader], "door").Publishes(1, "doors/2", "new")
	next := mqttclient.Text(absent.Take())
	if next == fmt.Sprint("doors/1 ", len(acknowledged)) { // it was stored, and its PUBACK was lost
		next = mqttclient.Text(absent.Take())
	}
	check(t, "the message behind the converted ones", next, "doors/2 new")
	absent.Subscribes(1, "state/+").Gets("state/door offline")
}

// The gateway checks the permission of a message with QoS 2 only at its PUBREL.
func TestConversionPublishesOnlyThePermittedHeldMessages(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	c := newCluster(t, 1)
	n := c.nodes[0]
	address := c.listenForMQTT(t, `no_auth_user: app
authorization { users: [{user: app, password: a}, {user: meter, password: m, permissions: {publish: {deny: "meters.other"}}}] }
`)[n]
	app := newClient(t, c.startAtLevel7(t))
	stream := app.create(jetstream.StreamConfig{Name: "METERS", Subjects: []string{"meters.>"}})
	login := mqttclient.Options{ID: "meter", Persistent: true, User: "meter", Password: "m"}
	sendAll := func(meter *mqttclient.Client, topics ...string) {
		for i, topic := range topics {
			p := mqttclient.Message(2, topic, topic)
			p.ID = uint16(i + 1)
			_, err := meter.Exchange(p, packet.PubRec)
			must(t, err)
		}
	}
	sendAll(mqttclient.Connect(t, address, login), "meters/own", "meters/other")
	n.run(t, 0, "upgrade", "--finalize", "--yes")
	awaitConverted(t, app, "$MQTT_qos2in")
	eventually(t, readyLimit, "the status does not name the held messages", func() error {
		if text := n.run(t, 0, "upgrade"); !strings.Contains(text, "2 messages with QoS 2") {
			return fmt.Errorf("it says %s", text)
		}
		return nil
	})

	heard, err := app.nc.SubscribeSync("meters.>")
	do(t, err, app.nc.Flush())
	meter := mqttclient.Connect(t, address, login)
	sendAll(meter, "meters/own") // as if the PUBREC had been lost
	_, err = meter.Exchange(&packet.Packet{Type: packet.PubRel, ID: 1}, packet.PubComp)
	must(t, err)
	check(t, "the stored messages", strings.Join(app.contents(stream), " "), "meters/own")
	m, err := heard.NextMsg(readyLimit)
	must(t, err)
	check(t, "the subject of the NATS message", m.Subject, "meters.own")
}

func TestTheGatewayOfALeafKeepsItsSessionsWhenTheHubIsFinalized(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	c := newCluster(t, 3)
	leaf, address := servers.Address(t), servers.Address(t)
	addresses := map[*node]string{}
	for i, n := range c.nodes {
		addresses[n] = servers.Address(t)
		listen := leaf
		if i > 0 {
			listen = servers.Address(t)
		}
		c.include = fmt.Sprintf("%smqtt { listen: %q }\n", servers.HubInclude(listen, ""), addresses[n])
		n.configure(t, c)
	}
	n := c.startAtLevel7(t)
	// The leaf has the name of a follower, whose own gateway has had a connection.
	namesake := c.others(c.waitFormed(t))[0]
	hub := place{t: t, mqtt: addresses[namesake], nats: namesake.clientURL()}
	s := natsserver.Start(t, fmt.Sprintf("server_name: %s\nleafnodes { remotes: [{url: 'nats://%s'}] }\nmqtt { listen: %q, js_domain: hub }\n",
		namesake.name, leaf, address))
	site := place{t: t, mqtt: address, nats: s.ClientURL()}
	awaitInterest(hub, site)
	site.session("at-leaf").Subscribes(1, "a").Leaves()
	site.session("cleaned").Subscribes(1, "a").Leaves()
	hub.session("at-hub").Subscribes(1, "a").Leaves()
	hub.session("abandoned").Subscribes(1, "a").Leaves()
	sender := site.session("sender")
	sender.Publishes(1, "a", "before")
	n.run(t, 0, "upgrade", "--finalize", "--yes")
	c.waitFormed(t).says(t, readyLimit, "kept the streams of the MQTT gateway")

	sender.Publishes(1, "a", "from the leaf") // before any device has connected to the broker
	atHub := hub.device(mqttclient.Options{Version: packet.V5, ID: "at-hub", Persistent: true})
	atHub.Gets("a before", "a from the leaf")
	hub.clean().Publishes(1, "a", "from the hub")
	site.session("at-leaf").Gets("a before", "a from the leaf", "a from the hub")
	site.device(mqttclient.Options{ID: "cleaned"}).Leaves()
	eventually(t, readyLimit, "a copy outlives its original", func() error {
		if list := n.run(t, 0, "sessions"); strings.Contains(list, "cleaned") {
			return fmt.Errorf("the sessions are:\n%s", list)
		}
		return nil
	})
	n.run(t, 0, "sessions", "delete", "abandoned", "--yes")
	stream, err := newClient(t, n).js.Stream(t.Context(), "$MQTT_msgs")
	must(t, err)
	check(t, "the consumers of the gateway's messages", stream.CachedInfo().State.Consumers, 1)
}

func TestMQTTSessionsAreMigratedFromNATSServerInSeveralRuns(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 1)
	// The source has the name of the member, as on a machine that keeps its name.
	old := natsEnd(t, fmt.Sprintf("server_name: %s\njetstream { store_dir: %q }\n", c.nodes[0].name, t.TempDir()), "")
	address := c.listenForMQTT(t, "")[c.nodes[0]]
	n := c.startFormed(t)
	run := func() ([]byte, error) {
		return exec.Command(program, "migrate", "--from", old.nats, "--server", n.clientURL()).CombinedOutput()
	}
	migrate := func(number int) {
		if out, err := run(); err != nil {
			t.Fatalf("run %d: %v\n%s", number, err, out)
		}
		eventually(t, readyLimit, "the sessions are not converted", func() error {
			if got := strings.Count(n.logSince(t, 0), "converted the MQTT sessions"); got < number {
				return fmt.Errorf("the log has %d conversions", got)
			}
			return nil
		})
	}
	old.session("doors").Subscribes(1, "doors/+").Leaves()
	old.session("cleaned").Subscribes(1, "doors/+").Leaves()
	sender := old.clean()
	sender.Retains("doors/1", "first")
	sender.Retains("cleared/1", "stale")
	sender.Retains("kept/1", "old")
	migrate(1)
	sender.Retains("doors/1", "second")
	migrate(2)
	sender.Retains("cleared/1", "")
	migrate(3)

	atTarget := persistent(t, address, "sender")
	atTarget.Publishes(1, "doors/3", "between the runs")
	old.device(mqttclient.Options{ID: "cleaned"}).Leaves()
	if out, err := run(); err == nil || !strings.Contains(string(out), "delete the stream at the target") {
		t.Fatalf("a run into a stream with its own message: %v\n%s", err, out)
	}
	must(t, newClient(t, n).js.DeleteStream(t.Context(), "$MQTT_msgs"))
	migrate(4)
	if list := n.run(t, 0, "sessions"); strings.Contains(list, "cleaned") {
		t.Errorf("a session has outlived its original:\n%s", list)
	}

	doors := persistent(t, address, "doors")
	doors.Gets("doors/1 first", "doors/1 second", "doors/3 between the runs")
	atTarget.Publishes(1, "doors/2", "new")
	doors.Gets("doors/2 new")
	doors.Subscribes(0, "cleared/1").Subscribes(0, "kept/1").Gets("kept/1 old")
	doors.Subscribes(0, "doors/1").Gets("doors/1 second")
}

func TestFinalizingRefusesToShortenAnMQTTQueue(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	c := newCluster(t, 1)
	n, address := c.nodes[0], c.listenForMQTT(t, "")[c.nodes[0]]
	c.startAtLevel7(t)
	persistent(t, address, "abandoned").Subscribes(1, "#").Leaves()
	persistent(t, address, "absent").Subscribes(1, "a").Leaves()
	persistent(t, address, "fits").Subscribes(1, "b").Leaves()
	sender := persistent(t, address, "sender")
	for _, payload := range []string{"1", "2", "3"} {
		sender.Publishes(1, "a", payload)
	}
	sender.Publishes(1, "b", "4")
	c.configureAll(t, c.include, "\n[mqtt]\nmax_queued_messages = 2\n")
	n.run(t, 0, "reload")

	wantWords(t, n.run(t, 1, "upgrade", "--finalize", "--yes"),
		`"abandoned" has 4 messages`, `"absent" has 3 messages`, "let the devices connect", "max_queued_messages", "clean session", "--allow-loss")
	wantWords(t, n.run(t, 0, "upgrade"), "level 7", "cannot be finalized yet", `"absent" has 3 messages`)
	mqttclient.Connect(t, address, mqttclient.Options{ID: "abandoned"}).Leaves()
	plan := n.run(t, 0, "upgrade", "--finalize", "--yes", "--allow-loss")
	wantText(t, plan, `"absent" has 3 messages`)
	if strings.Contains(plan, "abandoned") || strings.Contains(plan, "fits") {
		t.Errorf("the plan names a session that loses nothing:\n%s", plan)
	}
	awaitConverted(t, newClient(t, n))
	persistent(t, address, "absent").Gets("a 2", "a 3")
	persistent(t, address, "fits").Gets("b 4")
}

// The archive's interval is longer than the conversion.
func TestAFinalizedUpgradeHasItsSessionsAndSurvivesABlackout(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	c := newRAMDiskCluster(t, 1).configureAll(t, "", "\n[archive]\ndir = \"archive\"\ninterval = \"8s\"\n")
	n, address := c.nodes[0], c.listenForMQTT(t, "")[c.nodes[0]]
	c.startAtLevel7(t)
	app := newClient(t, n)
	app.create(streamOf("orders"))
	persistent(t, address, "lamp").Subscribes(1, "orders/lamp").Leaves()
	wantText(t, n.run(t, 0, "upgrade", "--finalize", "--yes"), "the upgrade is finalized")
	app.mustPublish("orders.lamp", "first")
	persistent(t, address, "lamp").Gets("orders/lamp first")

	n.kill(t)
	n.wipe(t)
	wantText(t, c.startFormed(t).run(t, 0, "upgrade"), "level "+newLevel)
}

func TestMQTTSessionsOfAnOldBackupOrArchiveAreConverted(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	old := newCluster(t, 1)
	old.stan = archiveTable
	writer, address := old.nodes[0], old.listenForMQTT(t, "")[old.nodes[0]]
	writer.program = previousRelease(t)
	fillMQTT(t, newClient(t, old.startAtLevel7(t)), address)
	backup := filepath.Join(t.TempDir(), "backup")
	if out, err := exec.Command(writer.program, "backup", "--monitor", writer.monitorAddress(), "--file", backup).CombinedOutput(); err != nil {
		t.Fatalf("backup: %v\n%s", err, out)
	}
	writer.wantStatusText(t, "archive (dir): up to ", true)
	writer.stop(t)

	for flag, source := range map[string]string{"--file": backup, "--archive": writer.path("archive")} {
		t.Run(flag, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 1)
			n, address := c.nodes[0], c.listenForMQTT(t, "")[c.nodes[0]]
			mustPipe(t, "restore", flag, source, "-c", n.path("holdfast.toml"))
			app := newClient(t, c.startFormed(t))
			wantText(t, n.run(t, 0, "upgrade"), ": level 7")
			n.run(t, 0, "upgrade", "--finalize", "--yes")
			awaitConverted(t, app, "$MQTT_qos2in") // it has the message without a PUBREL
			verifyMQTT(t, app, address)
			awaitKeptRetained(t, address)
		})
	}
}

func TestTheGatewayOfAHubKeepsItsSessionsWhenTheSiteIsFinalized(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	c := newCluster(t, 1)
	n, leaf, address := c.nodes[0], servers.Address(t), servers.Address(t)
	s := natsserver.Start(t, fmt.Sprintf("server_name: %s\nleafnodes { listen: %q }\nmqtt { listen: %q, js_domain: site }\n", n.name, leaf, address))
	hub := place{t: t, mqtt: address, nats: s.ClientURL()}
	site := place{t: t, mqtt: c.listenForMQTT(t, servers.SiteInclude(leaf, ""))[n]}
	site.nats = c.startAtLevel7(t).clientURL()
	awaitInterest(hub, site)
	hub.session("absent").Subscribes(1, "a").Leaves()
	sender := hub.session("sender")
	sender.Publishes(1, "a", "before")
	n.run(t, 0, "upgrade", "--finalize", "--yes")
	n.says(t, readyLimit, "converted the MQTT sessions")
	hub.session("absent").Gets("a before")
}

func TestTheLimitOfRetainedMessagesIsNamedBeforeAndAfterFinalizing(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	c := newCluster(t, 1)
	n, address := c.nodes[0], c.listenForMQTT(t, "")[c.nodes[0]]
	c.startAtLevel7(t)
	sender := mqttclient.Connect(t, address, mqttclient.Options{ID: "sender"})
	for _, topic := range []string{"a", "b", "c"} {
		sender.Retains(topic, strings.Repeat(".", 400_000))
	}
	c.configureAll(t, c.include, "\n[mqtt]\nmax_queued_mb = 1\n")
	n.run(t, 0, "reload")
	const warning = "there are 3 retained messages"
	wantText(t, n.run(t, 0, "upgrade", "--finalize", "--yes"), warning)
	awaitConverted(t, newClient(t, n))
	n.wantStatusText(t, warning, true)
	mqttclient.Connect(t, address, mqttclient.Options{ID: "sender"}).Retains("a", "")
	n.wantStatusText(t, "refuses new retained topics", false)
}

func TestFinalizingAgainWaitsForTheConversion(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	c := newCluster(t, 1)
	n, address := c.nodes[0], c.listenForMQTT(t, "")[c.nodes[0]]
	c.startAtLevel7(t)
	persistent(t, address, "lamp").Subscribes(1, "a").Leaves()
	n.startFinalizing(t)
	eventually(t, readyLimit, "the level is not raised", func() error {
		var status struct{ Level int }
		if err := n.member().Get("/status", &status); err != nil || status.Level < 8 {
			return fmt.Errorf("it is %d: %v", status.Level, err)
		}
		return nil
	})
	n.run(t, 0, "upgrade", "--finalize", "--yes")
	wantText(t, n.logSince(t, 0), "converted the MQTT sessions")
}

// Any member may lead during the conversion.
func TestFinalizingCountsWithTheLowestLimitOfAllMembers(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	c := newCluster(t, 3)
	address := c.listenForMQTT(t, "")[c.nodes[0]]
	c.startAtLevel7(t)
	persistent(t, address, "absent").Subscribes(1, "a").Leaves()
	sender := persistent(t, address, "sender")
	for _, payload := range []string{"1", "2", "3"} {
		sender.Publishes(1, "a", payload)
	}
	asked, other := c.nodes[0], c.nodes[2]
	c.stan = "\n[mqtt]\nmax_queued_messages = 2\n"
	other.configure(t, c)
	other.run(t, 0, "reload")
	eventually(t, readyLimit, "the other member's limit does not count", func() error {
		if out := asked.run(t, 0, "upgrade"); !strings.Contains(out, `"absent" has 3 messages`) {
			return errors.New(out)
		}
		return nil
	})
	wantWords(t, asked.run(t, 1, "upgrade", "--finalize", "--yes"), "a queue takes 2 messages", "on every member")
}

func TestAMigrationFailsWhileItShortensAnMQTTQueue(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 1)
	old := natsEnd(t, fmt.Sprintf("jetstream { store_dir: %q }\n", t.TempDir()), "")
	address := c.listenForMQTT(t, "")[c.nodes[0]]
	n := c.configureAll(t, c.include, "\n[mqtt]\nmax_queued_messages = 2\n").startFormed(t)
	old.session("absent").Subscribes(1, "a").Leaves()
	sender := old.clean()
	for _, payload := range []string{"1", "2", "3"} {
		sender.Publishes(1, "a", payload)
	}
	migrate := func(wantCode int) string {
		t.Helper()
		e := runToEnd(t, nil, "migrate", "--from", old.nats, "--server", n.clientURL())
		if e.code != wantCode {
			t.Fatalf("exit code %d, want %d:\n%s", e.code, wantCode, e.output)
		}
		return e.output
	}
	for range 2 {
		wantWords(t, migrate(1), `"absent"`, "max_queued_messages")
	}
	c.configureAll(t, c.include, "\n[mqtt]\nmax_queued_messages = 3\n")
	n.run(t, 0, "reload")
	migrate(0)
	persistent(t, address, "absent").Gets("a 1", "a 2", "a 3")
}
