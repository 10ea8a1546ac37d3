package clients

import (
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"

	"holdfast/test/servers"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

const movePage = "mosquitto.md"

// movedSite is a site of one member after the first two steps of the page.
type movedSite struct {
	*site
	host, port string // for MQTT
	// local puts that address into a text of the page.
	local *strings.Replacer
	// advice is the output of init.
	advice string
}

func newMovedSite(t *testing.T) *movedSite {
	s := &movedSite{site: newSite(t)}
	m := &servers.Member{Name: "n1"}
	must(t, m.ChooseLoopback())
	s.host, s.port, _ = net.SplitHostPort(address(m, mqttPort))
	s.local = strings.NewReplacer("10.0.0.1", s.host, "8883", s.port, "/etc/mosquitto", s.Folder)

	command, _, _ := strings.Cut(recipe(t, movePage, "holdfast init"), "n1=")
	s.advice = s.run(t, command+"n1="+m.Address(servers.MeshPort))
	s.run(t, recipe(t, movePage, "holdfast user add"))
	must(t, os.WriteFile(s.path("nats.conf"), []byte(recipe(t, movePage, "no_auth_user")), 0o600))
	// Another test may have the monitor's port on 127.0.0.1.
	s.replaceIn(t, "n1/holdfast.toml", "[monitor]\nlisten = \"127.0.0.1", "[monitor]\nlisten = \""+s.host)
	s.startAt(t, servers.Here(), "n1.log", holdfast(), "run", "-c", "n1/holdfast.toml")
	s.run(t, "holdfast health -c n1/holdfast.toml --wait 1m")
	return s
}

// client returns a command line for one of Mosquitto's clients. The user "" has no login.
func (s *movedSite) client(program, user, words string) string {
	line := fmt.Sprintf("%s -h %s -p %s --cafile ca.pem %s", program, s.host, s.port, words)
	if user != "" {
		line += fmt.Sprintf(` -u %[1]s -P "$(cat clients/%[1]s.password)"`, user)
	}
	return line
}

// retained returns the sorted lines "TOPIC PAYLOAD" of so many retained messages.
func (s *movedSite) retained(t *testing.T, user, filter string, count int) []string {
	t.Helper()
	out := s.run(t, s.client("mosquitto_sub", user, fmt.Sprintf("-t '%s' --retained-only -v -W 60 -C %d", filter, count)))
	return slices.Sorted(strings.SplitSeq(strings.TrimSpace(out), "\n"))
}

func TestASiteMovesFromMosquittoAsTheManualSays(t *testing.T) {
	tier.Long(t)
	broker := tier.Program(t, "mosquitto", root+".tools/mosquitto/usr/sbin/mosquitto")
	tier.Program(t, "mosquitto_sub")
	t.Parallel()
	s := newMovedSite(t)
	t.Run("the bridge copies the retained messages", func(t *testing.T) { s.checkBridge(t, broker) })
	t.Run("the users have the rights of the ACL", s.checkRights)
	t.Run("the commands that init prints work", func(t *testing.T) {
		_, commands, _ := strings.Cut(s.advice, "and publish:\n")
		s.run(t, regexp.MustCompile(`-m open\n$`).ReplaceAllString(commands, "-m open -r"))
		if got := s.retained(t, "device", "sensors/door", 1); got[0] != "sensors/door open" {
			t.Errorf("received %q after:\n%s", got, commands)
		}
	})
}

func (s *movedSite) checkBridge(t *testing.T, broker string) {
	listener := servers.Address(t)
	host, port, _ := net.SplitHostPort(listener)
	// Without the first line, a broker that root starts changes to an account that may not read the site's files.
	settings := fmt.Sprintf("user root\nlistener %s %s\nallow_anonymous true\npersistence true\npersistence_location %s/\n", port, host, s.Folder)
	run := func(settings string) (*program, *paho.Client) {
		must(t, os.WriteFile(s.path("mosquitto.conf"), []byte(settings), 0o600))
		running := start(t, nil, broker, "-c", s.path("mosquitto.conf"))
		var conn net.Conn
		running.await("its port", func() (err error) { conn, err = net.Dial("tcp", listener); return err })
		t.Cleanup(func() { conn.Close() })
		client := paho.NewClient(paho.ClientConfig{Conn: packets.NewThreadSafeConn(conn), PacketTimeout: servers.Timeout})
		_, err := client.Connect(t.Context(), &paho.Connect{ClientID: "publisher", CleanStart: true})
		must(t, err)
		return running, client
	}
	var want []string
	retain := func(client *paho.Client, topic string, qos byte) {
		payload := fmt.Sprint(len(want))
		_, err := client.Publish(t.Context(), &paho.Publish{Topic: topic, QoS: qos, Retain: true, Payload: []byte(payload)})
		must(t, err)
		want = append(want, topic+" "+payload)
	}

	old, client := run(settings)
	for i, topic := range []string{"lamps/Living room", "/rooted", "firmware/v1.2", "gaps//and/", "küche/licht", "single"} {
		retain(client, topic, byte(i%3))
	}
	for i := range 1200 { // more than Mosquitto queues by default
		retain(client, fmt.Sprint("meters/", i), 1)
	}
	must(t, old.command.Process.Signal(os.Interrupt))
	old.succeeds()

	bridge := strings.Replace(s.local.Replace(recipe(t, movePage, "connection holdfast")), "PASSWORD", s.login(t, "bridge").password, 1)
	_, client = run(settings + bridge)
	retain(client, "after/the/restart", 1)
	count := s.local.Replace(recipe(t, movePage, "wc -l"))
	wait.For(t, servers.Timeout, "the retained messages", func() error {
		if out := s.run(t, count); !slices.Contains(strings.Fields(out), fmt.Sprint(len(want))) {
			return fmt.Errorf("the count is %q, want %d", out, len(want))
		}
		return nil
	})
	s.replaceIn(t, "site.toml", `name = "bridge"`, `name = "other"`) // the messages must outlast their publisher
	s.run(t, "holdfast reload -c n1/holdfast.toml")
	slices.Sort(want)
	if got := s.retained(t, "dashboard", "#", len(want)); !slices.Equal(got, want) {
		t.Errorf("the retained messages are %q, want %q", got, want)
	}
}

func (s *movedSite) checkRights(t *testing.T) {
	for _, c := range []struct {
		user, topic string
		isAllowed   bool
	}{
		{"boiler", "sensors/boiler", true},
		{"boiler", "sensors/boiler/heat", true},
		{"boiler", "sensors/pump", false},
		{"dashboard", "commands/boiler/heat", true},
		{"", "sensors/pump", true},
		{"", "sensors/boiler/heat", false},
		{"", "commands/boiler/heat", false},
	} {
		out := s.run(t, s.client("mosquitto_pub", c.user, "-V 5 -q 1 -r -m on -t "+c.topic))
		if strings.Contains(out, "Not authorized") == c.isAllowed {
			t.Errorf("user %q publishes %s, and gets %q", c.user, c.topic, out)
		}
	}
	if got := s.retained(t, "boiler", "commands/boiler/+", 1); got[0] != "commands/boiler/heat on" {
		t.Errorf("boiler receives %q", got)
	}
	for user, filter := range map[string]string{"boiler": "#", "": "sensors/pump"} {
		if out := s.run(t, s.client("mosquitto_sub", user, "-E -t '"+filter+"'")); !strings.Contains(out, "denied") {
			t.Errorf("user %q subscribes to %s, and gets %q", user, filter, out)
		}
	}
}
