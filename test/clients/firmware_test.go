package clients

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/tier"
)

// buildFirmware compiles a program of testdata/firmware.
func buildFirmware(t *testing.T, name, header string, libraries ...string) (program string) {
	if _, err := os.Stat("/usr/include/" + header); err != nil {
		tier.Missing(t, header)
	}
	program = filepath.Join(t.TempDir(), name)
	start(t, nil, append([]string{tier.Program(t, "cc"), "-o", program, "testdata/firmware/" + name + ".c"}, libraries...)...).succeeds()
	return program
}

// firmwareMessages together exceed the TLS buffer of a small device several times.
const firmwareMessages = 40

// firmwareSite is a secure site with retained messages, and with the files that testdata/firmware/device.h describes.
type firmwareSite struct {
	*site
	host, port, webSocket, password string
	responseBytes                   int
}

func newFirmwareSite(t *testing.T, flags string) *firmwareSite {
	s, m := &firmwareSite{site: newSite(t), webSocket: servers.Address(t)}, &servers.Member{Name: "n1"}
	must(t, m.ChooseLoopback())
	s.host, s.port, _ = net.SplitHostPort(address(m, mqttPort))
	s.run(t, fmt.Sprintf(`holdfast init --secure --mqtt %s n1=%s
		holdfast user add device --publish-topics 'state/+' --subscribe-topics 'state/#'
		echo 'websocket { listen: %q, no_tls: true }' >> nats.conf`, flags, m.Address(servers.MeshPort), s.webSocket))
	monitor := m.Address(servers.MonitorPort)
	s.startAt(t, servers.Here(), "n1.log", holdfast(), "run", "-c", "n1/holdfast.toml", "--monitor", monitor)
	s.run(t, "holdfast health --wait 1m --monitor "+monitor)
	s.password = strings.TrimSpace(read(t, s.path("clients/device.password")))

	authority, trusted := []byte(read(t, s.path("ca.pem"))), x509.NewCertPool()
	trusted.AppendCertsFromPEM(authority)
	dial := func(address string) (net.Conn, error) { return tls.Dial("tcp", address, &tls.Config{RootCAs: trusted}) }
	publisher := mqttclient.Connect(t, address(m, mqttPort), mqttclient.Options{ID: "p", User: "device", Password: s.password, Dial: dial})
	const connAckAndSubAckBytes = 9
	s.responseBytes = connAckAndSubAckBytes
	for i := range firmwareMessages {
		topic, payload := fmt.Sprint("state/", i), strings.Repeat("x", 100)
		publisher.Retains(topic, payload)
		s.responseBytes += packet.Size(packet.V311, mqttclient.Message(0, topic, payload))
	}

	login := &packet.Login{
		Version: packet.V311, ClientID: "small", CleanStart: true,
		HasUser: true, User: "device", HasPassword: true, Password: []byte(s.password),
	}
	packets := packet.Append(nil, packet.V311, &packet.Packet{Type: packet.Connect, Login: login})
	subscribe := &packet.Packet{Type: packet.Subscribe, ID: 1, Filters: []packet.Filter{{Filter: "state/#"}}}
	packets = packet.Append(packets, packet.V311, subscribe)
	block, _ := pem.Decode(authority)
	must(t, os.WriteFile(s.path("packets"), packets, 0o600))
	must(t, os.WriteFile(s.path("ca.der"), block.Bytes, 0o600))
	return s
}

func (s *firmwareSite) serves(t *testing.T, program string, handshakeSeconds int) (output string) {
	t.Helper()
	return s.run(t, fmt.Sprintf("'%s' %s %s %d %d", program, s.host, s.port, handshakeSeconds, s.responseBytes))
}

func TestTheLibrariesOfSmallDevicesGetTheirMessages(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	mbedTLS := buildFirmware(t, "mbedtls", "mbedtls/ssl.h", "-lmbedtls", "-lmbedx509", "-lmbedcrypto")
	bearSSL := buildFirmware(t, "bearssl", "bearssl.h", "-lbearssl")
	paho := buildFirmware(t, "paho", "MQTTClient.h", "-lpaho-mqtt3c")
	usual := newFirmwareSite(t, "")
	for keys, s := range map[string]*firmwareSite{"ECDSA": usual, "RSA": newFirmwareSite(t, "--rsa")} {
		t.Run("mbedTLS verifies an IP address with "+keys, func(t *testing.T) {
			if suite := s.serves(t, mbedTLS, 0); !strings.Contains(suite, keys) {
				t.Errorf("the cipher suite is %s", suite)
			}
		})
		t.Run("BearSSL has 1 KiB with "+keys, func(t *testing.T) { s.serves(t, bearSSL, 0) })
	}
	t.Run("a handshake is slow", func(t *testing.T) { usual.serves(t, mbedTLS, 6) })
	for _, path := range []string{"/mqtt", "/"} {
		t.Run("Paho for C uses WebSocket at "+path, func(t *testing.T) {
			start(t, nil, paho, "ws://"+usual.webSocket+path, "device", usual.password, fmt.Sprint(firmwareMessages)).succeeds()
		})
	}
}
