package cli

import (
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
	"holdfast/test/servers/farbroker"
	"holdfast/test/servers/farbroker/farserver"
	"holdfast/test/servers/inprocess"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/testcert"
	"holdfast/test/wait"
)

const bridgePassword = "a-secret-of-the-cloud"

// writeBridgeFiles writes the files that the manual's bridges name. The certificate also serves a far side on loopback.
func writeBridgeFiles(t *testing.T, dir string) *testcert.Authority {
	authority := testcert.NewAuthority(t)
	authority.Addresses = []net.IP{net.IPv4(127, 0, 0, 1)}
	authority.Files.Cert, authority.Files.Key = filepath.Join(dir, "north.pem"), filepath.Join(dir, "north.key")
	authority.Issue(2, 100)
	writeFile(t, filepath.Join(dir, "cloud.password"), bridgePassword+"\n")
	return authority
}

// bridgeSite is a node with a table of the manual, whose address leads to a test broker.
type bridgeSite struct {
	*inprocess.Node
	t   *testing.T
	far *farserver.Server
}

func startBridgeSite(t *testing.T, recipe string, limits farbroker.Limits) *bridgeSite {
	s := &bridgeSite{t: t, Node: inprocess.New(t, servers.Cluster{Settings: "findings_after = '1s'\n"})}
	files := writeBridgeFiles(t, filepath.Dir(s.File)).Files
	secure := &tls.Config{Certificates: []tls.Certificate{sure(tls.LoadX509KeyPair(files.Cert, files.Key))}}
	if strings.Contains(recipe, "cert =") {
		secure.ClientAuth, secure.ClientCAs = tls.RequireAndVerifyClientCert, testcert.Trusting(t, files.CA).RootCAs
	}
	secure.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if slices.Contains(hello.SupportedProtos, "x-amzn-mqtt-ca") != strings.Contains(recipe, "alpn =") {
			return nil, fmt.Errorf("wrong ALPN %q", hello.SupportedProtos)
		}
		return nil, nil
	}
	limits.PerSecond = 0 // a pause of this machine would look like a burst; the broker's tests have a clock of their own
	s.far = sure(farserver.Start("127.0.0.1", limits, secure))
	t.Cleanup(s.far.Close)
	addresses := fmt.Sprintf("addresses = [%q, %q]\nca = %q", servers.Address(t), s.far.Address(), files.CA)
	s.write(regexp.MustCompile(`addresses *=.*`).ReplaceAllLiteralString(recipe, addresses))
	s.Start()
	s.AwaitServing()
	return s
}

func (s *bridgeSite) write(bridges string) {
	s.Description.Tables = "[[stream]]\nname = 'S'\nsubjects = ['sensors.>']\n[mqtt]\nlisten = '127.0.0.1:0'\n" + bridges
	s.Configure()
}

func (s *bridgeSite) device() *mqttclient.Client {
	return mqttclient.Connect(s.t, s.MQTTAddr().String(), mqttclient.Options{ID: "device"})
}

func (s *bridgeSite) awaitFar(want ...string) {
	s.t.Helper()
	wait.For(s.t, servers.Timeout, "the far side's messages", func() (err error) {
		s.far.With(func(b *farbroker.Broker) {
			if !slices.Equal(b.Firsts(), want) || len(b.Faults) > 0 {
				err = fmt.Errorf("it has %.40q, with the faults %q\n%s", b.Firsts(), b.Faults, s.Status())
			}
		})
		return err
	})
}

func (s *bridgeSite) awaitStatus(text string) {
	s.t.Helper()
	wait.Until(s.t, servers.Timeout, text, func() bool { return strings.Contains(s.Status().String(), text) })
}

func TestTheBridgesOfTheManualCarryBothDirections(t *testing.T) {
	t.Parallel()
	for i, limits := range []farbroker.Limits{{}, farbroker.AWS, farbroker.EventGrid} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			s := startBridgeSite(t, recipes("bridges.md", "toml")[i], limits)
			device := s.device().Subscribes(1, "commands/#")
			if limits.PacketBytes > 0 {
				device.Publishes(1, "sensors/a", strings.Repeat("x", limits.PacketBytes))
			}
			device.Publishes(2, "sensors/a", "of a device")
			program := sure(nats.Connect(s.ClientURL()))
			defer program.Close()
			streams := sure(program.JetStream(nats.MaxWait(servers.Timeout)))
			wait.For(t, servers.Timeout, "the stream", func() error { _, err := streams.StreamInfo("S"); return err })
			sure(streams.Publish("sensors.b", []byte("of a program")))
			s.awaitFar("north/sensors/a=of a device", "north/sensors/b=of a program")
			s.far.With(func(b *farbroker.Broker) {
				b.Command(packet.Packet{Topic: "north/commands/valve", Payload: []byte("open")})
			})
			device.Gets("commands/valve open")
		})
	}
}

func TestAnOperatorLooksAfterABridge(t *testing.T) {
	t.Parallel()
	s := startBridgeSite(t, recipes("bridges.md", "toml")[0], farbroker.Limits{PacketBytes: 100})
	file, large := " -c "+s.File, strings.Repeat("x", 100)
	s.device().Publishes(1, "sensors/a", large)
	s.awaitStatus("holdfast bridges resend cloud")
	expect(t, "bridges"+file, 0, "bridge cloud: connected", "dead letters (1)")
	expect(t, "bridges letters cloud"+file, 0, `"sensors/a"  packet too large  100 bytes`)
	expect(t, "bridges letters cloud --json"+file, 0, `"payload":"eHh4`)
	expect(t, "bridges resend clod"+file, exitFailed, `there is no bridge "clod"`)
	backup := filepath.Join(t.TempDir(), "backup")
	expect(t, "backup --file "+backup+file, 0)
	expect(t, "bridges discard cloud --yes"+file, 0)
	expect(t, "bridges letters cloud"+file, 0, "no dead letters")

	s.Shutdown()
	equal(t, "the removal of the store", os.RemoveAll(s.Member.Store), nil)
	expect(t, "restore --file "+backup+file, 0)
	s.far.With(func(b *farbroker.Broker) { b.PacketBytes = 0 })
	s.Start()
	s.AwaitServing()
	s.awaitStatus("holdfast bridges resume cloud")
	s.Write("cloud.password", "renewed")
	expect(t, "reload"+file, 0)
	expect(t, "bridges resend cloud"+file, 0)
	expect(t, "sessions delete --absent 0s --yes"+file, 0, "nothing was deleted")
	s.awaitStatus("may have sent its backlog already")
	expect(t, "bridges resume cloud"+file, 0, "will replace the far side's value", "the bridge may connect")
	s.awaitFar("north/sensors/a=" + large)
	s.far.With(func(b *farbroker.Broker) {
		equal(t, "the passwords", fmt.Sprintf("%s %s", b.Logins[0].Password, b.Logins[len(b.Logins)-1].Password), bridgePassword+" renewed")
	})

	s.far.Close()
	s.awaitStatus("the bridge cloud is not connected")
	s.device().Publishes(1, "sensors/a", "waits")
	_, metrics, _ := servers.Fetch(s.MonitorURL()+"/metrics", servers.Timeout)
	equal(t, "the metric", strings.Contains(string(metrics), `holdfast_bridge_connected{account="$G",bridge="cloud"} 0`), true)
	equal(t, "the password is in the log", s.Log.Count(bridgePassword), 0)
	s.write("")
	expect(t, "reload"+file, exitFailed, "removing the bridge cloud drops its backlog")
	expect(t, "reload --allow-loss"+file, 0)
	wait.Until(t, servers.Timeout, "the end of the bridge", func() bool { return len(s.Status().Bridges) == 0 })
}

func TestAnOperatorDiscardsARefusedTopicOfABridge(t *testing.T) {
	t.Parallel()
	s := startBridgeSite(t, recipes("bridges.md", "toml")[0], farbroker.Limits{})
	s.far.With(func(b *farbroker.Broker) {
		b.Judge = func(*packet.Packet) farbroker.Verdict { return farbroker.Verdict{Reason: packet.NotAuthorized} }
	})
	s.device().Publishes(1, "sensors/a", "refused")
	s.awaitStatus("holdfast bridges discard cloud --refused")
	expect(t, "bridges discard cloud --refused --yes -c "+s.File, 0, "the refused messages")
	s.awaitStatus("backlog 0")
}

func TestTheStatusWarnsUntilTheCertificateOfABridgeIsRenewed(t *testing.T) {
	t.Parallel()
	s := startBridgeSite(t, recipes("bridges.md", "toml")[1], farbroker.AWS)
	authority := writeBridgeFiles(t, filepath.Dir(s.File))
	for _, days := range []int{5, 100} {
		authority.Issue(3, days)
		expect(t, "reload -c "+s.File, 0)
		wait.Until(t, servers.Timeout, "a warning only before the renewal", func() bool {
			return strings.Contains(s.Status().String(), "the certificate of bridge aws") == (days == 5)
		})
	}
}

// bridgeKeyCase sets every key of a bridge. The tests of the broker show their effects.
var bridgeKeyCase = keyCase{
	base: loneNodeWith("[[mqtt.bridge]]\nname = 'old'\naccount = 'B'\naddresses = ['$address_far']\nin = ['old']\n"),
	edit: "mqtt.bridge." + strings.Join([]string{
		"name = 'new'", "account = 'A'", "addresses = ['$address_new']", "out = ['a']", "in = ['b']", "topics = ['c both']",
		"local_prefix = 'l/'", "remote_prefix = 'r/'", "state_topic = 's'", "no_retain = true", "client_id = 'id'", "user = 'u'",
		"password_file = '$secret_far'", "no_tls = false", "ca = '$ca_100'", "cert = '$cert_100'", "key = '$key_100'", "alpn = 'mqtt'",
		"protocol = '3.1.1'", "try_private = true", "session_expiry = '1h'", "keep_alive = '9s'", "ack_timeout = '9s'",
		"max_messages_per_s = 9", "max_in_flight = 9", "max_in_flight_kb = 9", "max_packet_kb = 9",
		"resubscribe = true", "resend_retained = true", "fail_back = true",
	}, "; mqtt.bridge."),
	shows: statusHas("bridge new:"),
}
