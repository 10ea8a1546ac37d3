package cli

import (
	"crypto/tls"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/mqtt/packet"
	"holdfast/node"
	"holdfast/node/config"
	"holdfast/test/servers"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/testcert"
	"holdfast/test/wait"
)

const dropsQueued = "would drop messages that wait for MQTT devices"

var certifiedBroker = loneNodeWith("nats.tls = {cert = '$cert_100', key = '$key_100'}\nmqtt.listen = '$address_mqtt'")

// deviceOfA has a persistent session in the account A.
func deviceOfA(id string) mqttclient.Options {
	return mqttclient.Options{Version: packet.V5, ID: id, Persistent: true, User: "A", Password: "A"}
}

// admitsADevice logs in over an open socket, and closes it.
func admitsADevice(socket net.Conn) bool {
	defer socket.Close()
	probe := deviceOfA("probe")
	probe.Dial = func(string) (net.Conn, error) { return socket, nil }
	_, err := mqttclient.Dial("", probe)
	return err == nil
}

func servesPlainMQTT(k *keyTrial) bool {
	return admitsADevice(sure(net.Dial("tcp", k.value("address_mqtt"))))
}

// queueFor publishes messages for the absent device "valve".
func queueFor(t *testing.T, address string, count, size int) {
	mqttclient.Connect(t, address, deviceOfA("valve")).Subscribes(1, "commands").Leaves()
	sendCommands(t, address, count, size)
}

func sendCommands(t *testing.T, address string, count, size int) {
	sender := mqttclient.Connect(t, address, deviceOfA("sender"))
	for range count {
		sender.Publishes(1, "commands", string(make([]byte, size)))
	}
	sender.Leaves()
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
	valve := mqttclient.Connect(t, address, deviceOfA("valve"))
	for range 3 {
		equal(t, "the topic of a queued message", valve.Take().Topic, "commands")
	}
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
	connect := func(id, authority string) *mqttclient.Client {
		trust := testcert.Trusting(t, k.value(authority))
		trust.ServerName = "n1"
		device := deviceOfA(id)
		device.Dial = func(address string) (net.Conn, error) { return tls.Dial("tcp", address, trust) }
		return mqttclient.Connect(t, k.node.MQTTAddr().String(), device)
	}
	first := connect("first", "ca_100")
	k.edit(k.node, "nats.tls.cert = '$cert_200'; nats.tls.key = '$key_200'")
	expect(t, "reload --allow-loss -c "+k.node.File, 0)
	connect("second", "ca_200")
	first.Publishes(1, "still/here", "")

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
	expect(t, "init --open --mqtt --dir "+t.TempDir()+" n1=10.0.0.1", exitUsage, "--mqtt needs --secure")
}
