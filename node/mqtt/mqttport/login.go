package mqttport

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/packet"
	"holdfast/internal/passwords"
	"holdfast/node/mqtt/broker/device"
	"holdfast/node/nats/natsprivate"
)

// admit leads a connection through its CONNECT and its login. It has a goroutine of its own, because these need a large stack.
func (p *Port) admit(a approach, arrived func()) {
	opts := natsprivate.CurrentOptions(p.nats.Load())
	l := newLink(p, a.conn, a.isWebSocket)
	if a.files != nil {
		l.isLenient = true
		l.meter = &p.routerOf(a.files.Account).meter
	}
	connect, err := l.readConnect(opts)
	switch {
	case err != nil:
	case a.files != nil:
		err = l.logInByFiles(a.entrance, a.files, connect.Packet.Login)
	default:
		err = l.logIn(&connect.Packet, a.atServer, opts)
	}
	login := cmp.Or(connect.Packet.Login, &packet.Login{})
	address, user := a.conn.RemoteAddr().String(), login.User
	if err != nil {
		p.noteRefusal(address, user, login.ClientID, err)
		if connect.Packet.Login != nil && a.files != nil {
			p.refused.add(RefusedLogin{
				Account: a.files.Account, ClientID: login.ClientID, User: user, Address: address, Reason: err.Error(), Time: time.Now(),
			})
		}
		l.refuse(err)
		arrived()
		return
	}
	arrived()
	p.failures.forget(address, user, login.ClientID)
	p.awaitPredecessor(l, connect.Packet.Login.ClientID)
	l.awaitBucket()
	p.opts.Inputs(l.Login().Account, []device.Input{connect})
	go l.read()
	p.opts.Serve()
}

func seconds(count float64) time.Duration { return time.Duration(count * float64(time.Second)) }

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
	if l.meter != nil {
		l.meter.received.add(l.unread[:size])
	}
	err := l.takePacket(size, &in.Packet)
	if login := in.Packet.Login; login != nil {
		l.version = login.Version
	}
	if properties := in.Packet.Properties; err == nil && properties != nil && properties.AuthMethod != nil {
		err = &packet.Error{Reason: packet.BadAuthMethod, Text: "enhanced authentication is not supported; use a password or a certificate"}
	}
	l.readAhead = in.Cost
	return in, err
}

// logIn asks the server.
func (l *link) logIn(p *packet.Packet, webSocket *natsprivate.WebSocket, opts *server.Options) error {
	l.qos2 = natsprivate.QoS2RulesOf(&opts.MQTT)
	if err := l.applyQoS2Rules(p); err != nil {
		return err
	}
	record, err := natsprivate.LogIn(l.port.nats.Load(), natsprivate.Credentials{
		Conn: l.conn, WebSocket: webSocket, ClientID: p.Login.ClientID, User: p.Login.User, Password: string(p.Login.Password),
	}, l.dropped)
	if err != nil {
		return err
	}
	who := record.Identity()
	verified := record.VerifiedLogin()
	if userOf := l.port.opts.UserOf; userOf != nil {
		verified = userOf(verified)
	}
	return l.enter(record, who.Account, p.Login, device.Login{
		User: who.User, VerifiedUser: verified,
		MaxPacketBytes: int(opts.MaxPayload), MaxInFlight: int(opts.MQTT.MaxAckPending), RejectsQoS2: l.qos2.RejectsPublish,
	})
}

// enter completes a login, and adds the link to the port. The account has the server's name.
func (l *link) enter(record record, account string, connect *packet.Login, login device.Login) error {
	p := l.port
	l.record = record
	l.router = p.routerOf(account)
	if l.meter == nil { // only the login has shown the account
		l.meter = &l.router.meter
		l.meter.sockets.Add(1)
	}
	l.meter.logins.Add(1)
	l.keepAlive = time.Duration(connect.KeepAlive) * time.Second * 3 / 2 // MQTT-3.1.2-22
	l.throttle.logIn(connect)
	login.Account, login.Address = p.opts.MachineName(account), l.conn.RemoteAddr().String()
	l.login.Store(&login)
	l.followLimits()
	if !p.add(l) {
		record.LogOut()
		return natsprivate.ErrStopping
	}
	return nil
}

// refuse responds to a connection that the broker never sees, and closes it.
func (l *link) refuse(err error) {
	reason := packet.ServerUnavailable
	if violation, is := errors.AsType[*packet.Error](err); is {
		reason = violation.Reason
	} else if errors.Is(err, natsprivate.ErrNotAuthorized) {
		reason = packet.NotAuthorized
	}
	// Before MQTT 5, a CONNECT that breaks the format gets no response (MQTT-3.1.4-1).
	breaksFormat := reason == packet.MalformedPacket || reason == packet.ProtocolError || reason == packet.TopicNameInvalid
	hasCode := l.version == packet.V5 || !breaksFormat
	// Some clients never dial again after a refusal. So for a cause that passes by itself, the node only hangs up.
	passes := errors.Is(err, natsprivate.ErrStopping) || errors.Is(err, passwords.ErrBusy)
	if l.version != 0 && hasCode && !passes {
		l.Send(packet.Append(nil, l.version, &packet.Packet{Type: packet.ConnAck, Reason: reason}))
	}
	l.hangUp()
}
