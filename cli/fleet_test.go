package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/internal/sites/fleet"
	"holdfast/internal/sites/sitelink"
	"holdfast/internal/sites/sitereport"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/servers/natsserver"
	"holdfast/test/wait"
)

// awaitText waits until get returns a text that has all the wanted ones, and lacks those that begin with "!".
func awaitText(t *testing.T, get func() string, wanted ...string) {
	t.Helper()
	wait.For(t, time.Minute, "the text is as wanted", func() error {
		text := get()
		for _, want := range wanted {
			if part, absent := strings.CutPrefix(want, "!"); strings.Contains(text, part) == absent {
				return fmt.Errorf("%q does not hold for:\n%.3000s", want, text)
			}
		}
		return nil
	})
}

func outputOf(line string) func() string {
	return func() string {
		_, text := holdfast(strings.Fields(line)...)
		return text
	}
}

// simulateSites sends one report for each of so many healthy sites.
func simulateSites(t *testing.T, url string, count int) *nats.Conn {
	t.Helper()
	nc, err := nats.Connect(url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	payload := sitereport.Encode(sitereport.Report{State: sitereport.State{Store: "1", Serving: true, Members: []sitereport.Member{{Name: "n1", State: "voter", Connected: true}}}})
	for i := range count {
		if _, err := nc.Request(fmt.Sprintf("holdfast.fleet.shop-%d.n1", i), payload, time.Minute); err != nil {
			t.Fatal(err)
		}
	}
	return nc
}

// listenTo runs `holdfast fleet --listen`, and returns a function that fetches its metrics.
func listenTo(t *testing.T, url string) func() string {
	address, ended := servers.Address(t), make(chan int)
	root := newRoot("test")
	root.SetContext(t.Context())
	root.SetErr(io.Discard)
	go func() { ended <- execute(root, []string{"fleet", "--server", url, "--listen", address}) }()
	t.Cleanup(func() {
		if code := <-ended; code != 0 {
			t.Errorf("--listen has ended with %d", code)
		}
	})
	return func() string {
		response, err := http.Get("http://" + address + "/metrics")
		if err != nil {
			return err.Error()
		}
		defer response.Body.Close()
		page, _ := io.ReadAll(response.Body)
		return string(page)
	}
}

func TestTheHubShowsThreeRealSitesAmongTwoHundred(t *testing.T) {
	t.Parallel()
	leafs := servers.Address(t)
	hub := inprocess.Start(t, servers.Cluster{Name: "hub", Settings: "fleet.account = 'FLEET'", Include: fmt.Sprintf(`jetstream { domain: hub }
		leafnodes { listen: %q }
		accounts { FLEET { jetstream: enabled, users: [{user: office, password: p}
			{user: north, password: p, permissions: {publish: "holdfast.fleet.north.*", subscribe: "commands"}}] } }`, leafs)})
	uplink := func(domain, user, account string) string {
		return fmt.Sprintf("jetstream { domain: %s }\nleafnodes { remotes: [{url: 'nats://%s:p@%s', account: %q}] }\n", domain, user, leafs, account)
	}
	north := inprocess.StartCluster(t, servers.Cluster{Name: "north", WhenMajorityLost: "wait", Tables: "[fleet]", Include: uplink("north", "north", "$G")}, 3)
	inprocess.Start(t, servers.Cluster{
		Tables: "[fleet]\nsite = 'south'\naccount = 'APP'", Include: uplink("south", "office", "APP") + "accounts { APP { jetstream: enabled } }",
	})
	east := inprocess.Start(t, servers.Cluster{Name: "east", Include: uplink("east", "office", "$G")})
	url := strings.Replace(hub.ClientURL(), "://", "://office:p@", 1)
	list := "fleet --server " + url

	awaitText(t, func() string { return north[0].Status().String() }, "1 of 1 connected", "reports to holdfast.fleet.north.n1, but no stream")
	expect(t, list+" --wait 1ms", 0, "no stream keeps the reports", "--create-stream")
	expect(t, list+" --create-stream", 0, "Created the stream HOLDFAST_FLEET")
	expect(t, list+" --create-stream", 0, "already")
	awaitText(t, func() string { return north[0].Status().String() }, "reports to", "!but no stream") // also with its narrow permission
	simulateSites(t, url, 200)
	awaitText(t, outputOf(list), "203 sites: 203 healthy", "\nhub ", "\nnorth ", "\nsouth ", "!Listening")
	metrics := listenTo(t, url)
	awaitText(t, metrics, `holdfast_fleet_sites{health="healthy"} 203`, `holdfast_fleet_site_members_connected{site="north"} 3`)

	east.Member.Settings, east.Member.Tables = "scrub_mb_per_s = 64", "[fleet]"
	east.Configure()
	if err := east.Reload(); err != nil {
		t.Fatal(err)
	}
	simulateSites(t, url, 200) // they would fall silent on a slow machine
	north[0].Kill()
	north[1].Kill()
	awaitText(t, metrics, `holdfast_fleet_site_health{health="down",site="north"} 1`, `holdfast_fleet_site_problems{kind="restart",site="east"} 1`)
	awaitText(t, outputOf(list), "204 sites: 1 down, 1 warning, 202 healthy", "1 of 3 voters are reachable", "n2 is not connected",
		"n1: changed keys need a restart\n", "!to take effect") // the status's warning would repeat it
	var view fleet.View
	if err := json.Unmarshal([]byte(outputOf(list+" --json")()), &view); err != nil || view.Sites[0].Name != "north" || view.Sites[1].Name != "east" {
		t.Errorf("%v: %.200v", err, view)
	}

	const deployment = "2026-05-01T12:00:00Z-ABCDEFGHIJ"
	writeFile(t, east.Member.Path(".deployed"), `{"lineage":["older","`+deployment+`"]}`)
	directory := filepath.Join(t.TempDir(), "east")
	expect(t, "init --secure --cluster east --dir "+directory+" n1=10.0.0.1", 0)
	shared := filepath.Join(directory, "site.toml")
	writeFile(t, shared, contentOf(shared)+"\n[fleet]\n")
	awaitText(t, outputOf(list+" "+directory), " "+deployment+"\n", "behind their directories: ", "directory: the site has the deployment "+deployment)
	expect(t, list+" --json "+directory, 0, `"n1": "`+deployment, `"kind": "unknown_deployment"`)
	expect(t, list+" "+shared, exitFailed, "site.toml is not the directory of a site")
	expect(t, list+" "+directory+"-mistyped", exitFailed, "east-mistyped", "no such file")

	expect(t, list+" --forget shop-7", 0, "Forgot")
	expect(t, list+" --forget shop-7", exitFailed, "has no report of it")
	awaitText(t, metrics, `site="shop-8"`, `!site="shop-7"`)
	expect(t, list, 0, "203 sites")
	expect(t, strings.Replace(list, "office", "north", 1), exitFailed, "subscribe to holdfast.fleet.>", "Permissions Violation")
	hub.Kill()
	awaitText(t, metrics, "holdfast_fleet_connected 0")
}

// The hub is a nats-server here.
func TestASiteThatFellSilentBeforeTheCommandIsListed(t *testing.T) {
	t.Parallel()
	hub := natsserver.Start(t, "", natsserver.JetStream)
	expect(t, "fleet --create-stream --server "+hub.ClientURL(), 0, "Created")
	expect(t, "fleet --server "+hub.ClientURL(), 0, "no site has reported", "[fleet] table")
	nc := simulateSites(t, hub.ClientURL(), 300) // more than one fetch
	stored := time.Now()
	table := fleet.NewTable(0)
	reader, err := fleet.NewHub(nc, sitereport.DefaultPrefix, table)
	if err == nil {
		err = reader.Load(t.Context())
	}
	// The reports have the age that the stream gives them, and not that of the read.
	if v := table.View(time.Now().Add(fleet.SilentAfter)); err != nil || v.Counts[fleet.Silent] != 300 || table.View(stored).Counts[fleet.Healthy] != 300 {
		t.Fatal(err, v.Summary())
	}

	ctx, stop := context.WithCancel(t.Context())
	root, lines := newRoot("test"), 0
	root.SetContext(ctx)
	root.SetOut(frames(func(frame string) {
		if !json.Valid([]byte(frame)) || strings.Count(frame, "\n") != 1 || !strings.Contains(frame, `"healthy":300`) {
			t.Errorf("an update of --watch: %.200s", frame)
		}
		if lines++; lines == 2 {
			stop()
		}
	}))
	if code := execute(root, strings.Fields("fleet --watch --json --interval 1ms --server "+hub.ClientURL())); code != 0 || lines < 2 {
		t.Errorf("--watch has ended with %d after %d updates", code, lines)
	}
}

func TestReportsLoadThoughALimitedStreamDoesNotRespond(t *testing.T) {
	t.Parallel()
	nc := simulateSites(t, natsserver.Start(t, "", natsserver.JetStream).ClientURL(), 0)
	config := fmt.Sprintf(`{"name":"FLEET","subjects":["%s.>"],"metadata":{%q:"no.responder"}}`, sitereport.DefaultPrefix, sitelink.LimitedKey)
	if _, err := nc.Request("$JS.API.STREAM.CREATE.FLEET", []byte(config), time.Minute); err != nil {
		t.Fatal(err)
	}
	reader, err := fleet.NewHub(nc, sitereport.DefaultPrefix, fleet.NewTable(0))
	if err == nil {
		err = reader.Load(t.Context())
	}
	if err != nil {
		t.Error(err)
	}
}

func TestMistakesAboutTheFleetAreNamed(t *testing.T) {
	for flags, want := range map[string]string{
		"--subject a.>": "--subject", "--forget *": "one site", "--listen 8223": "HOST:PORT", "--watch --listen :1": "watch", "--wait -1s": "negative",
	} {
		expect(t, "fleet --server "+servers.Address(t)+" "+flags, exitUsage, want)
	}
	text, _ := singleNode(t)
	file := writeFile(t, "n1.toml", text)
	writeFile(t, filepath.Join(filepath.Dir(file), "accounts.conf"), "accounts { A { jetstream: enabled }, B {} }")
	for keys, want := range map[string]string{
		"[fleet]":                              "n1.toml:4: fleet.site is missing",
		"[fleet]\nsite = 'a.b'":                "n1.toml:5: fleet.site",
		"[fleet]\nsite = 'a'\nsubject = 'a.*'": "n1.toml:6: fleet.subject",
		"nats.include = 'accounts.conf'\n[fleet]\nsite = 'a'\naccount = 'B'": "n1.toml:7: fleet.account = \"B\": must be an account with JetStream or the system account (A, $SYS)",
	} {
		expect(t, "check -c "+writeFile(t, file, text+keys), exitFailed, want)
	}
}
