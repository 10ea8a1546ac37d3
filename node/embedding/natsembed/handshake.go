package natsembed

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/config"
)

// This file tries edited TLS settings in real handshakes, because no list of cases knows all that can fail in one.

// refusalsOf returns Port.Refusals.
func refusalsOf(port *tls.Config) map[string]string {
	refusals := map[string]string{}
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		err := shakeHandsInMemory(port, version)
		if err != nil {
			refusals[tls.VersionName(version)] = err.Error()
		}
	}
	return refusals
}

// shakeHandsInMemory plays a client that trusts the port, and that the port trusts.
func shakeHandsInMemory(port *tls.Config, version uint16) error {
	port = port.Clone()
	port.ClientAuth, port.SessionTicketsDisabled = tls.NoClientCert, true
	clientEnd, clientRelay := net.Pipe()
	serverEnd, serverRelay := net.Pipe()
	defer serverEnd.Close()
	relay := func(to, from net.Conn) { // a pipe has no buffer, and both ends may write at once
		defer to.Close()
		_, _ = io.Copy(to, from)
	}
	go relay(clientRelay, serverRelay)
	go relay(serverRelay, clientRelay)
	go func() {
		defer clientEnd.Close()
		client := &tls.Config{InsecureSkipVerify: true, MinVersion: version, MaxVersion: version, CipherSuites: port.CipherSuites}
		_ = tls.Client(clientEnd, client).Handshake() // the server's error says more
	}()
	return tls.Server(serverEnd, port).Handshake()
}

// digestUplinks returns Entrances.Uplinks.
func (in *included) digestUplinks(cfg *config.Config) string {
	sum := fingerprintOf(map[string]any{"remotes": setting(in.leafBlock, "remotes")})
	if hub := cfg.Hub; hub != nil {
		sum = sum.with(hub.Authority).with(hub.Addresses...).with(hub.CertificateHosts...)
	}
	return fmt.Sprintf("%x", sum[:])
}

// ErrNoHub means that a trial has not come as far as TLS.
var ErrNoHub = errors.New("nothing accepts leaf nodes")

// HubFailure says why an uplink cannot connect to one of the addresses in Entrances.Hubs.
type HubFailure struct {
	Address string
	Err     error
}

// TryHubs dials all hubs of a checked configuration at once, and makes the handshake of TLS as the uplink would. It sends no
// login. It returns nil as soon as one hub accepts, and otherwise the failures by address.
func TryHubs(ctx context.Context, cfg *config.Config) (failures []HubFailure, err error) {
	in, err := readSettings(cfg)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(in.remotes, func(remote *server.RemoteLeafOpts) bool { return remote.Proxy.URL != "" }) {
		return nil, errors.New("it goes through a proxy")
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results, trials := make(chan HubFailure), 0
	for _, remote := range in.remotes {
		for _, hub := range remote.URLs {
			trials++
			go func() { results <- HubFailure{Address: hub.Host, Err: tryHub(ctx, remote, hub)} }()
		}
	}
	for range trials {
		result := <-results
		if result.Err == nil {
			cancel()
		} else {
			failures = append(failures, result)
		}
	}
	if len(failures) < trials {
		return nil, nil
	}
	slices.SortFunc(failures, func(a, b HubFailure) int { return strings.Compare(a.Address, b.Address) })
	return failures, nil
}

// tryHub follows the server, which also accepts the host name of another URL in the certificate of an IP address.
func tryHub(ctx context.Context, remote *server.RemoteLeafOpts, hub *url.URL) error {
	err := tryHubAs(ctx, remote, hub, hub.Hostname())
	isName := func(u *url.URL) bool { return net.ParseIP(u.Hostname()) == nil }
	named := slices.IndexFunc(remote.URLs, isName)
	if errors.As(err, new(*tls.CertificateVerificationError)) && !isName(hub) && named >= 0 {
		return tryHubAs(ctx, remote, hub, remote.URLs[named].Hostname())
	}
	return err
}

func tryHubAs(ctx context.Context, remote *server.RemoteLeafOpts, hub *url.URL, serverName string) error {
	address := hub.Host
	if hub.Port() == "" { // as the server does it, which spoils an IPv6 address
		address = net.JoinHostPort(hub.Host, strconv.Itoa(server.DEFAULT_LEAFNODE_PORT))
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return ErrNoHub
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.SetDeadline(time.Now()) })()

	usesTLS := remote.TLS || remote.TLSConfig != nil || remote.TLSHandshakeFirst || hub.Scheme == "wss"
	if !remote.TLSHandshakeFirst && hub.Scheme != "ws" && hub.Scheme != "wss" {
		greeting, err := readHubGreeting(conn)
		if err != nil {
			return err
		}
		if usesTLS && !greeting.TLSRequired && !greeting.TLSAvailable {
			return errors.New("it offers no TLS, so give the hub its certificate first")
		}
		usesTLS = usesTLS || greeting.TLSRequired
	}
	if !usesTLS {
		return nil
	}
	security := cmp.Or(remote.TLSConfig, &tls.Config{}).Clone()
	security.ServerName = cmp.Or(security.ServerName, serverName)
	return shakeHandsWithHub(tls.Client(conn, security))
}

func readHubGreeting(conn net.Conn) (greeting server.Info, err error) {
	line, _ := bufio.NewReader(io.LimitReader(conn, 1<<16)).ReadString('\n')
	err = json.Unmarshal([]byte(strings.TrimPrefix(line, "INFO ")), &greeting)
	if err != nil || greeting.ClientIP != "" { // only the port for clients says that
		return greeting, ErrNoHub
	}
	return greeting, nil
}

func shakeHandsWithHub(conn *tls.Conn) error {
	err := conn.Handshake()
	if err != nil {
		return err
	}
	// With TLS 1.3, the alert about a client's certificate arrives only after the handshake.
	_ = conn.CloseWrite() // it fails if the hub has hung up already
	_, err = conn.Read(make([]byte, 1))
	if failure, is := errors.AsType[*net.OpError](err); is && failure.Op == "remote error" {
		return err
	}
	return nil
}
