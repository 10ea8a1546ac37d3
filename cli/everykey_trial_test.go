package cli

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/BurntSushi/toml"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
	"github.com/nats-io/stan.go"
	"golang.org/x/crypto/bcrypt"

	"holdfast/internal/sites/sitelink"
	"holdfast/node/config"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/testcert"
	"holdfast/test/wait"
)

// keyTrial has the nodes of one keyCase. Texts for their files may have variables, which [keyTrial.value] lists.
type keyTrial struct {
	t      *testing.T
	dir    string
	values map[string]string
	node   *inprocess.Node // whose file the case edits
	other  *inprocess.Node // a second member, or the other end of an uplink; may be nil

	hasAskedBucket atomic.Bool
}

// storedMessages is the number of messages that a base stores in each of its streams.
const storedMessages = 5

// keyAccounts has two accounts, each with an administrator whose name and password are the account's name.
const keyAccounts = `accounts {
	A { jetstream: enabled, users [{user: A, password: A}] }
	B { jetstream: enabled, users [{user: B, password: B}] }
}
`

func newKeyTrial(t *testing.T) *keyTrial {
	return &keyTrial{t: t, dir: t.TempDir(), values: map[string]string{}}
}

// value returns the value of a variable, and makes it at its first use. The name's first word gives the kind.
func (k *keyTrial) value(name string) string {
	if value, known := k.values[name]; known {
		return value
	}
	file := func(text string) string { return writeFile(k.t, filepath.Join(k.dir, name), text) }
	kind, rest, _ := strings.Cut(name, "_")
	value := ""
	switch kind {
	case "address":
		value = servers.Address(k.t)
	case "host":
		value, _, _ = net.SplitHostPort(k.value("address_" + rest))
	case "dir":
		value = filepath.Join(k.dir, name)
	case "secret":
		value = file(strings.Repeat(name, 8))
	case "hash":
		value = string(sure(bcrypt.GenerateFromPassword([]byte(rest), bcrypt.MinCost)))
	case "recipients":
		//lint:ignore SA1019 sites have such keys
		value = file(sure(age.GenerateX25519Identity()).Recipient().String())
	case "include":
		value = file(keyAccounts + "max_payload: " + rest)
	case "mosquitto":
		host, port, _ := net.SplitHostPort(k.value("address_" + rest))
		value = file(fmt.Sprintf("listener %s %s\nallow_anonymous true\n", port, host))
	case "echo":
		value = fmt.Sprint(serveEcho(k.t, "127.0.0.1", "echo"))
	case "nkey":
		pair := sure(nkeys.CreateUser())
		k.values["seed"], value = string(sure(pair.Seed())), sure(pair.PublicKey())
	case "cert", "key", "ca", "pem": // of an authority whose certificate for n1 lasts so many days
		authority := testcert.NewAuthority(k.t)
		authority.Issue(2, sure(strconv.Atoi(rest)))
		files := authority.Files
		k.values["cert_"+rest], k.values["key_"+rest], k.values["ca_"+rest] = files.Cert, files.Key, files.CA
		k.values["pem_"+rest] = strings.ReplaceAll(contentOf(files.CA), "\n", `\n`)
		return k.values[name]
	default:
		k.t.Fatalf("unknown variable %s", name)
	}
	k.values[name] = value
	return value
}

// start runs a node. The tables are TOML, and the assignments are as in keyCase.edit.
func (k *keyTrial) start(name, tables string, assignments ...string) *inprocess.Node {
	dir := filepath.Join(k.dir, name)
	if err := os.Mkdir(dir, 0o700); err != nil {
		k.t.Fatal(err)
	}
	writeFile(k.t, filepath.Join(dir, "nats.conf"), keyAccounts)
	n := inprocess.FromFile(k.t, writeFile(k.t, filepath.Join(dir, "holdfast.toml"), os.Expand(tables, k.value)))
	k.edit(n, fmt.Sprintf("name = 'n1'; cluster.name = '%[1]s'; store = 'data'; nats.include = 'nats.conf'; "+
		"nats.listen = '$address_clients_%[1]s'; monitor.listen = '$address_monitor_%[1]s'", name))
	for _, edit := range assignments {
		k.edit(n, edit)
	}
	k.run(n)
	return n
}

// run starts a node with the logger of `holdfast run`.
func (k *keyTrial) run(n *inprocess.Node) {
	n.Logger = newLogger(n.Log, sure(config.Load(n.File, config.Overrides{})).Log)
	n.Start()
}

func (k *keyTrial) restart() {
	k.node.Shutdown()
	k.run(k.node)
}

func (k *keyTrial) edit(n *inprocess.Node, edit string) {
	tree := map[string]any{}
	sure(toml.DecodeFile(n.File, &tree))
	for assignment := range strings.SplitSeq(edit, "; ") {
		key, text, _ := strings.Cut(assignment, " = ")
		var parsed struct{ Value any }
		sure(toml.Decode("value = "+os.Expand(text, k.value), &parsed))
		path := strings.Split(key, ".")
		table := tree
		for _, name := range path[:len(path)-1] {
			table = tableIn(table, name)
		}
		table[path[len(path)-1]] = parsed.Value
	}
	writeFile(k.t, n.File, string(sure(toml.Marshal(tree))))
}

// tableIn returns a table, which it adds if it is missing, or the last one of a list.
func tableIn(parent map[string]any, name string) map[string]any {
	switch found := parent[name].(type) {
	case map[string]any:
		return found
	case []map[string]any:
		return found[len(found)-1]
	}
	added := map[string]any{}
	parent[name] = added
	return added
}

// dialNode connects to a node, whichever certificate it has. The caller closes the connection.
func dialNode(n *inprocess.Node, login nats.Option) (*nats.Conn, error) {
	return nats.Connect(n.ClientAddr().String(), login, nats.NoReconnect(), nats.Timeout(servers.Timeout), func(o *nats.Options) error {
		if strings.Contains(greeting(n), `"tls_required":true`) {
			o.TLSConfig = &tls.Config{InsecureSkipVerify: true}
		}
		o.AsyncErrorCB = func(*nats.Conn, *nats.Subscription, error) {} // LastError has it
		return nil
	})
}

// asAdmin uses an account of a node that serves.
func (k *keyTrial) asAdmin(n *inprocess.Node, account string, use func(*nats.Conn, nats.JetStreamContext)) {
	n.AwaitServing()
	nc := sure(dialNode(n, nats.UserInfo(account, account)))
	defer nc.Close()
	use(nc, sure(nc.JetStream(nats.MaxWait(servers.Timeout))))
}

func (k *keyTrial) publish(n *inprocess.Node, subject string) {
	k.asAdmin(n, "A", func(_ *nats.Conn, js nats.JetStreamContext) {
		for range storedMessages {
			// A declared stream comes a moment after the node serves.
			sure(js.Publish(subject, bytes.Repeat([]byte("m"), 100), nats.RetryAttempts(-1), nats.RetryWait(20*time.Millisecond)))
		}
	})
}

// storeData stores messages in a stream that a client has created.
func (k *keyTrial) storeData() {
	k.asAdmin(k.node, "A", func(_ *nats.Conn, js nats.JetStreamContext) { sure(js.AddStream(&nats.StreamConfig{Name: "DATA"})) })
	k.publish(k.node, "DATA")
}

// streams returns a node's streams by ACCOUNT/NAME.
func (k *keyTrial) streams(n *inprocess.Node) map[string]*nats.StreamInfo {
	all := map[string]*nats.StreamInfo{}
	for _, account := range []string{"A", "B"} {
		k.asAdmin(n, account, func(nc *nats.Conn, _ nats.JetStreamContext) {
			var list struct {
				Streams []*nats.StreamInfo
				Error   *nats.APIError
			}
			if err := json.Unmarshal(sure(nc.Request("$JS.API.STREAM.LIST", nil, servers.Timeout)).Data, &list); err != nil || list.Error != nil {
				k.t.Fatalf("list the streams: %v, %v", err, list.Error)
			}
			for _, info := range list.Streams {
				all[account+"/"+info.Config.Name] = info
			}
		})
	}
	return all
}

// messages counts the messages that the edited node has, by ACCOUNT/STREAM. Reports replace each other, and do not count.
func (k *keyTrial) messages() map[string]uint64 {
	counts := map[string]uint64{}
	for name, info := range k.streams(k.node) {
		if info.State.Msgs > 0 && !strings.Contains(name, sitelink.ReportStreamName) {
			counts[name] = info.State.Msgs
		}
	}
	return counts
}

func (k *keyTrial) awaitCopy(n *inprocess.Node, stream string) {
	wait.Until(k.t, servers.Timeout, "the copy in "+stream, func() bool {
		info := k.streams(n)["A/"+stream]
		return info != nil && info.State.Msgs == storedMessages
	})
}

// The bases.

func loneNodeWith(tables string, assignments ...string) func(*keyTrial) {
	return func(k *keyTrial) {
		k.node = k.start("edge", tables, assignments...)
		k.storeData()
	}
}

var loneNode = loneNodeWith("")

// twoMembers lists n1 last, so an edit of cluster.member changes the node's own entry. With nodeFirst it changes the other's.
func twoMembers(nodeFirst bool) func(*keyTrial) {
	return func(k *keyTrial) {
		const entry = "[[cluster.member]]\nname = '%[1]s'\nmesh = '$address_mesh_%[1]s'\nroutes = '$address_routes_%[1]s'\n"
		list := fmt.Sprintf(entry, "n2") + fmt.Sprintf(entry, "n1")
		if nodeFirst {
			list = fmt.Sprintf(entry, "n1") + fmt.Sprintf(entry, "n2")
		}
		const shared = "cluster.name = 'edge'; cluster.secret_file = '$secret_old'"
		k.node, k.other = k.start("edge", list, shared), k.start("second", list, shared, "name = 'n2'")
		k.storeData()
	}
}

func streamingNode(k *keyTrial) {
	loneNodeWith("", "stan.account = 'A'")(k)
	k.asAdmin(k.node, "A", func(nc *nats.Conn, _ nats.JetStreamContext) {
		sc := sure(stan.Connect("test-cluster", "writer", stan.NatsConn(nc), stan.ConnectWait(servers.Timeout)))
		defer sc.Close()
		for range storedMessages {
			if err := sc.Publish("orders", bytes.Repeat([]byte("m"), 100)); err != nil {
				k.t.Fatal(err)
			}
		}
	})
}

const hubTables = `
stream = [{name = 'ALL', account = 'A', subjects = ['all'], max_msgs = 100}, {name = 'OTHER', account = 'A', max_msgs = 100},
	{name = 'COMMANDS', account = 'A', subjects = ['commands.>']}]
bucket = [{name = 'settings', account = 'A'}]
object_store = [{name = 'firmware', account = 'A'}]
nats.tls = {cert = '$cert_100', key = '$key_100'}
site_port.listen = '$address_sites'
[[site]]
name = 'north'
account = 'A'
password_hash = '$hash_old'
[[site.collect]]
stream = 'READINGS'
into = 'ALL'
[[site.receives]]
stream = 'COMMANDS'
`

const siteTablesOfKeys = `
stream = [{name = 'READINGS', account = 'A', subjects = ['readings.>']}, {name = 'LOGS', account = 'A'}]
[hub]
site = 'north'
account = 'A'
password = 'old'
domain = 'hub'
addresses = ['$address_sites']
certificate_hosts = ['n1']
authority = "$pem_100"
[[hub.sends]]
stream = 'READINGS'
[[hub.mirrors]]
stream = 'COMMANDS'
`

func hubOfASite(k *keyTrial) {
	k.node, k.other = k.start("office", hubTables), k.start("north", siteTablesOfKeys)
	k.publish(k.node, "commands.a")
	k.publish(k.other, "readings.a")
	k.awaitCopy(k.node, "ALL")
	k.awaitCopy(k.other, "COMMANDS")
}

func siteOfAHub(k *keyTrial) {
	hubOfASite(k)
	k.node, k.other = k.other, k.node
}
