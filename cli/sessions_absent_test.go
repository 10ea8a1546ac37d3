package cli

import (
	"fmt"
	"strings"
	"testing"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/wait"
)

func startLoneDeviceSite(t *testing.T, include string) *deviceSite {
	s := &deviceSite{t: t, mqtt: servers.Address(t)}
	settings := fmt.Sprintf("findings_after = '1s'\nmqtt = { listen = %q, max_queued_messages = 2 }\n", s.mqtt)
	s.cluster = inprocess.NewCluster(t, servers.Cluster{Settings: settings, Include: include}, 1)
	s.cluster.Configure()
	s.cluster.Start()
	s.Node = s.cluster[0]
	return s
}

func (s *deviceSite) awaitAbsent(sessions int) {
	s.t.Helper()
	wait.Until(s.t, servers.Timeout, "the absent sessions", func() bool {
		return strings.Count(s.run(0, []string{"sessions"}), "absent since") == sessions
	})
}

func TestAbsentSessionsAreDeletedByAPattern(t *testing.T) {
	t.Parallel()
	s := startLoneDeviceSite(t, siteAccounts("plant.>"))
	for _, id := range []string{"tool.1", "tool.2/x", "toolbox"} {
		s.connect("plant", mqttclient.Options{ID: id, Persistent: true}).Subscribes(1, "plant/+").Leaves()
	}
	s.connect("plant", mqttclient.Options{ID: "tool.3", Persistent: true})
	s.awaitAbsent(3)
	s.run(exitUsage, strings.Fields("sessions delete --yes"), "either a client ID")
	s.run(exitUsage, strings.Fields("sessions delete toolbox --absent 1h --yes"), "either a client ID")
	s.run(0, strings.Fields("sessions delete --absent 7d --yes"), "nothing was deleted")
	s.run(exitUsage, strings.Fields("sessions delete --absent= --yes"), "must be a duration")
	s.run(0, strings.Fields("sessions delete --match * --account SHOP --yes"), "nothing was deleted")
	s.run(0, strings.Fields("sessions delete --match tool.* --yes"), "tool.2/x", "with 2 subscriptions", "deleted sessions: 2")
	s.run(0, []string{"sessions"}, "toolbox", "tool.3")
	s.awaitAbsent(1)

	for _, id := range []string{"a1", "a2", "b1", "b2"} {
		s.connect("plant", mqttclient.Options{ID: id, Persistent: true}).Subscribes(1, "$share/g/plant/+").Leaves()
	}
	s.awaitAbsent(5)
	s.connect("sensor", mqttclient.Options{ID: "sensor"}).Publishes(1, "plant/a", "job")
	s.run(0, strings.Fields("sessions delete --match a? --yes"), "2 subscriptions, 0 queued messages")
	s.run(0, strings.Fields("sessions delete --match b? --yes"), "2 subscriptions, 1 queued message")
}

func TestAnAbsentWorkerWithQoS2IsNamed(t *testing.T) {
	t.Parallel()
	s := startLoneDeviceSite(t, siteAccounts("plant.>"))
	crashed := s.connect("plant", mqttclient.Options{ID: "crashed", Persistent: true}).Subscribes(2, "$share/g/plant/#")
	s.connect("sensor", mqttclient.Options{ID: "sensor"}).Publishes(2, "plant/a", "job")
	sure(crashed.Next(packet.Publish))
	crashed.Close()
	s.connect("plant", mqttclient.Options{ID: "live", Persistent: true}).Subscribes(2, "$share/g/plant/#")
	s.awaitOnly("mqtt_stranded_messages", `"crashed"`, "1 message")
	s.connect("plant", mqttclient.Options{ID: "crashed", Persistent: true}).Gets("plant/a job")
	s.awaitNoFinding()
}

func TestTheRemedyForMessagesThatANewUserLeavesBehindKeepsItsSubscriptions(t *testing.T) {
	t.Parallel()
	s := startLoneDeviceSite(t, "authorization { users: [{user: old, password: p}, {user: new, password: p, permissions: {subscribe: {deny: t.cmd}}}] }\n")
	valve := mqttclient.Options{ID: "valve", Persistent: true}
	s.connect("old", valve).Subscribes(1, "t/#").Leaves()
	plant := s.connect("old", mqttclient.Options{ID: "plant"})
	plant.Publishes(1, "t/cmd", "open")
	s.connect("new", valve).Subscribes(1, "news").Leaves()
	remedy := s.awaitOnly("mqtt_left_messages", `"valve"`, `"valve$user:new"`, "1 waiting message")
	equal(t, "the remedy names the user", strings.Contains(remedy, `connect it once as the user "old"`), true)
	s.connect("old", valve).Gets("t/cmd open")
	s.awaitNoFinding()
	moved := s.connect("new", valve)
	plant.Publishes(1, "news", "1")
	moved.Gets("news 1")
}

func TestBothSessionsOfAMovedDeviceAreNamedWhileTheyQueueForNobody(t *testing.T) {
	t.Parallel()
	s := startLoneDeviceSite(t, "authorization { users: [{user: old, password: p}, {user: new, password: p, permissions: {subscribe: {deny: t.secret}}}] }\n")
	valve := mqttclient.Options{ID: "valve", Persistent: true}
	s.connect("old", valve).Subscribes(1, "t/#").Leaves()
	s.connect("new", valve).Subscribes(1, "news").Leaves()
	s.connect("old", valve) // the common session is in use, as it is with release 1.1
	plant := s.connect("old", mqttclient.Options{ID: "plant"})
	plant.Publishes(1, "news", "1")
	s.awaitOnly("mqtt_left_messages", `"valve$user:new"`, "1 waiting message", `the other session "valve"`)
	moved := s.connect("new", valve)
	moved.Gets("news 1")
	s.awaitNoFinding()

	s.connect("old", valve).Leaves()
	plant.Publishes(1, "t/cmd", "2")
	moved.Gets("t/cmd 2")
	s.carryOut(s.awaitOnly("mqtt_left_messages", "1 waiting message", `the other session "valve$user:new"`))
	s.awaitNoFinding()
}

func TestAReloadOfTheUsersReachesQueuesAndWills(t *testing.T) {
	t.Parallel()
	const users = "authorization { users: [{user: plant, password: p}, %s] }\n"
	const before = "{user: valve, password: p, permissions: {subscribe: {deny: t.busy}}}, {user: gone, password: p}"
	s := startLoneDeviceSite(t, fmt.Sprintf(users, before))
	s.connect("valve", mqttclient.Options{ID: "valve", Persistent: true}).Subscribes(1, "t/#").Leaves()
	s.connect("gone", mqttclient.Options{ID: "gone", Persistent: true, Will: &packet.Will{Topic: "t/will", Payload: []byte("x"), QoS: 1}})
	plant := s.connect("plant", mqttclient.Options{ID: "plant"})
	plant.Publishes(1, "t/cmd", "open")
	for range 3 {
		plant.Publishes(1, "t/busy", "forbidden")
	}
	s.Description.Include = fmt.Sprintf(users, "{user: valve, password: p}")
	s.cluster.Configure()
	if err := s.Reload(); err != nil {
		t.Fatal(err)
	}
	s.awaitAbsent(2)
	plant.Publishes(1, "t/busy", "permitted")
	s.connect("valve", mqttclient.Options{ID: "valve", Persistent: true}).Gets("t/cmd open", "t/busy permitted")
}

func TestALongestAbsenceNeedsConsentIfItEndsSessions(t *testing.T) {
	k := newKeyTrial(t)
	nodeWithAQueue(k)
	file := " -c " + k.node.File
	k.edit(k.node, "mqtt.max_session_absence = '1s'")
	wait.Until(t, servers.Timeout, "the session to be absent for a second", func() bool {
		_, out := holdfast("check", "-c", k.node.File)
		return strings.Contains(out, "would end MQTT sessions")
	})
	expect(t, "reload"+file, exitFailed, "would end MQTT sessions")
	expect(t, "reload --allow-loss"+file, 0)
	wait.Until(t, servers.Timeout, "the ledger to list the session", func() bool {
		_, out := holdfast("losses", "--monitor", k.node.MonitorAddr().String())
		return strings.Contains(out, `"valve"`) && strings.Contains(out, "has expired as intended")
	})
}

func TestTheGatewaysInactiveThresholdLeadsToTheLongestAbsence(t *testing.T) {
	s := startLoneDeviceSite(t, "mqtt { consumer_inactive_threshold: '48h' }\n")
	expect(t, "check -c "+s.File, 0, `set max_session_absence = "48h0m0s"`)
}

func TestTheQueueThatADeviceWithACleanSessionLeavesBehindIsNamed(t *testing.T) {
	t.Parallel()
	s := startLoneDeviceSite(t, "authorization { users: [{user: old, password: p}, {user: new, password: p, permissions: {subscribe: {deny: t.secret}}}] }\n")
	s.connect("old", mqttclient.Options{ID: "valve", Persistent: true}).Subscribes(1, "t/#").Leaves()
	moved := s.connect("new", mqttclient.Options{ID: "valve"}).Subscribes(1, "t/cmd")
	s.connect("old", mqttclient.Options{ID: "plant"}).Publishes(1, "t/cmd", "open")
	moved.Gets("t/cmd open")
	s.carryOut(s.awaitOnly("mqtt_left_messages", "1 waiting message", `the other session "valve$user:new"`))
	s.awaitNoFinding()
}

func TestASeparateSessionThatNoUserMayInheritIsNamed(t *testing.T) {
	t.Parallel()
	const user = "{user: %[1]s, password: p, permissions: {subscribe: %[1]s}}\n"
	s := startLoneDeviceSite(t, "authorization { users: ["+fmt.Sprintf(user, "a")+fmt.Sprintf(user, "b")+fmt.Sprintf(user, "c")+"] }\n")
	for _, name := range []string{"a", "b", "c"} {
		s.connect(name, mqttclient.Options{ID: "valve", Persistent: true}).Subscribes(1, name).Leaves()
	}
	s.connect("a", mqttclient.Options{ID: "plant"}).Publishes(1, "b", "open")
	s.carryOut(s.awaitOnly("mqtt_left_messages", `"valve$user:b"`, "1 waiting message", `the other session "valve$user:c"`))
	s.awaitNoFinding()
}
