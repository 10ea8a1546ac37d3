package cli

import (
	"bufio"
	"bytes"
	"encoding/pem"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
	"github.com/nats-io/stan.go"

	"holdfast/internal/sites/tunnel"
	"holdfast/node"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/wait"
)

var (
	encryptedNode = loneNodeWith("", "store_key_file = '$secret_store'")
	archivingNode = loneNodeWith("", "archive.dir = '$dir_archive'")
	consoleNode   = loneNodeWith("", "http.listen = '$address_http'")
	listedNode    = loneNodeWith("[[cluster.member]]\nname = 'n1'\n")
	nodeWithUser  = loneNodeWith("[[user]]\nname = 'u'\naccount = 'A'\npassword_hash = '$hash_old'\npublish = ['old']\n")
	reportingNode = loneNodeWith("stream = [{name = 'REPORTS', account = 'B', subjects = ['holdfast.fleet.>']}]", "fleet.account = 'A'")
	certifiedNode = loneNodeWith("nats.tls = {cert = '$cert_100', key = '$key_100'}\ncluster.tls = {cert = '$cert_100', key = '$key_100', ca = '$ca_100'}")
)

const (
	lowersChannels = "applies to the existing channels too"
	hidesChannels  = "no longer find their channels"
)

var keyCases = []keyCase{
	{base: loneNode, edit: "name = 'n2'", isInvalid: true},
	{base: loneNode, edit: "store = '$dir_new'", loss: "no longer uses the messages", shows: hasFilesIn("dir_new")},
	{base: loneNode, edit: "store_key_file = '$secret_store'", shows: func(k *keyTrial) bool { return k.node.Status().StoreKeyID != "" }},
	{base: encryptedNode, edit: "previous_store_key_file = '$secret_store'; store_key_file = ''",
		shows: func(k *keyTrial) bool { return k.node.Status().StoreKeyID == "" }},
	{base: loneNode, edit: "backup_recipients_file = '$recipients'", shows: encryptsBackups},
	{base: loneNode, edit: "store_limit_mb = 64", shows: pageHas("/jsz", `"max_storage": 67108864`)},
	{base: loneNode, edit: "ram_disk_mb = 64", shows: statusHas("ram_disk_mb = 64 has no effect")},
	{base: loneNode, edit: "record_dir = '$dir_new'", shows: hasFilesIn("dir_new")},
	{base: loneNode, edit: "overlay_lasts = true"},
	{base: loneNode, edit: "scrub_mb_per_s = 1"},
	{base: loneNode, edit: "scrub_interval = '1h'"},
	{base: loneNode, edit: "findings_after = '1h'"},
	{base: loneNode, edit: "quarantine.stores = 1"},
	{base: loneNode, edit: "quarantine.mb = 1"},
	{base: loneNode, edit: "log.level = 'error'", shows: func(k *keyTrial) bool { return !k.node.Logger.Enabled(k.t.Context(), slog.LevelWarn) }},
	{base: loneNode, edit: "log.format = 'json'", shows: func(k *keyTrial) bool { return strings.Contains(k.node.Log.String(), `"msg":"started"`) }},

	{base: loneNode, edit: "nats.listen = '$address_new'", shows: listensOnTheNewAddress},
	{base: twoMembers(false), edit: "nats.routes = '$address_new'", shows: listensOnTheNewAddress},
	{base: loneNode, edit: "nats.include = '$include_4321'", shows: pageHas("/varz", `"max_payload": 4321`)},
	{base: siteOfAHub, edit: "nats.copy_kbit_per_s = 800", provenBy: "node.TestAReloadLiftsTheCapOnABacklog"},
	{base: loneNode, edit: "nats.advertise = '$address_new'", shows: func(k *keyTrial) bool { return strings.Contains(greeting(k.node), k.value("host_new")) }},
	{base: certifiedNode, edit: "nats.tls.cert = '$cert_200'; nats.tls.key = '$key_200'", shows: presentsTheNewCertificate},
	{base: loneNode, edit: "mqtt.listen = '$address_new'", shows: listensOnTheNewAddress},
	{base: certifiedBroker, edit: "mqtt.no_tls = true", shows: servesPlainMQTT},
	{base: certifiedBroker, edit: "mqtt.plain_listen = '$address_new'", shows: admitsAPlainDevice},
	{base: loneNode, edit: "mqtt.include = '$mosquitto_new'; mqtt.account = 'A'; mqtt.open_nats = true; " +
		"mqtt.strict_patterns = true", shows: admitsAPlainDevice},
	{base: certifiedBroker, edit: "mqtt.hosts = ['10.0.0.10']", provenBy: "TestInitGivesEveryMemberAnMQTTPortAndACertificateForItsHosts"},
	{base: nodeWithAQueue, edit: "mqtt.max_queued_messages = 2", loss: dropsQueued, provenBy: "TestAReloadChangesTheLimitOfTheMQTTQueues"},
	{base: nodeWithAQueue, edit: "mqtt.max_queued_mb = 1", loss: dropsQueued, provenBy: "TestAReloadChangesTheLimitOfTheMQTTQueues"},
	{base: loneNode, edit: "mqtt.retain_delay = '5s'", provenBy: "TestAReloadDelaysRetainedUpdatesAndAStopStoresThem"},
	{base: loneNode, edit: "mqtt.max_session_absence = '720h'", provenBy: "TestALongestAbsenceNeedsConsentIfItEndsSessions"},
	bridgeKeyCase,
	{base: loneNode, edit: "monitor.listen = '$address_new'", shows: listensOnTheNewAddress},
	{base: loneNode, edit: "http.listen = '$address_new'", shows: listensOnTheNewAddress},
	{base: consoleNode, edit: "http.hosts = ['console.example']", shows: servesTheNewHost},
	{base: consoleNode, edit: "http.bare_etags = true"},

	{base: loneNode, edit: "cluster.name = 'other'", isInvalid: true},
	{base: loneNode, edit: "cluster.listen = '$address_new'", shows: listensOnTheNewAddress},
	{base: twoMembers(false), edit: "cluster.secret_file = '$secret_new'; cluster.previous_secret_file = '$secret_old'",
		shows: func(k *keyTrial) bool { return k.node.Status().SecretRotation != "" }},
	{base: loneNode, edit: "cluster.when_majority_lost = 'wait'"},
	{base: twoMembers(false), edit: "cluster.avoid_leading = true", shows: statusHas("avoids leading")},
	{base: certifiedNode, edit: "cluster.tls.cert = '$cert_200'; cluster.tls.key = '$key_200'; cluster.tls.ca = '$ca_200'", shows: presentsTheNewCertificate},
	{base: twoMembers(true), edit: "cluster.member.name = 'n3'", shows: statusHas("n3")},
	{base: twoMembers(true), edit: "cluster.member.leaving = true", shows: func(k *keyTrial) bool { return k.node.Status().MemberListChange != "" }},
	{base: listedNode, edit: "cluster.member.mesh = '$address_new'", shows: listensOnTheNewAddress},
	{base: twoMembers(false), edit: "cluster.member.routes = '$address_new'", pending: "nats.routes", shows: listensOnTheNewAddress},
	{base: listedNode, edit: "cluster.member.host = '$host_new'", shows: func(k *keyTrial) bool { return isOpen(k.value("host_new") + ":7422") }},

	{base: streamingNode, edit: "stan.cluster_id = 'other'", loss: hidesChannels, shows: servesStreaming("A", "other", stan.DefaultDiscoverPrefix)},
	{base: streamingNode, edit: "stan.discover_prefix = 'find'", loss: hidesChannels, shows: servesStreaming("A", "test-cluster", "find")},
	{base: streamingNode, edit: "stan.account = 'B'", loss: hidesChannels, shows: servesStreaming("B", "test-cluster", stan.DefaultDiscoverPrefix)},
	{base: streamingNode, edit: "stan.replace_durable = true"},
	{base: streamingNode, edit: "stan.private_channels = true"},
	{base: streamingNode, edit: "stan.hb_interval = '7s'"},
	{base: streamingNode, edit: "stan.hb_timeout = '7s'"},
	{base: streamingNode, edit: "stan.hb_fail_count = 7"},
	{base: streamingNode, edit: "stan.max_channels = 7", shows: pageHas("/streaming/storez", `"max_channels": 7,`)},
	{base: streamingNode, edit: "stan.max_subs = 7", shows: pageHas("/streaming/storez", `"max_subscriptions": 7,`)},
	{base: streamingNode, edit: "stan.max_msgs = 2", loss: lowersChannels, shows: waitsFor("--max-msgs=2")},
	{base: streamingNode, edit: "stan.max_bytes = 300", loss: lowersChannels, shows: waitsFor("--max-bytes=300")},
	{base: streamingNode, edit: "stan.max_age = '100ms'", loss: lowersChannels, shows: waitsFor("--max-age=100ms")},
	{base: streamingNode, edit: "stan.max_inactivity = '100ms'", loss: lowersChannels, shows: hasEmptied("A/orders")},
	{base: streamingNode, edit: "stan.channels.orders.max_subs = 7", shows: pageHas("/streaming/storez", `"max_subscriptions": 7,`)},
	{base: streamingNode, edit: "stan.channels.orders.max_msgs = 2", loss: lowersChannels, shows: waitsFor("--max-msgs=2")},
	{base: streamingNode, edit: "stan.channels.orders.max_bytes = 300", loss: lowersChannels, shows: waitsFor("--max-bytes=300")},
	{base: streamingNode, edit: "stan.channels.orders.max_age = '100ms'", loss: lowersChannels, shows: waitsFor("--max-age=100ms")},
	{base: streamingNode, edit: "stan.channels.orders.max_inactivity = '100ms'", loss: lowersChannels, shows: hasEmptied("A/orders")},

	{base: reportingNode, edit: "fleet.site = 'south'", shows: statusHas("holdfast.fleet.south")},
	{base: reportingNode, edit: "fleet.subject = 'reports'", shows: statusHas("reports.edge")},
	{base: reportingNode, edit: "fleet.account = 'B'", shows: func(k *keyTrial) bool { return k.messages()["B/REPORTS"] > 0 }},

	{base: archivingNode, edit: "archive.dir = '$dir_new'", shows: hasFilesIn("dir_new")},
	{base: archivingNode, edit: "archive.interval = '1h'"},
	{base: archivingNode, edit: "archive.keep = '1h'"},
	{base: archivingNode, edit: "archive.max_bytes_per_second = 1000000"},
	{base: nodeBesideABucket, shows: func(k *keyTrial) bool { return k.hasAskedBucket.Load() }, edit: "archive.url = 's3://backups/edge'; " +
		"archive.credentials_file = '$keys'; archive.endpoint = '$endpoint'; archive.region = 'far-north'; archive.ca = '$authority'; archive.path_style = true"},

	{base: nodeWithUser, edit: "user.name = 'v'", shows: admits("v", "old")},
	{base: nodeWithUser, edit: "user.password_hash = '$hash_new'", shows: admits("u", "new")},
	{base: nodeWithUser, edit: "user.password_version = 2", shows: admits("u.2", "old")},
	{base: nodeWithUser, edit: "user.previous_password_hash = '$hash_older'; user.password_version = 2", shows: admits("u", "older")},
	{base: nodeWithUser, edit: "user.nkey = '$nkey'; user.password_hash = ''", shows: admitsTheNKey},
	{base: nodeWithUser, edit: "user.account = 'B'", shows: publishesInB},
	{base: nodeWithUser, edit: "user.admin = true; user.publish = []", shows: mayPublish("$JS.API.STREAM.NAMES")},
	{base: nodeWithUser, edit: "user.publish = ['new']", shows: mayPublish("new")},
	{base: nodeWithUser, edit: "user.subscribe = ['new']", shows: maySubscribe("new")},
	{base: nodeWithUser, edit: "user.consume = ['DATA/worker']", shows: mayPublish("$JS.API.CONSUMER.MSG.NEXT.DATA.worker")},
	{base: nodeWithUser, edit: "user.read = ['DATA']", shows: mayPublish("$JS.API.STREAM.MSG.GET.DATA")},
	{base: nodeWithUser, edit: "user.read_buckets = ['settings']", shows: mayPublish("$JS.API.STREAM.MSG.GET.KV_settings")},
	{base: nodeWithUser, edit: "user.write_buckets = ['settings']", shows: mayPublish("$KV.settings.key")},
	{base: nodeWithUser, edit: "user.shared_inbox = true", shows: maySubscribe("_INBOX.a.b")},

	{base: loneNodeWith("[[rate_limit]]\nclient = 'other'\nmax_messages_per_s = 1000\n"), provenBy: "TestTheRunbookLeadsFromASlowSiteToASlowedDevice",
		edit: "rate_limit.client = 'pump-*'; rate_limit.user = 'sensors'; rate_limit.max_messages_per_s = 10"},

	{base: hubOfASite, edit: "site.name = 'south'", shows: defines("south")},
	{base: hubOfASite, edit: "site.password_hash = '$hash_new'", shows: func(k *keyTrial) bool { return lacksUplink(k.other) }},
	{base: hubOfASite, edit: "site.account = 'B'; site.collect = []; site.receives = []", shows: defines(`"name":"B".*north`)},
	{base: hubOfASite, edit: "site.max_bytes_per_day = 7777777", shows: defines("7777777")},
	{base: hubOfASite, edit: "site.collect.stream = 'LOGS'", shows: defines(`"name":"LOGS"`)},
	{base: hubOfASite, edit: "site.collect.into = 'OTHER'", shows: func(k *keyTrial) bool { return len(k.streams(k.node)["A/OTHER"].Config.Sources) > 0 }},
	{base: hubOfASite, edit: "site.collect.filter = ['readings.b']", shows: defines("readings.b")},
	{base: hubOfASite, edit: "site.receives.stream = 'OTHER'", shows: defines(`"stream_name":"OTHER"`)},
	{base: hubOfASite, edit: "site.receives.bucket = 'settings'; site.receives.stream = ''", shows: defines(`"stream_name":"KV_settings"`)},
	{base: hubOfASite, edit: "site.receives.object_store = 'firmware'; site.receives.stream = ''", shows: defines(`"stream_name":"OBJ_firmware"`)},
	{base: hubOfASite, edit: "site.receives.filter = ['commands.b']", shows: defines("commands.b")},
	{base: hubOfASite, edit: "site_port.listen = '$address_new'", pending: "leafnodes", shows: listensOnTheNewAddress},
	{base: hubOfASite, edit: "site_port.addresses = ['$address_sites']", provenBy: "TestInviteAgainFollowsTheTableAndKeepsThePassword"},

	{base: siteOfAHub, edit: "hub.site = 'south'", pending: "jetstream.domain", shows: pageHas("/jsz", `"domain": "south"`)},
	{base: siteOfAHub, edit: "hub.password = 'new'", shows: hasLostItsUplink},
	{base: siteOfAHub, edit: "hub.domain = 'office'", says: "JetStream forbids this change of mirror"},
	{base: siteOfAHub, edit: "hub.addresses = ['$address_new']", shows: hasLostItsUplink},
	{base: siteOfAHub, edit: "hub.certificate_hosts = ['other']", shows: failsToDialAgain},
	{base: siteOfAHub, edit: `hub.authority = "$pem_200"`, shows: failsToDialAgain},
	{base: siteOfAHub, edit: "hub.account = 'B'; hub.sends = []", shows: func(k *keyTrial) bool { return k.streams(k.node)["B/COMMANDS"] != nil }},
	{base: siteOfAHub, edit: "hub.sends.stream = 'LOGS'", shows: defines(`"stream_name":"LOGS"`)},
	{base: siteOfAHub, edit: "hub.sends.filter = ['readings.b']", shows: defines("readings.b")},
	{base: siteOfAHub, edit: "hub.mirrors.stream = 'OTHER'", shows: defines(`"name":"OTHER"`)},
	{base: siteOfAHub, edit: "hub.mirrors.max_age = '100ms'", says: "the new max_age would remove stored messages"},
	{base: siteOfAHub, edit: "hub.mirrors.max_bytes = 300", says: "the new max_bytes would remove stored messages"},
	{base: siteOfAHub, edit: "hub.mirrors.max_msgs = 2", says: "the new max_msgs would remove stored messages"},
	{base: siteOfAHub, edit: "hub.mirrors.max_msgs_per_subject = 2", says: "the new max_msgs_per_subject would remove stored messages"},
	{base: siteOfAHub, edit: "hub.mirrors.allow_msg_ttl = true", shows: defines(`"allow_msg_ttl":true`)},
	{base: siteOfAHub, edit: "hub.mirrors.follow_deletes = true", shows: defines("follow_deletes")},
	{base: siteOfAHub, edit: "tunnel.ssh_port = $echo", shows: tunnelsToTheEcho},
	{base: siteOfAHub, edit: "tunnel.ssh_ports = { n1 = $echo }", shows: tunnelsToTheEcho},
}

// nodeBesideABucket has a stand-in for S3, which notes a request that is signed with the keys for the region.
func nodeBesideABucket(k *keyTrial) {
	bucket := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		signature := r.Header.Get("Authorization")
		if strings.HasPrefix(r.URL.Path, "/backups/edge/") && strings.Contains(signature, "=KEY/") && strings.Contains(signature, "/far-north/") && r.Method == http.MethodPut {
			k.hasAskedBucket.Store(true)
		}
		sure(io.Copy(io.Discard, r.Body))
		if r.URL.Query().Has("list-type") {
			fmt.Fprint(w, "<ListBucketResult></ListBucketResult>")
		} else if r.Method != http.MethodPut {
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	k.t.Cleanup(bucket.Close)
	k.values["endpoint"] = bucket.URL
	k.values["authority"] = writeFile(k.t, "ca.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: bucket.Certificate().Raw})))
	k.values["keys"] = writeFile(k.t, "keys", "[default]\naws_access_key_id = KEY\naws_secret_access_key = SECRET\n")
	archivingNode(k)
}

// The effects.

func hasFilesIn(variable string) func(*keyTrial) bool {
	return func(k *keyTrial) bool {
		entries, _ := os.ReadDir(k.value(variable))
		return len(entries) > 0
	}
}

func statusHas(text string) func(*keyTrial) bool {
	return func(k *keyTrial) bool { return strings.Contains(k.node.Status().String(), text) }
}

func page(n *inprocess.Node, path string) string {
	_, body, _ := servers.Fetch(n.MonitorURL()+path, servers.Timeout) // the caller waits for the content
	return string(body)
}

func pageHas(path, text string) func(*keyTrial) bool {
	return func(k *keyTrial) bool { return strings.Contains(page(k.node, path), text) }
}

// defines searches the configurations of the node's streams and consumers, as JSON without blanks.
func defines(pattern string) func(*keyTrial) bool {
	return func(k *keyTrial) bool {
		all := strings.Join(strings.Fields(page(k.node, "/jsz?consumers=true&config=true")), "")
		return regexp.MustCompile(pattern).MatchString(all)
	}
}

// waitsFor takes the flag with which the operator would apply a limit of NATS Streaming.
func waitsFor(flag string) func(*keyTrial) bool { return statusHas("nats stream edit " + flag) }

func hasEmptied(stream string) func(*keyTrial) bool {
	return func(k *keyTrial) bool { return k.messages()[stream] == 0 }
}

func isOpen(address string) bool {
	conn, err := net.Dial("tcp", address)
	if err == nil {
		conn.Close()
	}
	return err == nil
}

func listensOnTheNewAddress(k *keyTrial) bool { return isOpen(k.value("address_new")) }

func greeting(n *inprocess.Node) string {
	conn := sure(net.Dial("tcp", n.ClientAddr().String()))
	defer conn.Close()
	return sure(bufio.NewReader(conn).ReadString('\n'))
}

func encryptsBackups(k *keyTrial) bool {
	k.node.AwaitServing()
	file := filepath.Join(k.t.TempDir(), "backup")
	expect(k.t, "backup --file "+file+" -c "+k.node.File, 0)
	return bytes.HasPrefix(sure(os.ReadFile(file)), []byte("age-encryption"))
}

func presentsTheNewCertificate(k *keyTrial) bool {
	return slices.ContainsFunc(k.node.Status().Certificates, func(c node.CertificateStatus) bool { return time.Until(c.Expires) > 150*24*time.Hour })
}

func servesTheNewHost(k *keyTrial) bool {
	request := sure(http.NewRequest(http.MethodGet, "http://"+k.value("address_http"), nil))
	request.Host, request.Close = "console.example", true
	response := sure(http.DefaultTransport.RoundTrip(request))
	response.Body.Close()
	return response.StatusCode < http.StatusBadRequest
}

func servesStreaming(account, cluster, prefix string) func(*keyTrial) bool {
	return func(k *keyTrial) (connects bool) {
		k.asAdmin(k.node, account, func(nc *nats.Conn, _ nats.JetStreamContext) {
			sc, err := stan.Connect(cluster, "probe", stan.NatsConn(nc), func(o *stan.Options) error { o.DiscoverPrefix = prefix; return nil })
			if connects = err == nil; connects {
				sc.Close()
			}
		})
		return connects
	}
}

// allows reports whether a login works, and the server refuses nothing that use does.
func allows(k *keyTrial, login nats.Option, use func(*nats.Conn)) bool {
	nc, err := dialNode(k.node, login)
	if err != nil {
		return false
	}
	defer nc.Close()
	use(nc)
	return nc.Flush() == nil && nc.LastError() == nil
}

func admits(user, password string) func(*keyTrial) bool {
	return func(k *keyTrial) bool { return allows(k, nats.UserInfo(user, password), func(*nats.Conn) {}) }
}

func admitsTheNKey(k *keyTrial) bool {
	public := k.value("nkey")
	return allows(k, nats.Nkey(public, sure(nkeys.FromSeed([]byte(k.values["seed"]))).Sign), func(*nats.Conn) {})
}

func mayPublish(subject string) func(*keyTrial) bool {
	return func(k *keyTrial) bool {
		return allows(k, nats.UserInfo("u", "old"), func(nc *nats.Conn) { _ = nc.Publish(subject, nil) })
	}
}

func maySubscribe(subject string) func(*keyTrial) bool {
	return func(k *keyTrial) bool {
		return allows(k, nats.UserInfo("u", "old"), func(nc *nats.Conn) { sure(nc.SubscribeSync(subject)) })
	}
}

func publishesInB(k *keyTrial) (arrives bool) {
	k.asAdmin(k.node, "B", func(nc *nats.Conn, _ nats.JetStreamContext) {
		received := sure(nc.SubscribeSync("old"))
		if nc.Flush() == nil && mayPublish("old")(k) && nc.Flush() == nil {
			count, _, _ := received.Pending()
			arrives = count > 0
		}
	})
	return arrives
}

func lacksUplink(n *inprocess.Node) bool {
	uplinks := n.Status().Uplinks
	return len(uplinks) > 0 && uplinks[0].Connected == 0
}

func hasLostItsUplink(k *keyTrial) bool { return lacksUplink(k.node) }

// failsToDialAgain restarts the hub, because a site judges a certificate only when it dials.
func failsToDialAgain(k *keyTrial) bool {
	ofUplink := regexp.MustCompile(`does not fit the invitation.*part=nats`) // a reload logs the same error for its own handshake
	hasFailed := func() bool { return ofUplink.MatchString(k.node.Log.String()) }
	if !hasFailed() {
		k.other.Kill()
		k.run(k.other)
		wait.Until(k.t, servers.Timeout, "the site to dial", func() bool { return hasFailed() || strings.Contains(page(k.other, "/varz"), `"leafnodes": 1`) })
	}
	return hasFailed()
}

func tunnelsToTheEcho(k *keyTrial) (echoes bool) {
	k.asAdmin(k.other, "A", func(nc *nats.Conn, _ nats.JetStreamContext) {
		var out bytes.Buffer
		err := tunnel.Connect(k.t.Context(), nc, tunnel.Target{Site: "north", Member: "n1", User: "test"}, standardStreams{strings.NewReader(""), &out})
		echoes = err == nil && out.String() == "echoend"
	})
	return echoes
}
