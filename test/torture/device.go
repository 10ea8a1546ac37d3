package main

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"time"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers/mqttclient"
)

// device is an MQTT client with QoS 1. It sends all its readings without waiting, and repeats those that got no
// acknowledgement on its next connection. One goroutine at a time uses it.
type device struct {
	publisher // has the acknowledged readings
	address   string
	password  string
	tls       *tls.Config
	now       func() time.Duration

	conn    *mqttclient.Conn
	count   int
	pending []*measurement
}

type measurement struct {
	sent
	publish *packet.Packet
}

func newDevice(n *node, now func() time.Duration) (*device, error) {
	password, err := n.cluster.password("device")
	authority, readErr := os.ReadFile(n.cluster.directory("ca.pem"))
	d := &device{address: n.Host + mqttPort, password: password, tls: &tls.Config{RootCAs: x509.NewCertPool()}, now: now}
	d.name = "scale"
	d.tls.RootCAs.AppendCertsFromPEM(authority)
	return d, errors.Join(err, readErr)
}

// measure adds a reading that is so many bytes larger than usual.
func (d *device) measure(padding int) {
	d.count++
	id := fmt.Sprintf("%s-%d%0*d", d.name, d.count, padding+1, 0)
	publish := mqttclient.Message(1, "readings/scale", string(payload(id)))
	publish.ID = uint16(d.count%0xffff + 1)
	d.pending = append(d.pending, &measurement{sent: sent{id: id, began: d.now()}, publish: publish})
}

// flush returns nil if every reading is acknowledged.
func (d *device) flush() error {
	if len(d.pending) == 0 {
		return nil
	}
	err := d.exchange()
	if err != nil {
		d.close()
		return fmt.Errorf("%d readings of the MQTT device are not acknowledged: %w", len(d.pending), err)
	}
	return nil
}

func (d *device) close() {
	if d.conn != nil {
		d.conn.Close()
	}
	d.conn = nil
}

func (d *device) exchange() (err error) {
	if d.conn == nil {
		d.conn, err = mqttclient.Dial(d.address, mqttclient.Options{ID: d.name, Persistent: true, User: "device", Password: d.password, Dial: d.dial})
		if err != nil {
			return err
		}
	}
	var packets []*packet.Packet
	for _, m := range d.pending {
		packets = append(packets, m.publish)
	}
	_ = d.conn.Send(packets...) // after a failure, the read gets the last responses and then fails too
	for _, p := range packets {
		p.Duplicate = true
	}
	for len(d.pending) > 0 {
		ack, err := d.conn.Read()
		if err != nil {
			return err
		}
		if ack.Type != packet.PubAck {
			return fmt.Errorf("got a %v, want a PUBACK", ack.Type)
		}
		at := slices.IndexFunc(d.pending, func(m *measurement) bool { return m.publish.ID == ack.ID })
		if at >= 0 {
			// MQTT does not tell the stream's sequence, but only a sent with a sequence counts as acknowledged.
			d.pending[at].ended, d.pending[at].seq = d.now(), 1
			d.add(d.pending[at].sent)
			d.pending = slices.Delete(d.pending, at, at+1)
		}
	}
	return nil
}

func (d *device) dial(address string) (net.Conn, error) {
	socket, err := tls.DialWithDialer(&net.Dialer{Timeout: callTime}, "tcp", address, d.tls)
	return quietConn{socket}, err
}
