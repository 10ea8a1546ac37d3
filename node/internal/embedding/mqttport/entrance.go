package mqttport

import (
	"errors"
	"net"
	"sync/atomic"
	"time"

	"holdfast/internal/mosquitto/access"
	"holdfast/internal/mosquitto/conf"
	"holdfast/node/internal/embedding/natsprivate"
	"holdfast/node/internal/serving/broker/device"
)

type portKind uint8

const (
	mainPort   portKind = iota // has the server's settings for MQTT
	secondPort                 // the same without TLS
	filePort                   // a listener of the Files
)

// entrance is one listener of a Port.
type entrance struct {
	kind     portKind
	listener net.Listener
	socket   conf.Socket // of a filePort
	logins   int         // at a filePort; the Port's lock guards it
	config   atomic.Pointer[watchedConfig]
}

// approach is a connection behind its handshakes.
type approach struct {
	conn        net.Conn
	isWebSocket bool
	atServer    *natsprivate.WebSocket // nil unless it has come through the server's WebSocket port
	entrance    *entrance              // nil in that case
	files       *Files                 // nil unless they decide on its login
}

// ListenPlain opens a second port, which is like that of Listen without TLS.
func (p *Port) ListenPlain(address string) error {
	listener, err := listen("tcp", address, "")
	if err == nil {
		p.open(&entrance{kind: secondPort, listener: listener})
	}
	return err
}

func (p *Port) open(e *entrance) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if isDone(p.stopping) {
		_ = e.listener.Close()
		return
	}
	p.entrances = append(p.entrances, e)
	go p.accept(e)
}

func (p *Port) accept(e *entrance) {
	select {
	case <-p.serving:
	case <-p.stopping:
		return
	}
	for {
		conn, err := e.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			p.log.warn("cannot accept an MQTT connection", "error", err)
			time.Sleep(retryPause)
			continue
		}
		go p.welcome(e, conn, p.arrive(conn))
	}
}

var errNeedsBroker = errors.New("mqtt.include and mqtt.plain_listen work only after `holdfast upgrade --finalize`")

// welcome serves a connection until its login.
func (p *Port) welcome(e *entrance, conn net.Conn, arrived func()) {
	switch service := p.awaitService(); {
	case service == device.Gateway && e.kind == mainPort:
		arrived()
		if !p.useGateway(func() { natsprivate.AcceptMQTT(p.nats.Load(), conn) }) {
			_ = conn.Close()
		}
		return
	case service == device.Gateway:
		p.noteRefusal(conn.RemoteAddr().String(), "", errNeedsBroker)
	case service == device.Broker:
		a, err := p.shakeHands(e, conn)
		if err == nil {
			p.admit(a, arrived)
			return
		}
		p.noteRefusal(conn.RemoteAddr().String(), "", err)
	}
	arrived()
	_ = conn.Close()
}

func (p *Port) shakeHands(e *entrance, conn net.Conn) (a approach, err error) {
	defer conn.SetDeadline(time.Time{})
	a = approach{conn: conn, entrance: e}
	switch opts := natsprivate.CurrentOptions(p.nats.Load()); {
	case e.kind == filePort:
		a.files = p.Files()
		if a.files != nil {
			p.routerOf(a.files.Account).meter.sockets.Add(1)
		}
		err = a.shakeHandsBy(a.files.at(e.socket))
	case e.kind == mainPort && opts.MQTT.TLSConfig != nil:
		a.conn, err = e.secure(conn, opts)
	case e.kind == secondPort && DemandsCertificates(&opts.MQTT): // a reload has removed the port, which stays until a restart
		err = errors.New("MQTT devices need client certificates now, so mqtt.plain_listen admits none")
	}
	return a, err
}

// shakeHandsBy takes nil if a reload has just removed the listener.
func (a *approach) shakeHandsBy(rules *access.Listener) (err error) {
	if rules == nil {
		return net.ErrClosed
	}
	_ = a.conn.SetDeadline(time.Now().Add(HandshakeTimeout)) // a closed socket fails below
	if rules.TLSConfig != nil {
		a.conn, err = a.entrance.handshake(a.conn, rules.TLSConfig)
	}
	if err == nil && rules.IsWebSocket {
		a.isWebSocket = true
		err = acceptWebSocket(a.conn, rules.Origins)
	}
	return err
}
