package natsembed

import (
	"cmp"
	"crypto/tls"
	"math"
	"net"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/config"
	"holdfast/node/nats/natsprivate"
)

// The names of the ports. Each also names, in a sentence, those who connect there.
const (
	ClientPort    = "clients"
	MQTTPort      = "MQTT devices"
	PlainMQTTPort = "MQTT devices without TLS"
	WebSocketPort = "WebSocket clients"
	LeafPort      = "leaf nodes"
	GatewayPort   = "gateways"
)

// TokenLogin is the name that the server shows for a connection with a token.
const TokenLogin = "[REDACTED]"

// Entrances describes the ways into the server of a configuration.
type Entrances struct {
	Ports map[string]Port // the open ones, by name
	// Hubs has the HOST:PORT of all remotes.
	Hubs []string
	// Uplinks is a digest of their settings and files.
	Uplinks string
	Hosts   []string // under which clients are told to reach this node
	// Logins has a digest of each user's password, by the name that its connections show. The name "" is there if a
	// client needs no login. The users of JWTs and of a callout are missing.
	Logins map[string]string
	Guard  Guard `json:",omitzero"`
	// MaxConnections bounds the clients. 0: the server's default.
	MaxConnections int
}

// Port is one listener.
type Port struct {
	Host   string
	Number int      // negative: any free one
	Chain  [][]byte // DER; empty without TLS
	// Refusals has the error of a handshake, for each version of TLS with which it fails.
	Refusals map[string]string
	// SharesCertificate is true if the chain is that of the client port.
	SharesCertificate bool
	// AllowsPlain is the key allow_non_tls.
	AllowsPlain bool
	// IsReloaded says that a reload opens and closes the port, and not only a restart.
	IsReloaded bool `json:",omitempty"`
	// Interface is the bind_interface of a listener of mqtt.include.
	Interface string `json:",omitempty"`
	// Demands names what the port asks of a client beyond TLS and a login, by the keys of nats.include.
	Demands []string
}

// EntrancesOf reads the files of a configuration. It opens no port.
func EntrancesOf(cfg *config.Config) (Entrances, error) {
	in, err := readSettings(cfg)
	if err != nil {
		return Entrances{}, err
	}
	opts := in.options
	e := Entrances{Ports: map[string]Port{}, Hosts: slices.Clone(in.givenHosts), Logins: loginsOf(opts), MaxConnections: opts.MaxConn}
	add := func(name, host string, number int, security *tls.Config) {
		port := Port{Host: host, Number: number}
		port.SharesCertificate = name == LeafPort && in.hasSitePort || name == MQTTPort && in.mqttSharesCertificate
		port.AllowsPlain = name == ClientPort && opts.AllowNonTLS
		if security != nil && len(security.Certificates) > 0 {
			port.Chain = security.Certificates[0].Certificate
			port.Refusals = refusalsOf(security)
		}
		if security != nil && security.ClientAuth == tls.RequireAndVerifyClientCert {
			port.Demands = append(port.Demands, "verify")
		}
		if name == ClientPort && opts.TLSHandshakeFirst && opts.TLSHandshakeFirstFallback == 0 {
			port.Demands = append(port.Demands, "handshake_first")
		}
		if number != 0 {
			e.Ports[name] = port
		}
	}
	host, number, _ := splitAddress(cfg.NATS.Listen) // config.Load has checked it
	add(ClientPort, host, cmp.Or(number, server.RANDOM_PORT), opts.TLSConfig)
	add(MQTTPort, opts.MQTT.Host, opts.MQTT.Port, opts.MQTT.TLSConfig)
	add(WebSocketPort, opts.Websocket.Host, opts.Websocket.Port, opts.Websocket.TLSConfig)
	add(LeafPort, opts.LeafNode.Host, opts.LeafNode.Port, opts.LeafNode.TLSConfig)
	add(GatewayPort, opts.Gateway.Host, opts.Gateway.Port, nil)
	plainHost, plainNumber, _ := splitAddress(in.plainMQTT) // without an address the number is 0
	add(PlainMQTTPort, plainHost, plainNumber, nil)
	e.Guard = in.guard(cfg)
	e.addMosquitto(in.mosquitto)
	e.Uplinks = in.digestUplinks(cfg)
	for _, remote := range in.remotes {
		for _, url := range remote.URLs {
			e.Hubs = append(e.Hubs, url.Host)
		}
	}
	if known, _, err := net.SplitHostPort(cfg.ClientAddress()); err == nil && !slices.Contains(e.Hosts, known) {
		e.Hosts = append(e.Hosts, known)
	}
	if in.mqttSharesCertificate {
		e.Hosts = append(e.Hosts, cfg.MQTT.Hosts...)
	}
	return e, nil
}

func loginsOf(opts *server.Options) map[string]string {
	logins := map[string]string{}
	for _, u := range opts.Users {
		logins[u.Username] = digest(u.Password)
	}
	for _, u := range opts.Nkeys {
		logins[u.Nkey] = ""
	}
	if opts.Username != "" {
		logins[opts.Username] = digest(opts.Password)
	}
	if opts.Authorization != "" {
		logins[TokenLogin] = digest(opts.Authorization)
	}
	if !hasLogins(opts) {
		logins[""] = ""
	}
	return logins
}

// Connection is a client, a leaf node or a gateway that has dialled this node.
type Connection struct {
	Port   string // its name
	From   string // an IP address
	User   string // may be ""
	HasTLS bool
}

// Connections leaves out the node's own clients and links.
func (s *Server) Connections() (all []Connection) {
	ports := map[string]string{"nats": ClientPort, "mqtt": MQTTPort, "websocket": WebSocketPort}
	if clients, err := s.nats.Connz(&server.ConnzOptions{Limit: math.MaxInt32, Username: true}); err == nil { // it fails only for bad options
		for _, c := range clients.Conns {
			if c.Kind == "Client" && c.IP != "" {
				conn := Connection{Port: ports[c.Type], From: c.IP, User: c.AuthorizedUser, HasTLS: c.TLSVersion != ""}
				if conn.Port == MQTTPort && !conn.HasTLS && s.links.written.plainMQTT != "" {
					conn.Port = PlainMQTTPort
				}
				all = append(all, conn)
			}
		}
	}
	hasTLS := natsprivate.CurrentOptions(s.nats).LeafNode.TLSConfig != nil
	for _, leaf := range s.foreignLeafs() {
		if !leaf.IsSpoke && s.links.ways.leafPort {
			all = append(all, Connection{Port: LeafPort, From: leaf.IP, HasTLS: hasTLS})
		}
	}
	if gateways, err := s.nats.Gatewayz(nil); err == nil {
		for _, inbound := range gateways.InboundGateways {
			for _, gateway := range inbound {
				all = append(all, Connection{Port: GatewayPort, From: gateway.Connection.IP})
			}
		}
	}
	return append(all, s.mosquittoConnections()...)
}
