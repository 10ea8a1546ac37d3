package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"time"
)

// The packets and flags of MQTT 3.1.1 that a device uses.
const (
	mqttConnect   = 0x10
	mqttConnected = 0x20
	mqttPublish   = 0x32 // with QoS 1
	mqttRepeated  = 0x08
	mqttAck       = 0x40
	mqttLogin     = 0xc0 // a user, a password, and a session that is kept
)

// device is an MQTT client with QoS 1. It sends all its readings without waiting, and repeats those that got no
// acknowledgement on its next connection. One goroutine at a time uses it.
type device struct {
	publisher // has the acknowledged readings
	address   string
	password  string
	tls       *tls.Config
	now       func() time.Duration

	conn    net.Conn
	count   int
	pending []*measurement
}

type measurement struct {
	sent
	packet   uint16
	repeated bool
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
	d.pending = append(d.pending, &measurement{sent: sent{id: id, began: d.now()}, packet: uint16(d.count%0xffff + 1)})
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

func (d *device) exchange() error {
	if d.conn == nil {
		if err := d.connect(); err != nil {
			return err
		}
	}
	var packets []byte
	for _, m := range d.pending {
		kind := byte(mqttPublish)
		if m.repeated {
			kind |= mqttRepeated
		}
		m.repeated = true
		packets = append(packets, mqttPacket(kind, mqttText("readings/scale"), binary.BigEndian.AppendUint16(nil, m.packet), payload(m.id))...)
	}
	for len(d.pending) > 0 {
		packet, err := d.call(packets, mqttAck)
		if err != nil {
			return err
		}
		packets = nil
		at := slices.IndexFunc(d.pending, func(m *measurement) bool { return m.packet == packet })
		if at >= 0 {
			// MQTT does not tell the stream's sequence, but only a sent with a sequence counts as acknowledged.
			d.pending[at].ended, d.pending[at].seq = d.now(), 1
			d.add(d.pending[at].sent)
			d.pending = slices.Delete(d.pending, at, at+1)
		}
	}
	return nil
}

func (d *device) connect() error {
	conn, err := tls.DialWithDialer(&net.Dialer{Timeout: callTime}, "tcp", d.address, d.tls)
	if err != nil {
		return err
	}
	d.conn = conn
	const version = 4
	hello := mqttPacket(mqttConnect, mqttText("MQTT"), []byte{version, mqttLogin, 0, 0}, mqttText(d.name), mqttText("device"), mqttText(d.password))
	result, err := d.call(hello, mqttConnected)
	if code := byte(result); code != 0 {
		return fmt.Errorf("the connection is refused with code %d", code)
	}
	return err
}

// call sends packets, and returns the two bytes in the next packet, which must be of the given kind.
func (d *device) call(packets []byte, want byte) (uint16, error) {
	_ = d.conn.SetDeadline(time.Now().Add(callTime)) // it fails only on a closed connection
	_, _ = d.conn.Write(packets)                     // after a failure, the read gets the last responses and then fails too
	var response [4]byte
	if _, err := io.ReadFull(d.conn, response[:]); err != nil {
		return 0, err
	}
	if response[0] != want {
		return 0, fmt.Errorf("got the packet %x", response)
	}
	return binary.BigEndian.Uint16(response[2:]), nil
}

func mqttPacket(kind byte, parts ...[]byte) []byte {
	body := slices.Concat(parts...)
	return append(binary.AppendUvarint([]byte{kind}, uint64(len(body))), body...)
}

func mqttText(s string) []byte {
	return append(binary.BigEndian.AppendUint16(nil, uint16(len(s))), s...)
}
