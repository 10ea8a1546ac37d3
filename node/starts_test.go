package node_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats.go"

	"holdfast/node"
	"holdfast/node/config"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
)

// Parts of the included files below. The user "app" has JetStream in all of them.
const (
	appUser    = `users: [{user: app, password: app}]`
	appAccount = `APP { jetstream: enabled, ` + appUser + ` }`
	sysAccount = `SYS { users: [{user: sys, password: sys}] }`
)

func withAccounts(accounts ...string) string {
	return "system_account: SYS\naccounts {\n" + strings.Join(accounts, "\n") + "\n}\n"
}

func appNamed(name string) string {
	return withAccounts(sysAccount, fmt.Sprintf("%q { jetstream: enabled, %s }", name, appUser))
}

func appWith(settings string, others ...string) string {
	return withAccounts(append(others, sysAccount, "APP { jetstream: enabled, "+appUser+", "+settings+" }")...)
}

var usualAccounts = withAccounts(sysAccount, appAccount)

// edits are the configurations that a node with usualAccounts gets. In their texts, PORT is a free port, and
// DIR is the directory of the configuration.
var edits = map[string]struct {
	toml, include string
	refused       string // a part of the error; "" if the node must start and serve
	warned        string
}{
	"exported system requests": {include: withAccounts(appAccount,
		`SYS { users: [{user: sys, password: sys}], exports: [{service: "$SYS.REQ.>"}] }`,
		`WATCH { users: [{user: watch, password: watch}], imports: [{service: {account: SYS, subject: "$SYS.REQ.>"}}] }`)},
	"system requests for one account": {include: withAccounts(appAccount, "WATCH {}", `SYS { exports: [{service: "$SYS.REQ.>", accounts: [WATCH]}] }`)},
	"system account exports all":      {include: withAccounts(appAccount, "WATCH {}", `SYS { exports: [{service: ">"}, {stream: ">"}] }`)},
	"all for one account":             {include: withAccounts(appAccount, "WATCH {}", `SYS { exports: [{service: ">", accounts: [WATCH]}] }`)},
	"dot in a name":                   {include: appNamed("shop.example")},
	"wildcards in a name":             {include: appNamed("*.>")},
	"dash and umlaut in a name":       {include: appNamed("büro-1")},
	"long name":                       {include: appNamed(strings.Repeat("a", 9000)), refused: "shorten"},
	"longest name":                    {include: appNamed(strings.Repeat("a", 4096))},
	"blank in a name":                 {include: appNamed("my shop")},
	"empty name":                      {include: appNamed(""), refused: "empty name"},
	"dot in the system account":       {include: "system_account: 'sys.example'\naccounts { 'sys.example' {}, " + appAccount + " }"},
	"missing system account":          {include: "system_account: SYS\naccounts { " + appAccount + " }"},
	"no system account":               {include: "no_system_account: true\naccounts { " + appAccount + ", OTHER {} }"},
	"mapped system requests":          {include: appWith(`mappings: {"$SYS.REQ.>": "elsewhere.>"}`)},
	"mapped domain":                   {include: "jetstream { domain: d }\n" + appWith(`mappings: {"$JS.d.API.INFO": "elsewhere"}`)},
	"imported system requests":        {include: appWith(`imports: [{service: {account: B, subject: "$SYS.REQ.>"}}]`, `B { exports: [{service: ">"}] }`)},
	"overlapping imports": {include: appWith(`imports: [{stream: {account: B, subject: "a.>"}}, {stream: {account: B, subject: "a.*.*"}, to: "b.$2.$1"}]`,
		`B { exports: [{stream: ">"}] }`)},
	"import of everything":         {include: appWith(`imports: [{stream: {account: B, subject: ">"}}]`, `B { exports: [{stream: ">"}] }`)},
	"import from itself":           {include: appWith(`exports: [{stream: "a.>"}], imports: [{stream: {account: APP, subject: "a.>"}, prefix: b}]`)},
	"part of the API imported":     {include: appWith(`exports: [{service: "$JS.API.>"}]`, `B { imports: [{service: {account: APP, subject: "$JS.API.STREAM.>"}}] }`)},
	"system account imports":       {include: withAccounts(appAccount, `B { exports: [{service: ">"}] }`, `SYS { imports: [{service: {account: B, subject: ">"}}] }`), refused: "cycle"},
	"limits of an account":         {include: appWith(`limits { max_connections: 1, max_subscriptions: 5, max_leafnodes: 0, max_payload: 1024 }`)},
	"limits of the server":         {include: usualAccounts + "max_connections: 1, max_subscriptions: 5, max_payload: 1024, max_pending: 1024"},
	"short control line":           {include: usualAccounts + "max_control_line: 256"},
	"shortest control line":        {include: usualAccounts + "max_control_line: 10", refused: "max_control_line"},
	"negative ping interval":       {include: usualAccounts + "ping_interval: '-1s'", refused: "ping_interval"},
	"no time to write":             {include: usualAccounts + "write_deadline: '1ns'", refused: "write_deadline"},
	"negative count":               {include: usualAccounts + "max_closed_clients: -1", refused: "max_closed_clients"},
	"long domain":                  {include: usualAccounts + "jetstream { domain: " + strings.Repeat("d", 9000) + " }", refused: "shorten"},
	"resolver without an operator": {include: usualAccounts + "resolver { type: full, dir: 'DIR/jwt' }", refused: "needs an operator"},
	"mesh port twice":              {toml: "cluster.listen = '127.0.0.1:PORT'", include: usualAccounts + "http: '127.0.0.1:PORT'", refused: "same port"},
	"few tokens":                   {include: usualAccounts + "max_subscription_tokens: 3"},
	"default domain":               {include: usualAccounts + `default_js_domain { APP: "" }`},
	"version of leaf nodes":        {include: usualAccounts + `leafnodes { listen: "127.0.0.1:PORT", min_version: "9.0.0" }`},
	"users of leaf nodes":          {include: usualAccounts + `leafnodes { listen: "127.0.0.1:PORT", authorization { user: l, password: l, account: APP } }`},
	"uplink of no account":         {include: usualAccounts + `leafnodes { remotes: [{url: "nats://127.0.0.1:PORT", account: NONE}] }`, refused: "NONE"},
	"missing credentials":          {include: usualAccounts + `leafnodes { remotes: [{url: "nats://127.0.0.1:PORT", credentials: "DIR/none"}] }`},
	"pid file":                     {include: usualAccounts + `pid_file: "DIR/pid"`},
	"pid file in no directory":     {include: usualAccounts + `pid_file: "DIR/none/pid"`, warned: "pid_file"},
	"pid file is a directory":      {include: usualAccounts + `pid_file: "DIR"`, warned: "pid_file"},
	"ports file":                   {include: usualAccounts + `ports_file_dir: "DIR/none"`},
	"base path":                    {include: usualAccounts + "http: '127.0.0.1:PORT'\nhttp_base_path: '/nats/'"},
	"pattern as base path":         {include: usualAccounts + "http: '127.0.0.1:PORT'\nhttp_base_path: '/{'", refused: "http_base_path"},
	"blank in the base path":       {include: usualAccounts + "http: '127.0.0.1:PORT'\nhttp_base_path: '/a b'", refused: "http_base_path"},
	"https without tls":            {include: usualAccounts + `https: "127.0.0.1:PORT"`, refused: "https needs"},
	"http and https":               {include: usualAccounts + "http: '127.0.0.1:PORT'\nhttps: '127.0.0.1:-1'", refused: "http and https"},
	"one port twice":               {include: usualAccounts + "http: '127.0.0.1:PORT'\nleafnodes { listen: '127.0.0.1:PORT' }", refused: "same port"},
	"route port twice":             {include: usualAccounts + "http: '127.0.0.1:PORT'\ncluster { listen: '127.0.0.1:PORT' }", refused: "same port"},
	"port out of range":            {include: usualAccounts + `leafnodes { listen: "127.0.0.1:70000" }`, refused: "70000"},
	"negative port":                {include: usualAccounts + `mqtt { host: "127.0.0.1", port: -2 }`, refused: "-2"},
	"malformed host":               {include: usualAccounts + `mqtt { host: "127.0.0.1:1", port: PORT }`, refused: "mqtt"},
	"advertised host":              {include: usualAccounts + `client_advertise: "localhost"`},
	"advertised to clients":        {include: usualAccounts + `client_advertise: "nats://localhost:4222"`, refused: "client_advertise"},
	"advertised to leaf nodes":     {include: usualAccounts + `leafnodes { listen: "127.0.0.1:PORT", advertise: "localhost:x" }`, refused: "leafnodes.advertise"},
	"advertised to routes":         {include: usualAccounts + `cluster { advertise: "localhost:x" }`, refused: "cluster.advertise"},
	"advertised to gateways":       {include: usualAccounts + `gateway { name: holdfast, listen: "127.0.0.1:PORT", advertise: "localhost:x" }`, refused: "gateway.advertise"},
	"advertised to WebSockets":     {include: usualAccounts + `websocket { listen: "127.0.0.1:PORT", no_tls: true, advertise: "localhost:x" }`, refused: "websocket.advertise"},
	"advertised without a port":    {include: usualAccounts + `leafnodes { advertise: "localhost:x" }`},
	"second authorization":         {include: "authorization { user: a, password: a }\nauthorization { user: app, password: app }", warned: "nats.conf:2"},
	"another name":                 {toml: "name = 'n2'", include: usualAccounts, refused: `"n1"`},
	"another cluster":              {toml: "cluster.name = 'other'", include: usualAccounts, refused: `"holdfast"`},
	"missing key":                  {toml: "store_key_file = 'none'", include: usualAccounts, refused: "store_key_file"},
	"unusable key":                 {toml: "store_key_file = 'nats.conf'", include: usualAccounts + "jetstream { key: k }", refused: "mutually exclusive"},
}

// Each edit is checked and reloaded while the node runs. Both must refuse it, or else the next start must serve.
// The test is not parallel, because its many starts would keep the clusters of other tests from their heartbeats.
func TestWhateverACheckOrAReloadAcceptsStarts(t *testing.T) {
	var group sync.WaitGroup
	slots := make(chan struct{}, 8) // a start mostly waits, so t.Parallel would run too few at once
	for name, edit := range edits {
		test := func(t *testing.T) {
			file := writeConfiguration(t, t.TempDir(), "", usualAccounts)
			n := inprocess.StartFile(t, file)
			n.AwaitServing()
			writeConfiguration(t, filepath.Dir(file), edit.toml, edit.include)
			cfg, checkErr := config.Load(file, config.Overrides{}, node.Check, node.CheckStore)
			reloadErr := n.Reload()
			n.Kill()
			if edit.refused != "" {
				if checkErr == nil || reloadErr == nil || !strings.Contains(checkErr.Error(), edit.refused) {
					t.Errorf("check: %v\nreload: %v\nwant both to refuse, and the check to name %q", checkErr, reloadErr, edit.refused)
				}
				return
			}
			if checkErr != nil {
				t.Fatal(checkErr)
			}
			if reloadErr != nil && !strings.Contains(reloadErr.Error(), "needs a restart") {
				t.Errorf("reload: %v", reloadErr)
			}
			if notes := fmt.Sprint(cfg.Notes()); !strings.Contains(notes, edit.warned) {
				t.Errorf("the notes lack %q: %s", edit.warned, notes)
			}
			n.Start()
			n.AwaitServing()
			js := dial(t, n, nats.UserInfo("app", "app"))
			if _, err := js.AddStream(&nats.StreamConfig{Name: "S"}); err != nil {
				t.Fatal(err)
			}
			if _, err := js.Publish("S", nil); err != nil {
				t.Error(err)
			}
		}
		slots <- struct{}{}
		group.Go(func() {
			defer func() { <-slots }()
			t.Run(name, test)
		})
	}
	group.Wait()
}

func TestAnAccountGetsReportsThroughAnExportOfTheSystemAccount(t *testing.T) {
	t.Parallel()
	n := inprocess.Start(t, servers.Cluster{Include: edits["exported system requests"].include})
	nc := connect(t, n.ClientAddr().String(), nats.UserInfo("watch", "watch"))
	for report, want := range map[string]string{"VARZ": `"max_payload"`, "JSZ": `"streams"`} {
		response, err := nc.Request("$SYS.REQ.SERVER.PING."+report, nil, servers.Timeout)
		if err != nil {
			t.Fatalf("%s: %v", report, err)
		}
		if !strings.Contains(string(response.Data), want) {
			t.Errorf("%s lacks %s: %s", report, want, response.Data)
		}
	}
}

// writeConfiguration writes the two files of a single node into dir, and returns the path of the TOML file.
func writeConfiguration(t *testing.T, dir, toml, include string) string {
	t.Helper()
	host, port, _ := strings.Cut(servers.Address(t), ":")
	fill := strings.NewReplacer("127.0.0.1", host, "PORT", port, "DIR", dir)
	const base = "store = 'data'\nmonitor.listen = '127.0.0.1:0'\nnats.listen = '127.0.0.1:0'\nnats.include = 'nats.conf'\n"
	for name, text := range map[string]string{"holdfast.toml": base + fill.Replace(toml), "nats.conf": fill.Replace(include)} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return filepath.Join(dir, "holdfast.toml")
}

func TestCheckWarnsOfAnAddressOfAnotherMachine(t *testing.T) {
	t.Parallel()
	file := writeConfiguration(t, t.TempDir(), "", "")
	cfg, err := config.Load(file, config.Overrides{Monitor: "198.51.100.77:8222"}, node.Check)
	if err != nil {
		t.Fatal(err)
	}
	if notes := fmt.Sprint(cfg.Notes()); !strings.Contains(notes, "monitor.listen is 198.51.100.77, which this machine does not have") {
		t.Errorf("notes: %s", notes)
	}
}

func TestAReloadLogsTheWarningsOfTheCheck(t *testing.T) {
	t.Parallel()
	file := writeConfiguration(t, t.TempDir(), "", "")
	n := inprocess.StartFile(t, file)
	writeConfiguration(t, filepath.Dir(file), "", edits["second authorization"].include)
	if err := n.Reload(); err != nil {
		t.Fatal(err)
	}
	if logged := n.Log.String(); !strings.Contains(logged, "only one of the two applies") {
		t.Errorf("the log has no warning:\n%s", logged)
	}
}

func TestASingleNodeAdmitsClientsOnlyOnceItServes(t *testing.T) {
	for _, include := range []string{"", "server_name: box"} {
		n := inprocess.New(t, servers.Cluster{Include: include})
		cfg, err := config.Load(n.File, config.Overrides{})
		if err != nil {
			t.Fatal(err)
		}
		first := make(chan error, 1)
		go func() {
			for t.Context().Err() == nil {
				if nc, err := nats.Connect(cfg.NATS.Listen); err == nil {
					defer nc.Close()
					_, err = nc.Request("$JS.API.INFO", nil, servers.Timeout)
					first <- err
					return
				}
			}
		}()
		n.Start()
		if err := <-first; err != nil {
			t.Errorf("with %q, the first client got: %v", include, err)
		}
	}
}
