package main

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
)

const (
	// mostDevices is more than fit into defaultLimitMiB.
	mostDevices = 12_000
	// mostFileDevices is the same at a listener of mosquitto.conf.
	mostFileDevices = 15_000
	readingBytes    = 16_000
)

// fullFleet is as many devices as a node with defaultLimitMiB admits. All reconnect at once, and then each publishes readingBytes.
type fullFleet struct {
	isPersistent bool
	filters      int // of each device
	hasTLS       bool
	// hasMosquittoFile puts the devices at a listener of mosquitto.conf, with an ACL.
	hasMosquittoFile bool
	// stalledBytes is the size of a further packet, in whose middle each device falls silent, or 0.
	stalledBytes int
}

func (f fullFleet) as(name, title string) load {
	return load{
		name: name, title: title, unit: asCount, run: f.run, sessions: f.size(), isLimited: true, alone: true,
		hasTLS: f.hasTLS, hasMosquittoFile: f.hasMosquittoFile,
	}
}

func (f fullFleet) size() int {
	if f.hasMosquittoFile {
		return mostFileDevices
	}
	return mostDevices
}

// run counts the devices that are connected in the end.
func (f fullFleet) run(t *turn) measurement {
	devices := make([]*client, t.scaled(f.size()))
	for _, clients := range []int{clientsAtOnce, 1} { // the last devices of the first round take each other's place
		var isFull atomic.Bool
		t.Parallel(len(devices), clients, func(i int) {
			if devices[i] == nil && !isFull.Load() {
				if devices[i] = f.join(t, i, true); devices[i] == nil {
					isFull.Store(true)
				}
			}
		})
		t.Sleep(t.Length)
	}
	atOnce := func(do func(i int)) {
		t.Parallel(len(devices), len(devices), func(i int) {
			if devices[i] != nil {
				do(i)
			}
		})
	}
	wasAdmitted := make([]bool, len(devices))
	atOnce(func(i int) {
		devices[i].conn.Close()
		devices[i], wasAdmitted[i] = nil, true
	})
	for attempt := range 3 { // the node may still count the old connection of a device that it refuses
		t.Sleep(time.Duration(attempt) * t.Length)
		t.Parallel(len(devices), len(devices), func(i int) {
			if wasAdmitted[i] && devices[i] == nil {
				devices[i] = f.join(t, i, !f.isPersistent)
			}
		})
	}
	reading := packet.Append(nil, version, &packet.Packet{Type: packet.Publish, QoS: 1, ID: 1, Topic: "readings", Payload: noise(readingBytes)})
	atOnce(func(i int) {
		must.Get(devices[i].conn.Write(reading))
		must.Get(devices[i].expect(packet.PubAck))
	})
	if f.stalledBytes > 0 {
		half := packet.Append(nil, version, &packet.Packet{Type: packet.Publish, Topic: "readings", Payload: noise(f.stalledBytes)})[:f.stalledBytes/2]
		atOnce(func(i int) { must.Get(devices[i].conn.Write(half)) })
		t.Sleep(2 * t.Length)
	}
	devices = slices.DeleteFunc(devices, func(c *client) bool { return c == nil })
	return measurement{figure: float64(len(devices)), peakBytes: must.Get(benchmark.ProcBytes(t.leader().Process.PID(), "status", "VmHWM"))}
}

// join returns nil if the node refuses the device. It dials again if the node hangs up, as it does when too many log in at once.
func (f fullFleet) join(t *turn, number int, subscribes bool) (c *client) {
	var filters []string
	for j := range f.filters {
		filters = append(filters, fmt.Sprintf("dev/%d/cmd/%d", number, j))
	}
	pause := time.Duration(1+number%20) * time.Second // devices that all dial again at once displace each other again
	t.Await(3*timeout, pause, func() (err error) {
		c, err = t.tryConnect(t.address(0), deviceID(number), f.isPersistent)
		if err == nil && subscribes {
			err = c.subscribe(1, filters...)
		}
		if err != nil && c != nil {
			c.conn.Close()
			c = nil
		}
		if errors.Is(err, errRefused) {
			return nil
		}
		return err
	})
	return c
}

// withMosquittoFile turns a member's MQTT port into a listener of mosquitto.conf.
func (t *turn) withMosquittoFile(m *servers.Member) {
	host, port, err := net.SplitHostPort(t.cluster.MQTTAddress(m))
	must.Do(err)
	must.Do(os.WriteFile(m.Path("acl"), []byte("topic read dev/#\ntopic write readings\npattern readwrite state/%c/#\n"), 0o600))
	settings := fmt.Sprintf("listener %s %s\nallow_anonymous true\nacl_file %s\n", port, host, m.Path("acl"))
	must.Do(os.WriteFile(m.Path("mosquitto.conf"), []byte(settings), 0o600))
	m.Include, m.Tables = "", "[mqtt]\ninclude = \"mosquitto.conf\"\n"
}

// withTLS gives a member's MQTT port a certificate, which the turn's clients trust.
func (t *turn) withTLS(m *servers.Member) {
	public, key, err := ed25519.GenerateKey(nil)
	must.Do(err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{"bench"}, NotAfter: time.Now().AddDate(1, 0, 0)}
	text := slices.Concat(
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: must.Get(x509.CreateCertificate(rand.Reader, template, template, public, key))}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must.Get(x509.MarshalPKCS8PrivateKey(key))}))
	must.Do(os.WriteFile(m.Path("mqtt.pem"), text, 0o600))
	m.Include = fmt.Sprintf("mqtt { listen: %q, tls { cert_file: %[2]q, key_file: %[2]q } }\n", t.cluster.MQTTAddress(m), m.Path("mqtt.pem"))
	t.tls = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "bench"}
	t.tls.RootCAs.AppendCertsFromPEM(text)
}
