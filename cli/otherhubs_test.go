package cli

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/node/config"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/testcert"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

// awaitLogged starts a node with these keys, and waits until its log has a text.
func awaitLogged(t *testing.T, keys, want string) {
	t.Helper()
	text, _ := singleNode(t)
	n := inprocess.StartFile(t, writeFile(t, "holdfast.toml", text+keys))
	wait.Until(t, generous, "the log has "+want, func() bool { return n.Log.Count(want) > 0 })
	awaitText(t, func() string { return n.Status().String() }, "0 of 1 connected")
	n.Kill()
}

// To a site that boots in 1970, the hub's certificate begins in the future.
func TestASiteWithAnEarlyClockConnectsOnlyToItsHub(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	startHub := func(a *testcert.Authority, tables string) (hub *station, address string) {
		a.IssueFrom(3, time.Now().AddDate(1, 0, 0), 1000)
		address = stationAddress(t)
		hub = startStation(t, fmt.Sprintf("nats.tls = { cert = %q, key = %q }", a.Files.Cert, a.Files.Key), "authorization { users: [{user: office, password: p}] }")
		writeFile(t, hub.file, contentOf(hub.file)+fmt.Sprintf("site_port.listen = %q\n%s", address, tables))
		hub.must(hub.reload())
		awaitText(t, hub.status, "need a restart") // for `holdfast deploy`
		hub.node.Kill()
		hub.start()
		return hub, address
	}
	authority := newCertificate(t)
	hub, address := startHub(authority, "")
	expect(t, "invite north -c "+hub.file+" --authority "+authority.Files.CA, 0, "reload each node")
	hub.must(hub.reload())
	invitation := contentOf(filepath.Join(filepath.Dir(hub.file), "invitations", "north.toml"))
	awaitText(t, startStation(t, invitation, "").status, "1 of 1 connected")

	_, table, _ := strings.Cut(contentOf(hub.file), "[[site]]")
	_, other := startHub(newCertificate(t), "[[site]]"+table) // it would accept the site's password
	awaitLogged(t, strings.Replace(invitation, address, other, 1), "does not fit the invitation")
	awaitLogged(t, fmt.Sprintf("nats.include = %q", writeFile(t, "nats.conf",
		fmt.Sprintf("leafnodes { remotes: [{url: 'tls://office:p@%s', tls { insecure: true }}] }", address))), "Authorization Violation")
}

func TestTheConfigurationThatInvitePrintsWorksInNATSServer(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	certificate, leafs, dir := newCertificate(t).Files, stationAddress(t), t.TempDir()
	line := strings.NewReplacer("hub.example.com:7422", leafs, "ca.pem", certificate.CA).Replace(recipeLine(1, 0))
	printed := outputOf(line + " --receive COMMANDS:commands.north.> --dir " + dir)()
	pasted := func(pattern string) (all []string) {
		for _, found := range regexp.MustCompile(pattern).FindAllStringSubmatch(printed, -1) {
			all = append(all, found[1:]...)
		}
		if len(all) == 0 {
			t.Fatalf("nothing matches %s in:\n%s", pattern, printed)
		}
		return all
	}
	settings := strings.Replace(pasted(`(?s)(jetstream \{.*?)\n\n`)[0], "leafnodes {",
		fmt.Sprintf("leafnodes { listen: %q, tls { cert_file: %q, key_file: %q, timeout: 30 },", leafs, certificate.Cert, certificate.Key), 1)
	settings += fmt.Sprintf("\naccounts { FLEET { jetstream: enabled, users: [{user: office, password: p}, %s] } }", pasted(`(?s)(\{ user: .*?)\n\n`)[0])
	hub := startNATSStation(t, settings).connect(nats.UserInfo("office", "p"))
	var source jetstream.StreamSource
	hub.must(json.Unmarshal([]byte(pasted(`(\{"name":"READINGS".*)`)[0]), &source))
	hub.create(jetstream.StreamConfig{Name: "ALL", Sources: []*jetstream.StreamSource{&source}})
	hub.create(jetstream.StreamConfig{Name: "COMMANDS", Subjects: []string{"commands.>"}})
	sure(sure(hub.js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "settings"})).PutString(t.Context(), "mode", "eco"))
	for requests := pasted(`nats request '(.*)' '(.*)'`); len(requests) > 0; requests = requests[2:] {
		if response := sure(hub.js.Conn().Request(requests[0], []byte(requests[1]), generous)); strings.Contains(string(response.Data), `"error"`) {
			t.Fatalf("%s: %s", requests[0], response.Data)
		}
	}
	hub.publish("commands.south.x", "other", 1)
	hub.publish("commands.north.x", "go", 1)
	reports := sure(hub.js.Conn().SubscribeSync("holdfast.fleet.>"))

	invitation := filepath.Join(dir, "invitations", "north.toml")
	tunnel := fmt.Sprintf("[tunnel]\nssh_port = %d\n", serveEcho(t, "127.0.0.1", "n1"))
	north := startStation(t, contentOf(invitation)+tunnel+"[[stream]]\nname = 'READINGS'\nretention = 'interest'", "").connect()
	for boot, want := range []string{"[READINGS=boot0-1 ]", "[READINGS=boot0-1  READINGS=boot1-1 ]"} {
		awaitText(t, messagesOf(t, north.js, "COMMANDS"), "[commands.north.x=go1 ]")
		awaitText(t, messagesOf(t, north.js, "KV_settings"), "mode=eco")
		north.publish("READINGS", fmt.Sprint("boot", boot, "-"), 1)
		awaitText(t, messagesOf(t, hub.js, "ALL"), want)
		if boot == 0 { // after the acks, the hub's consumer has nothing more for the site
			wait.Until(t, generous, "the site acknowledges", func() bool {
				return sure(hub.js.PushConsumer(t.Context(), "COMMANDS", "to-north")).CachedInfo().AckFloor.Stream == 2
			})
			north.replaceStore("")
		}
	}
	equal(t, "the subject of the report", sure(reports.NextMsg(generous)).Subject, "holdfast.fleet.north.n1")
	awaitText(t, sendThrough("north n1 --server office:p@"+hub.js.Conn().ConnectedAddr(), " hello "), "n1 hello end")

	password := sure(config.PeekHub(invitation)).Hub.Password
	expect(t, line+" --dir "+dir, 0)
	equal(t, "the password of the next invitation", sure(config.PeekHub(invitation)).Hub.Password, password)
	expect(t, line+" --nats-server hub --dir "+dir, exitFailed, "HOST:PORT")
}

func TestASiteThatIsConnectedByHandHearsNoOtherMirror(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	settings, streams, leafs := recipes("leafnodes.md", "hcl"), recipes("leafnodes.md", "toml"), servers.Address(t)
	local := func(text, name string) string {
		return strings.NewReplacer("0.0.0.0:7522", leafs, "hub.example.com:7522", leafs, "north", name).Replace(text)
	}
	hub := startStation(t, streams[1]+"[[stream]]\nname = 'SECRET'", local(settings[0], "north")).connect(nats.UserInfo("office", "office-password"))
	north := startStation(t, streams[0], local(settings[1], "north")).connect()
	heard := listen(client{Conn: north.js.Conn()}, "$JS.M.>")
	hub.publish("commands.all", "first", 1)
	awaitText(t, messagesOf(t, north.js, "COMMANDS"), "first")
	south := startStation(t, "[[stream]]\nname = 'SECRET'\nmirror = { name = 'SECRET', domain = 'hub' }", local(settings[1], "south")).connect()
	hub.publish("SECRET", "hidden", 1)
	awaitText(t, messagesOf(t, south.js, "SECRET"), "hidden")
	hub.publish("commands.all", "last", 1)
	awaitText(t, messagesOf(t, north.js, "COMMANDS"), "last")
	if text := heard(); strings.Contains(text, "hidden") || !strings.Contains(text, "last") {
		t.Errorf("north has heard:\n%s", text)
	}
}
