package natsembed

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/mesh/transport"
)

// networkPort is a port that other machines can reach, and that demands no client certificate.
type networkPort struct {
	name       string // its address, and who connects there
	ownUsers   bool   // its block has logins, which take the place of the server's
	noAuthUser string
}

// networkPorts takes the address of the client port apart, because only the options of a server have it.
func networkPorts(o *server.Options, host string, port int, plainMQTT string) (ports []networkPort) {
	plainHost, plainPort, _ := splitAddress(plainMQTT) // without an address the port is 0
	ws, mqtt, leaf := &o.Websocket, &o.MQTT, &o.LeafNode
	for _, l := range []struct {
		name, host string
		port       int
		tls        *tls.Config
		ownUsers   bool
		noAuthUser string
	}{
		{"clients", host, cmp.Or(port, server.RANDOM_PORT), tlsUnless(o.AllowNonTLS, o.TLSConfig), false, ""},
		{"WebSocket", ws.Host, ws.Port, ws.TLSConfig, ws.Username != "" || ws.Token != "", ws.NoAuthUser},
		{"MQTT", mqtt.Host, mqtt.Port, mqtt.TLSConfig, mqtt.Username != "" || mqtt.Token != "", mqtt.NoAuthUser},
		{"MQTT", plainHost, plainPort, nil, mqtt.Username != "" || mqtt.Token != "", mqtt.NoAuthUser},
		{"leaf nodes", leaf.Host, leaf.Port, leaf.TLSConfig, leaf.Username != "" || leaf.Nkey != "" || len(leaf.Users) > 0, ""},
	} {
		address := net.JoinHostPort(cmp.Or(l.host, server.DEFAULT_HOST), strconv.Itoa(max(l.port, 0)))
		demandsCertificate := l.tls != nil && l.tls.ClientAuth == tls.RequireAndVerifyClientCert
		if l.port != 0 && !transport.Loopback(address) && !demandsCertificate {
			ports = append(ports, networkPort{fmt.Sprintf("%s (%s)", address, l.name), l.ownUsers, l.noAuthUser})
		}
	}
	return ports
}

// openPorts returns a warning if other machines can connect without authentication, or else "". The
// options are those of a server that has been created. Creating it adds a no_auth_user if the system account is the only account.
func openPorts(o *server.Options, plainMQTT string) string {
	hasUsers := hasLogins(o)
	var open []string
	for _, port := range networkPorts(o, o.Host, o.Port, plainMQTT) {
		if port.noAuthUser != "" || !port.ownUsers && (!hasUsers || o.NoAuthUser != "") {
			open = append(open, port.name)
		}
	}
	if len(open) == 0 {
		return ""
	}
	remedy := "add a table [[user]] to the configuration, or a user to the file that nats.include names, and reload"
	if hasUsers {
		remedy = "if the file that nats.include names has no_auth_user, remove it and restart the node; otherwise add a user outside the system account, and reload"
	}
	return fmt.Sprintf("anybody on the network can connect to %s without authentication; %s", strings.Join(open, " and "), remedy)
}

func hasLogins(o *server.Options) bool {
	return o.Users != nil || o.Nkeys != nil || o.Username != "" || o.Authorization != "" || len(o.TrustedOperators) > 0
}

func tlsUnless(optional bool, config *tls.Config) *tls.Config {
	if optional {
		return nil
	}
	return config
}
