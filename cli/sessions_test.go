package cli

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/wait"
)

// deviceSite is a cluster with two accounts and small queues, as seen from one follower.
type deviceSite struct {
	*inprocess.Node
	t       *testing.T
	cluster inprocess.Cluster
	mqtt    string

	addresses map[*inprocess.Node]string // of MQTT
}

func siteAccounts(sensorMayPublish string) string {
	return fmt.Sprintf(`jetstream { max_file_store: 32MB }
accounts {
  PLANT { jetstream: enabled, users: [{user: plant, password: p}, {user: sensor, password: p, permissions: {publish: %q}}] }
  SHOP { jetstream: enabled, users: [{user: shop, password: p}] }
}
`, sensorMayPublish)
}

func startDeviceSite(t *testing.T) *deviceSite {
	s := &deviceSite{t: t}
	s.cluster = inprocess.NewCluster(t, servers.Cluster{Settings: "findings_after = '1s'\n", Include: siteAccounts("plant.>")}, 3)
	addresses := map[*inprocess.Node]string{}
	for _, n := range s.cluster {
		addresses[n] = servers.Address(t)
		n.Member.Include = fmt.Sprintf("mqtt { listen: %q }\n", addresses[n])
	}
	s.cluster.Configure()
	s.cluster.Start()
	s.Node = s.cluster.Without(s.cluster.Leader())[0]
	s.mqtt, s.addresses = addresses[s.Node], addresses
	return s
}

func (s *deviceSite) connect(user string, o mqttclient.Options) *mqttclient.Client {
	o.User, o.Password, o.Version = user, "p", packet.V5
	return mqttclient.Connect(s.t, s.mqtt, o)
}

// run runs a subcommand, and checks its exit code and its output.
func (s *deviceSite) run(wantCode int, words []string, texts ...string) string {
	s.t.Helper()
	at := slices.IndexFunc(append(words, "-"), func(word string) bool { return strings.HasPrefix(word, "-") })
	code, out := holdfast(slices.Concat(words[:at], []string{"--monitor", s.MonitorAddr().String()}, words[at:])...)
	if code != wantCode || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out, text) }) {
		s.t.Fatalf("holdfast %q: exit code %d, want %d and %q\n%s", words, code, wantCode, texts, out)
	}
	return out
}

// awaitOnly waits until the only finding has a kind and these texts in its cause, and returns its remedy.
func (s *deviceSite) awaitOnly(kind string, texts ...string) (remedy string) {
	s.t.Helper()
	wait.For(s.t, servers.Timeout, "the finding "+kind, func() error {
		status := s.Status()
		all := status.Findings
		if len(all) != 1 || all[0].Kind != kind || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(all[0].Cause, text) }) {
			return fmt.Errorf("the findings are %+v", all)
		}
		if status.Verdict.State == "healthy" {
			s.t.Errorf("healthy with %+v", all)
		}
		remedy = all[0].Remedy
		return nil
	})
	return remedy
}

func (s *deviceSite) awaitNoFinding() {
	s.t.Helper()
	wait.Until(s.t, servers.Timeout, "the end of all findings", func() bool { return len(s.Status().Findings) == 0 })
}

func (s *deviceSite) carryOut(remedy string) {
	s.t.Helper()
	s.carryOutWith(remedy, "the session is deleted")
}

// carryOutWith lets a shell split the first command of a remedy, runs it, and checks its output.
func (s *deviceSite) carryOutWith(remedy, want string) {
	s.t.Helper()
	_, command, _ := strings.Cut(remedy, "run `")
	out, err := exec.Command("bash", "-c", `printf '%s\n' `+strings.Split(command, "`")[0]).Output()
	if err != nil {
		s.t.Fatal(err)
	}
	words := strings.Split(strings.TrimSuffix(string(out), "\n"), "\n")
	s.run(0, slices.Insert(words[1:], 2, "--yes"), want)
}

func TestAnAbsentSessionIsNamedBeforeAndAfterItsLosses(t *testing.T) {
	t.Parallel()
	s := startDeviceSite(t)
	s.run(0, []string{"sessions"}, "there are no MQTT sessions")
	s.run(0, []string{"sessions", "--account", "PLANT"}, "there are no MQTT sessions")
	s.run(exitFailed, []string{"sessions", "--account", "NOPE"}, `no account "NOPE"`)
	const laptop = "-Ann's laptop"
	s.connect("plant", mqttclient.Options{ID: laptop, Persistent: true}).Subscribes(1, "plant/+").Leaves()
	namesake := s.connect("shop", mqttclient.Options{ID: laptop, Persistent: true})
	s.run(0, []string{"sessions"}, "PLANT", `'-Ann'\''s laptop'`, "absent since", "plant/+", "SHOP", "connected since", "24h0m0s after")
	s.run(exitFailed, []string{"sessions", "show", "--", laptop}, "add --account PLANT or --account SHOP")
	s.run(exitFailed, []string{"sessions", "delete", "nobody", "--yes"}, `no MQTT session with the client ID "nobody"`)

	var session struct {
		Queue struct {
			MaxBytes int `json:"max_bytes"`
		}
	}
	if err := json.Unmarshal([]byte(s.run(0, []string{"sessions", "show", "--json", "--account", "PLANT", "--", laptop})), &session); err != nil {
		t.Fatal(err)
	}
	sensor := s.connect("sensor", mqttclient.Options{ID: "sensor-7"})
	fill := func(tenths int) {
		for range tenths {
			sensor.Publishes(1, "plant/a", strings.Repeat("x", session.Queue.MaxBytes/10))
		}
	}
	fill(7)
	s.awaitOnly("mqtt_queue_filling", laptop, "7 messages")
	fill(4)
	s.awaitOnly("mqtt_lost_messages", laptop, "has lost 2 messages to full_queue")
	s.run(0, []string{"losses"}, laptop, "has lost 2 messages to full_queue")

	s.run(0, []string{"losses", "--clear", "--yes"})
	s.awaitOnly("mqtt_queue_filling", laptop)
	fill(1)
	s.carryOut(s.awaitOnly("mqtt_lost_messages", "has lost 1 message to"))
	if out := s.run(0, []string{"sessions"}, "shop"); strings.Contains(out, "plant") {
		t.Errorf("the session is still listed:\n%s", out)
	}
	s.awaitNoFinding()

	s.connect("plant", mqttclient.Options{ID: "tool", Persistent: true}).Subscribes(1, "plant/+").Leaves()
	fill(6)
	s.carryOut(s.awaitOnly("mqtt_queue_filling", `"tool"`))
	s.awaitNoFinding()

	s.run(0, []string{"sessions", "delete", "--yes", "--", laptop}, "Its connection will be closed")
	if err := namesake.Ends(); err != (mqttclient.Refusal{Reason: packet.AdministrativeAction}) {
		t.Errorf("the connection of a deleted session ends with %v", err)
	}
}

func TestTheSessionsShowTheQueueAndTheLossesOfTheirGroup(t *testing.T) {
	t.Parallel()
	s := &deviceSite{t: t, mqtt: servers.Address(t)}
	s.Node = inprocess.Start(t, servers.Cluster{
		Settings: fmt.Sprintf("mqtt = { listen = %q, max_queued_messages = 10 }\n", s.mqtt), Include: siteAccounts("plant.>"),
	})
	for _, id := range []string{"w1", "w2"} {
		s.connect("plant", mqttclient.Options{ID: id, Persistent: true}).Subscribes(1, "$share/g/plant/#").Leaves()
	}
	wait.Until(t, servers.Timeout, "both members are absent", func() bool { return strings.Count(s.run(0, []string{"sessions"}), "absent") == 2 })
	sensor := s.connect("sensor", mqttclient.Options{ID: "sensor-7"})
	for range 15 {
		sensor.Publishes(1, "plant/a", "x")
	}
	const line = "the shared subscription '$share/g/plant/#' of account PLANT has 10 queued messages for all its members, and has lost 5\n"
	if out := s.run(0, []string{"sessions"}); strings.Count(out, line) != 1 {
		t.Errorf("want the group once:\n%s", out)
	}
	s.run(0, []string{"sessions", "show", "w1"}, line)

	s.run(0, []string{"sessions", "delete", "w1", "--yes"})
	if out := s.run(0, []string{"sessions", "show", "w2"}, "queue: 10 of", "has lost 5 messages"); strings.Contains(out, line) {
		t.Errorf("the last member counts the queue twice:\n%s", out)
	}
}

func TestRefusedClientsMakeOneFinding(t *testing.T) {
	t.Parallel()
	s := startDeviceSite(t)
	for i := range 5 {
		if s.connect("sensor", mqttclient.Options{ID: fmt.Sprint("lamp-", i)}).Publish(mqttclient.Message(1, "lamps/hall", "on")) == nil {
			t.Fatal("a forbidden publish was acknowledged")
		}
	}
	remedy := s.awaitOnly("mqtt_refused", `"lamp-0", "lamp-1", "lamp-2" and 2 more`, "5 times because the user may not publish the topic")
	if !strings.Contains(remedy, `topic "lamps/hall" to the publish of the user "sensor"`) {
		t.Errorf("the remedy is %q", remedy)
	}
	s.Description.Include = siteAccounts("lamps.hall")
	s.cluster.Configure()
	for _, n := range s.cluster {
		if err := n.Reload(); err != nil {
			t.Fatal(err)
		}
	}
	s.connect("sensor", mqttclient.Options{ID: "lamp-0"}).Publishes(1, "lamps/hall", "on")
	s.run(0, []string{"losses", "--clear", "--yes"}, `"lamp-4"`)
	s.awaitNoFinding()
}
