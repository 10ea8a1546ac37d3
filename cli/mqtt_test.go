package cli

import (
	"crypto/tls"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"

	"holdfast/node"
	"holdfast/node/config"
	"holdfast/test/servers"
	"holdfast/test/testcert"
	"holdfast/test/wait"
)

const dropsQueued = "would drop messages that wait for MQTT devices"

var certifiedBroker = loneNodeWith("nats.tls = {cert = '$cert_100', key = '$key_100'}\nmqtt.listen = '$address_mqtt'")

// mqttClient is an MQTT client with a persistent session in the account A.
type mqttClient struct {
	*paho.Client
	received atomic.Int32
}

func logInDevice(t *testing.T, conn net.Conn, id string) (*mqttClient, error) {
	t.Cleanup(func() { conn.Close() })
	d := &mqttClient{}
	count := func(paho.PublishReceived) (bool, error) { d.received.Add(1); return true, nil }
	d.Client = paho.NewClient(paho.ClientConfig{Conn: packets.NewThreadSafeConn(conn), PacketTimeout: servers.Timeout,
		OnPublishReceived: []func(paho.PublishReceived) (bool, error){count}})
	_, err := d.Connect(t.Context(), &paho.Connect{ClientID: id, Username: "A", UsernameFlag: true, Password: []byte("A"), PasswordFlag: true,
		Properties: &paho.ConnectProperties{SessionExpiryInterval: new(uint32(3600))}})
	return d, err
}

func connectDevice(t *testing.T, address, id string) *mqttClient {
	return sure(logInDevice(t, sure(net.Dial("tcp", address)), id))
}

func servesPlainMQTT(k *keyTrial) bool {
	conn := sure(net.Dial("tcp", k.value("address_mqtt")))
	defer conn.Close()
	_, err := logInDevice(k.t, conn, "probe")
	return err == nil
}

// queueFor publishes messages for the absent device "valve".
func queueFor(t *testing.T, address string, count, size int) {
	valve := connectDevice(t, address, "valve")
	sure(valve.Subscribe(t.Context(), &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: "commands", QoS: 1}}}))
	_ = valve.Disconnect(&paho.Disconnect{}) // it closes the socket in any case
	sendCommands(t, address, count, size)
}

func sendCommands(t *testing.T, address string, count, size int) {
	sender := connectDevice(t, address, "sender")
	for range count {
		sure(sender.Publish(t.Context(), &paho.Publish{Topic: "commands", QoS: 1, Payload: make([]byte, size)}))
	}
	_ = sender.Disconnect(&paho.Disconnect{})
}

func nodeWithAQueue(k *keyTrial) {
	loneNodeWith("mqtt.listen = '$address_mqtt'")(k)
	queueFor(k.t, k.value("address_mqtt"), storedMessages, 400<<10)
}

func TestTheFlagMQTTGivesADurableBrokerWithoutAFile(t *testing.T) {
	overrides := config.Overrides{Store: t.TempDir(), Listen: "127.0.0.1:0", Monitor: "127.0.0.1:0", MQTT: "127.0.0.1:0"}
	log := servers.NewLog(t, "n1")
	start := func() (*node.Node, string) {
		n := sure(node.Start(sure(config.Load("", overrides, node.Check)), newLogger(log, config.Log{})))
		t.Cleanup(n.Kill)
		return n, n.MQTTAddr().String()
	}
	n, address := start()
	if !strings.Contains(log.String(), "mqtt="+n.MQTTAddr().String()) {
		t.Errorf("the log does not name the port:\n%s", log)
	}
	queueFor(t, address, 3, 10)
	n.Kill()

	_, address = start()
	valve := connectDevice(t, address, "valve")
	wait.Until(t, servers.Timeout, "the queued messages", func() bool { return valve.received.Load() == 3 })
	expect(t, "run --mqtt 1883", exitFailed, "--mqtt", "HOST:PORT")
}

func TestAReloadChangesTheLimitOfTheMQTTQueues(t *testing.T) {
	k := newKeyTrial(t)
	loneNodeWith("mqtt = {listen = '$address_mqtt', max_queued_messages = 20, max_queued_mb = 16}")(k)
	address, file := k.value("address_mqtt"), " -c "+k.node.File
	queueFor(t, address, 20, 60<<10)

	k.edit(k.node, "mqtt.max_queued_mb = 1")
	expect(t, "reload"+file, exitFailed, dropsQueued, "now: 20")
	k.edit(k.node, "mqtt.max_queued_mb = 15")
	expect(t, "reload"+file, 0)
	k.edit(k.node, "mqtt.max_queued_messages = 19") // it differs by less than measured sizes may drift
	expect(t, "reload"+file, exitFailed, dropsQueued)
	expect(t, "reload --allow-loss"+file, 0)
	if keys := k.node.Status().RestartKeys; len(keys) > 0 {
		t.Errorf("these keys wait for a restart: %v", keys)
	}
	queued := func() (count uint64) {
		for name, messages := range k.messages() {
			if name != "A/DATA" {
				count += uint64(messages)
			}
		}
		return count
	}
	wait.Until(t, servers.Timeout, "the queue to have 19 messages", func() bool {
		sendCommands(t, address, 1, 10)
		return queued() == 19
	})
}

func TestTheMQTTPortHasTheClientsCertificateAndFollowsItsRenewal(t *testing.T) {
	k := newKeyTrial(t)
	loneNodeWith("nats.tls = {cert = '$cert_100', key = '$key_100'}\nmqtt.listen = '127.0.0.1:0'")(k)
	connect := func(id, authority string) *mqttClient {
		trust := testcert.Trusting(t, k.value(authority))
		trust.ServerName = "n1"
		return sure(logInDevice(t, sure(tls.Dial("tcp", k.node.MQTTAddr().String(), trust)), id))
	}
	first := connect("first", "ca_100")
	k.edit(k.node, "nats.tls.cert = '$cert_200'; nats.tls.key = '$key_200'")
	expect(t, "reload --allow-loss -c "+k.node.File, 0)
	connect("second", "ca_200")
	sure(first.Publish(t.Context(), &paho.Publish{Topic: "still/here", QoS: 1}))

	k.edit(k.node, "mqtt.no_tls = true")
	expect(t, "check -c "+k.node.File, exitFailed, "MQTT devices that demand TLS cannot connect again")
}

func TestCheckComparesTheMQTTTableWithTheIncludedFile(t *testing.T) {
	authority := testcert.NewAuthority(t)
	authority.Issue(2, 100)
	block := fmt.Sprintf("tls { cert_file: %q, key_file: %q }", authority.Files.Cert, authority.Files.Key)
	const listen = "listen = '127.0.0.1:1883'\n"
	for _, c := range []struct {
		table, included string
		code            int
		says            string
	}{
		{listen, "mqtt { port: 1884 }", exitFailed, "mqtt.listen (127.0.0.1:1883) and the address in the block mqtt of"},
		{listen, "mqtt { max_ack_pending: 5 }", 0, ""},
		{listen, "mqtt { no_auth_user: nobody }", exitFailed, "nobody"},
		{listen, "websocket { listen: '127.0.0.1:1883', no_tls: true }", exitFailed, "are the same port"},
		{listen, block, 0, "mqtt.listen has no TLS"},
		{listen + "no_tls = true", "mqtt { " + block + " }", exitFailed, "mutually exclusive"},
		{"listen = '127.0.0.1:4222'", "", exitFailed, "are the same port"},
		{"listen = '0.0.0.0:1883'", "", 0, "0.0.0.0:1883 (MQTT) without authentication"},
		{"no_tls = true", "", 0, "no effect without mqtt.listen"},
		{listen + "hosts = ['10.0.0.10/24']", "", exitFailed, "must be an IP address or a host name"},
		{listen + "hosts = ['n1', '10.0.0.10']", "mqtt { " + block + " }", 0, "does not cover 10.0.0.10"},
		{"max_queued_messages = -1", "", exitFailed, "must be a whole number"},
	} {
		dir := t.TempDir()
		writeFile(t, filepath.Join(dir, "nats.conf"), c.included)
		head := fmt.Sprintf("store = 'data'\nnats.include = 'nats.conf'\nmonitor.listen = %q\n[mqtt]\n", servers.Address(t))
		expect(t, "check -c "+writeFile(t, filepath.Join(dir, "holdfast.toml"), head+c.table), c.code, c.says)
	}
}

func TestInitGivesEveryMemberAnMQTTPortAndACertificateForItsHosts(t *testing.T) {
	for _, c := range []struct{ first, second, listen string }{
		{"10.0.0.1", `host = "10.0.0.2"`, "0.0.0.0:8883"},
		{"127.0.0.1", `mesh = "127.0.0.1:7423", routes = "127.0.0.1:6223"`, "127.0.0.1:8884"},
	} {
		dir := t.TempDir()
		expect(t, "init --secure --mqtt --dir "+dir+" n1="+c.first, 0, "MQTT devices connect with TLS to "+c.first+":8883")
		shared := filepath.Join(dir, "site.toml")
		text := strings.Replace(contentOf(shared), "member = [\n", "member = [\n{ name = \"n2\", "+c.second+" },\n", 1)
		if !strings.Contains(text, "[mqtt]\n") {
			text += "[mqtt]\n"
		}
		writeFile(t, shared, strings.Replace(text, "[mqtt]\n", "[mqtt]\nhosts = ['10.0.0.10', 'mqtt.example.org']\n", 1))
		expect(t, "prepare --dir "+dir, 0, "does not cover 10.0.0.10")
		for name, listen := range map[string]string{"n1": strings.Replace(c.listen, "8884", "8883", 1), "n2": c.listen} {
			cfg := sure(config.Load(filepath.Join(dir, name, "holdfast.toml"), config.Overrides{OtherMachine: true}, node.Check))
			equal(t, "mqtt.listen of "+name, cfg.MQTT.Listen, listen)
			for _, host := range []string{"10.0.0.10", "mqtt.example.org"} {
				if err := sure(cfg.ClientCertificate()).Leaf.VerifyHostname(host); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			}
		}
	}
	expect(t, "init --mqtt --dir "+t.TempDir()+" n1=10.0.0.1", exitUsage, "--mqtt needs --secure")
}
