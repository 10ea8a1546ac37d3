package mqttport

import (
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/packet"
	"holdfast/node/internal/embedding/natsprivate"
	"holdfast/node/internal/serving/broker/device"
)

// admit leads a connection through TLS, its CONNECT and its login. It has a goroutine of its own, because these need a
// large stack. WebSocket is nil at the MQTT port.
func (p *Port) admit(conn net.Conn, webSocket *natsprivate.WebSocket, arrived func()) {
	opts := natsprivate.CurrentOptions(p.nats.Load())
	if webSocket == nil && opts.MQTT.TLSConfig != nil {
		secured, err := secure(conn, opts)
		if err != nil {
			arrived()
			p.logRefusal(conn, fmt.Errorf("TLS handshake: %w", err))
			_ = conn.Close()
			return
		}
		conn = secured
	}
	l := newLink(p, conn, webSocket != nil)
	l.qos2 = natsprivate.QoS2RulesOf(&opts.MQTT)
	connect, err := l.readConnect(opts)
	if err == nil {
		err = l.applyQoS2Rules(&connect.Packet)
	}
	if err == nil {
		err = l.logIn(connect.Packet.Login, webSocket, opts)
	}
	if err != nil {
		l.refuse(err)
		arrived()
		return
	}
	arrived()
	p.awaitPredecessor(l, connect.Packet.Login.ClientID)
	p.opts.Inputs(l.Login().Account, []device.Input{connect})
	go l.read()
	p.opts.Serve()
}

func (p *Port) logRefusal(conn net.Conn, err error) {
	isProbe := errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed)
	if !isProbe && !errors.Is(err, natsprivate.ErrNotAuthorized) {
		p.log.warn("refused an MQTT connection", "address", conn.RemoteAddr().String(), "error", err)
	}
}

func seconds(count float64) time.Duration { return time.Duration(count * float64(time.Second)) }

// secure does the TLS handshake, unless allow_non_tls lets the device go without.
func secure(conn net.Conn, opts *server.Options) (net.Conn, error) {
	const handshakeRecord = 0x16
	_ = conn.SetDeadline(time.Now().Add(seconds(opts.MQTT.TLSTimeout))) // a closed socket fails below
	defer conn.SetDeadline(time.Time{})
	if opts.AllowNonTLS {
		first, err := peek(conn)
		if err != nil || first != handshakeRecord {
			return conn, err
		}
	}
	secured := tls.Server(conn, opts.MQTT.TLSConfig)
	if err := secured.Handshake(); err != nil {
		return nil, err
	}
	if pinned := opts.MQTT.TLSPinnedCerts; pinned != nil && !isPinned(secured.ConnectionState(), pinned) {
		return nil, errors.New("the certificate is not in pinned_certs")
	}
	return secured, nil
}

func isPinned(state tls.ConnectionState, pinned server.PinnedCertSet) bool {
	if len(state.PeerCertificates) == 0 {
		return false
	}
	sum := sha256.Sum256(state.PeerCertificates[0].RawSubjectPublicKeyInfo)
	_, found := pinned[hex.EncodeToString(sum[:])]
	return found
}

// readConnect reads the first packet. It sets the link's version as soon as that is known.
func (l *link) readConnect(opts *server.Options) (device.Input, error) {
	timeout := cmp.Or(seconds(opts.MQTT.AuthTimeout), max(seconds(opts.AuthTimeout), l.port.limits.connectWait))
	_ = l.conn.SetReadDeadline(time.Now().Add(timeout)) // a closed socket fails below
	for {
		if len(l.unread) > 0 && packet.Type(l.unread[0]>>4) != packet.Connect {
			return device.Input{}, errors.New("the first packet is not an MQTT CONNECT; check that the device uses the right port, and TLS only if the port has it")
		}
		size, err := packet.Length(l.unread)
		if err != nil {
			return device.Input{}, err
		}
		if limit := l.port.limits.connectBytes; size > limit {
			return device.Input{}, fmt.Errorf("the CONNECT has %d bytes, and the limit is %d", size, limit)
		}
		if size > 0 && size <= len(l.unread) {
			return l.decodeConnect(size)
		}
		if err := l.fill(false); errors.Is(err, os.ErrDeadlineExceeded) {
			return device.Input{}, fmt.Errorf("no CONNECT has arrived within %s", timeout)
		} else if err != nil {
			return device.Input{}, err
		}
	}
}

func (l *link) decodeConnect(size int) (device.Input, error) {
	in := device.Input{Kind: device.Received, Link: l, Cost: costOf(size)}
	err := packet.Decode(0, l.take(size), &in.Packet)
	if login := in.Packet.Login; login != nil {
		l.version = login.Version
	}
	if properties := in.Packet.Properties; err == nil && properties != nil && properties.AuthMethod != nil {
		err = &packet.Error{Reason: packet.BadAuthMethod, Text: "enhanced authentication is not supported; use a password or a certificate"}
	}
	l.readAhead = in.Cost
	return in, err
}

// logIn asks the server, and adds the link to the port.
func (l *link) logIn(connect *packet.Login, webSocket *natsprivate.WebSocket, opts *server.Options) error {
	p := l.port
	record, err := natsprivate.LogIn(p.nats.Load(), natsprivate.Credentials{
		Conn: l.conn, WebSocket: webSocket, ClientID: connect.ClientID, User: connect.User, Password: string(connect.Password),
	}, l.dropped)
	if err != nil {
		return err
	}
	who := record.Identity()
	l.record = record
	l.router = p.routerOf(who.Account)
	l.keepAlive = time.Duration(connect.KeepAlive) * time.Second * 3 / 2 // MQTT-3.1.2-22
	l.login.Store(&device.Login{
		Account: p.opts.MachineName(who.Account), User: who.User, Address: l.conn.RemoteAddr().String(),
		MaxPacketBytes: int(opts.MaxPayload), MaxInFlight: int(opts.MQTT.MaxAckPending), RejectsQoS2: l.qos2.RejectsPublish,
	})
	l.followLimits()
	if !p.add(l) {
		record.LogOut()
		return natsprivate.ErrStopping
	}
	return nil
}

// refuse responds to a connection that the broker never sees, and closes it.
func (l *link) refuse(err error) {
	l.port.logRefusal(l.conn, err)
	reason := packet.ServerUnavailable
	if violation, is := errors.AsType[*packet.Error](err); is {
		reason = violation.Reason
	} else if errors.Is(err, natsprivate.ErrNotAuthorized) {
		reason = packet.NotAuthorized
	}
	// Before MQTT 5, a CONNECT that breaks the format gets no response (MQTT-3.1.4-1).
	breaksFormat := reason == packet.MalformedPacket || reason == packet.ProtocolError || reason == packet.TopicNameInvalid
	hasCode := l.version == packet.V5 || !breaksFormat
	if l.version != 0 && hasCode {
		l.Send(packet.Append(nil, l.version, &packet.Packet{Type: packet.ConnAck, Reason: reason}))
	}
	l.hangUp()
}
