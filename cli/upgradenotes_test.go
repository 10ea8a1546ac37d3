package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/node"
	"holdfast/node/config"
	"holdfast/protocol"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
)

const (
	upgradeNote = "note: upgrade to 2.0: "
	lastNote    = `read the list "Breaks in 2.0"`
)

// monitorOfRelease imitates a node whose release has that highest level, and returns its address.
func monitorOfRelease(t *testing.T, level int, sessions string) string {
	monitor := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, map[string]string{"/status": fmt.Sprintf(`{"max_level": %d}`, level), "/sessions": sessions}[r.URL.Path])
	}))
	t.Cleanup(monitor.Close)
	return monitor.Listener.Addr().String()
}

func TestAnUpgradeNamesTheBreaksThatConcernTheSite(t *testing.T) {
	t.Parallel()
	user := func(name, rights string) string {
		return fmt.Sprintf("[[user]]\nname = %q\npassword_hash = '$2a$04$ylQZ2Qx0gEBYq721OtYqH.TpPaV2.ukCgopcg1FpJPm/9huYNNtSW'\n%s\n", name, rights)
	}
	const (
		bridge  = "[[mqtt.bridge]]\nname = 'cloud'\naddresses = ['127.0.0.1:1']\nno_tls = true\n"
		uplink  = "leafnodes { remotes: [{url: 'nats://127.0.0.1:1'}] }\n"
		domain  = "jetstream { domain: here }\n"
		callout = "authorization { users: [{user: a, password: p}], auth_callout { issuer: ABJHLOVMPA4CI6R5KLNGOB4GSLNIY7IOUPAJC4YFNDLQVIOBYQGUWVLA, auth_users: [a] } }"
		copies  = "one copy for each subscription identifier"
		acks    = "acks name the JetStream domain"
	)
	passwords := writeFile(t, "passwords", "site/pump:$6$c2FsdHNhbHRzYWx0$"+strings.Repeat("A", 86)+"==\n")
	acl := writeFile(t, "acl", "pattern deny dev/%u/+/config\npattern readwrite dev/%u/#\n")
	mosquitto := writeFile(t, "mosquitto.conf", fmt.Sprintf("listener 1883 127.0.0.1\npassword_file %s\nacl_file %s\n", passwords, acl))
	edge, north := sitesOfRelease(t, "1.1")
	for _, c := range []struct {
		file, toml, nats, sessions string
		want                       []string
	}{
		{},
		{nats: callout, want: []string{"auth_callout"}},
		{toml: fmt.Sprintf("mqtt.include = %q", mosquitto), want: []string{`from the users ["site/pump"]`, copies}},
		{toml: "[stan]", want: []string{"a new channel"}},
		{toml: "[stan.channels.'orders.>']"},
		{sessions: `[{"client_id": "app$user:7"}, {"client_id": "pump"}, {"client_id": "pump$user:eve", "user": "eve"}]`, want: []string{`["app$user:7"]`}},
		{toml: user("a", "consume = ['*/audit']") + user("b", "read = ['JOBS']"), want: []string{"error 403", `["*/audit"]`}},
		{toml: user("a", "consume = ['JOBS/audit']") + user("b", "read = ['JOBS']"), want: []string{"error 403"}},
		{toml: user("a", "consume = ['ORDERS/audit']") + user("b", "read = ['JOBS']")},
		{toml: user("a", "consume = ['*/*']") + user("b", "read = ['JOBS']")},
		{toml: user("a", "consume = ['*/audit']\nread = ['JOBS']")},
		{toml: "monitor.listen = '0.0.0.0:8222'", want: []string{"exporters"}},
		{toml: "mqtt.listen = '127.0.0.1:1883'", want: []string{copies}},
		{nats: "mqtt { listen: '127.0.0.1:1883' }", want: []string{copies}},
		{toml: "mqtt.listen = '127.0.0.1:1883'\nmqtt.copy_per_identifier = true"},
		{toml: "[[rate_limit]]\nclient = 'p*'\nmax_messages_per_s = 5", want: []string{"ten seconds"}},
		{toml: bridge + "in = ['cmd/#', 'cmd/door']", want: []string{`the bridges ["cloud"]`}},
		{toml: bridge + "in = ['cmd/+/open', 'cmd/door/+']"},
		{toml: fmt.Sprintf("backup_recipients_file = %q", writeFile(t, "recipients", "")), want: []string{"--plain"}},
		{nats: domain + uplink, want: []string{acks}},
		{nats: domain + uplink + "feature_flags { js_ack_fc_v2: false }"},
		{nats: uplink},
		{nats: uplink, toml: user("a", "consume = ['JOBS/a']\nsubscribe = ['to.a']"), want: []string{"across a leaf link"}},
		{nats: uplink, toml: user("a", "consume = ['JOBS/a']")},
		{file: filepath.Join(edge, "n1", "holdfast.toml"), want: []string{"Holdfast-Site-Nmqtt-Pub", "silent_site", acks}},
		{file: filepath.Join(north, "n1", "holdfast.toml"), want: []string{"restored hub", acks}},
	} {
		if c.nats != "" {
			c.toml = fmt.Sprintf("nats.include = %q\n", writeFile(t, "nats.conf", c.nats)) + c.toml
		}
		if c.file == "" {
			c.file = writeFile(t, "holdfast.toml", c.toml)
		}
		cfg := sure(config.Peek(c.file))
		notes, want := node.UpgradeNotes(monitorOfRelease(t, protocol.MaxLevel-1, c.sessions), cfg), append(c.want, lastNote)
		isRight := len(notes) == len(want)
		for i := 0; isRight && i < len(want); i++ {
			isRight = strings.Contains(notes[i], want[i])
		}
		if !isRight {
			t.Errorf("%+v: the notes are\n%s", c, strings.Join(notes, "\n"))
		}
		if notes := node.UpgradeNotes(monitorOfRelease(t, protocol.MaxLevel, c.sessions), cfg); notes != nil {
			t.Errorf("%+v: an upgraded node gets the notes %q", c, notes)
		}
	}
}

const narrowedRights = `authorization { users: [{user: a, password: p, permissions: {publish: [">"], subscribe: {allow: ["secret.>"], deny: ["secret/#"]}}}] }`

func TestAStoppedNodeLearnsOfTheBreaksWithoutARefusal(t *testing.T) {
	t.Parallel()
	store := filepath.Join(t.TempDir(), "store")
	if err := os.Mkdir(store, 0o700); err != nil {
		t.Fatal(err)
	}
	sure(exec.Command("tar", "-xzf", "../test/integration/testdata/mqtt/release-1.1.tar.gz", "--no-same-owner", "-C", store).Output())
	file := writeFile(t, "holdfast.toml", fmt.Sprintf("cluster.name = 'kept'\nstore = %q\nnats.include = %q\n[stan]\n", store, writeFile(t, "nats.conf", narrowedRights)))
	expect(t, "check -c "+file, 0, `the users ["a"] lose`, "is allowed; remove that denial\n", upgradeNote+"a new channel", lastNote, "is valid")
}

func TestANewSiteGetsNoNotesOfAnUpgrade(t *testing.T) {
	t.Parallel()
	n := inprocess.New(t, servers.Cluster{Tables: "[stan]\n"})
	n.Configure()
	check := func(when string) {
		if out := outputOf("check -c " + n.File)(); strings.Contains(out, upgradeNote) || !strings.Contains(out, "is valid") {
			t.Errorf("%s, the check prints:\n%s", when, out)
		}
	}
	check("before the first start")
	n.Start()
	check("while the node runs")
	n.Shutdown()
	check("after a stop")
}
