package natsembed

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/mesh/transport"
	"holdfast/node/config"
	"holdfast/node/nats/natsprivate"
)

// The HTTP listener logs its callers in over connections within the process. These skip TLS, and with it client
// certificates.

// addHTTP refuses an HTTP listener that would get round client certificates.
func (in *included) addHTTP(cfg *config.Config, complain complainer) {
	in.httpAddress = cfg.HTTP.Listen
	if block := bypassedCertificates(in.options, cfg.NATS.Listen, in.httpAddress); block != "" {
		complain("http.listen", "http.listen would admit callers without the client certificate that the block %s in %s demands; remove [http], or that demand",
			block, cfg.NATS.Include)
	}
}

// bypassedCertificates returns the block whose client certificates a caller of the HTTP listener would not need, or "".
// Those of WebSocket and MQTT count only if other machines have no plain client port anyway.
func bypassedCertificates(o *server.Options, clientAddress, httpAddress string) string {
	demands := func(c *tls.Config) bool { return c != nil && c.ClientAuth == tls.RequireAndVerifyClientCert }
	opensNetwork := transport.Loopback(clientAddress) && !transport.Loopback(httpAddress)
	switch {
	case httpAddress == "":
		return ""
	case demands(o.TLSConfig) || len(o.TLSPinnedCerts) > 0:
		return "tls"
	case opensNetwork && demands(o.Websocket.TLSConfig):
		return "websocket.tls"
	case opensNetwork && demands(o.MQTT.TLSConfig):
		return "mqtt.tls"
	}
	return ""
}

// exposedHTTP returns a warning about the HTTP listener, or else "". The options are those of a server that has been
// created.
func exposedHTTP(o *server.Options, address string) string {
	switch {
	case address == "":
		return ""
	case len(o.TrustedOperators) > 0 && o.DefaultSentinel == "":
		return "nobody can log in at http.listen, because users have no passwords in operator mode; remove [http]"
	case transport.Loopback(address):
		return ""
	case !needsLogin(o):
		return fmt.Sprintf("anybody on the network can read and publish messages at %s (http.listen) without authentication; add a user and reload; if no_auth_user is set, remove it and restart the node", address)
	case o.TLSConfig == nil:
		return fmt.Sprintf("passwords and messages cross the network unencrypted at %s (http.listen); add [nats.tls], and reload", address)
	}
	return ""
}

func needsLogin(o *server.Options) bool { return hasLogins(o) && o.NoAuthUser == "" }

// CheckHTTP returns an error while the HTTP listener would get round client certificates. A reload that removes [http]
// may demand them, and the listener stays until the restart.
func (s *Server) CheckHTTP() error {
	o := natsprivate.CurrentOptions(s.nats)
	if bypassedCertificates(o, net.JoinHostPort(o.Host, "0"), s.links.written.httpAddress) != "" {
		return errors.New("this node demands client certificates now, so it serves no more HTTP; use a NATS client")
	}
	return nil
}

// ClientTLS returns the TLS configuration of the client port as of the last reload, or nil. The caller must not change it.
func (s *Server) ClientTLS() *tls.Config { return natsprivate.CurrentOptions(s.nats).TLSConfig }

// NeedsLogin reports whether the server refuses every client without credentials.
func (s *Server) NeedsLogin() bool { return needsLogin(natsprivate.CurrentOptions(s.nats)) }

// InProcessConn returns a client's connection that has not logged in yet.
func (s *Server) InProcessConn() (net.Conn, error) { return s.nats.InProcessConn() }

// Permissions returns the permissions of a user as of the last reload, which the caller must not change. They are nil
// if the user may do everything, or is not listed in the configuration. The name "" stands for no_auth_user.
func (s *Server) Permissions(name string) (permissions *server.Permissions, listed bool) {
	o := natsprivate.CurrentOptions(s.nats)
	for _, u := range o.Users {
		if u.Username == cmp.Or(name, o.NoAuthUser) {
			return u.Permissions, true
		}
	}
	return nil, false
}

// followUsers takes the users of a configuration that the server has applied.
func (s *Server) followUsers(in *included) {
	s.log.inboxes.follow(in)
	s.links.deviceUsers.CompareAndSwap(nil, newDeviceUsers(in, nil)) // a reload has set them before
	s.userNames.Store(new(in.userNames))
	s.links.followSenders(in)
}

// UserOf returns the user to which a login belongs. They differ for a [[user]] whose password was changed.
func (s *Server) UserOf(login string) string {
	return cmp.Or((*s.userNames.Load())[login], login)
}

// IsAdmin reports whether a user who has logged in has no permissions. An operator or an auth callout grants permissions
// that the configuration does not show, so their users do not count.
func (s *Server) IsAdmin(name string) bool {
	o := natsprivate.CurrentOptions(s.nats)
	permissions, listed := s.Permissions(name)
	removed := !listed && (len(o.Users) > 0 || len(o.Nkeys) > 0) // by a reload since the login
	return permissions == nil && !removed && !s.GrantsElsewhere(name)
}

// GrantsElsewhere reports whether an operator or an auth callout decides on a user's permissions.
func (s *Server) GrantsElsewhere(name string) bool {
	o := natsprivate.CurrentOptions(s.nats)
	calledOut := o.AuthCallout != nil && !slices.Contains(o.AuthCallout.AuthUsers, name)
	return calledOut || len(o.TrustedKeys) > 0
}

// HasOtherAccounts reports whether the configuration has an account beside that one and those of every server.
func (s *Server) HasOtherAccounts(name string) bool {
	o := natsprivate.CurrentOptions(s.nats)
	known := []string{name, o.SystemAccount, server.DEFAULT_SYSTEM_ACCOUNT, server.DEFAULT_GLOBAL_ACCOUNT}
	return slices.ContainsFunc(o.Accounts, func(a *server.Account) bool { return !slices.Contains(known, a.GetName()) })
}

// AccountOf returns the account of a connected client.
func (s *Server) AccountOf(clientID uint64) (string, error) {
	report, err := s.nats.Connz(&server.ConnzOptions{CID: clientID, Username: true})
	if err != nil {
		return "", err
	}
	if len(report.Conns) == 0 {
		return "", server.ErrConnectionClosed
	}
	return cmp.Or(report.Conns[0].Account, server.DEFAULT_GLOBAL_ACCOUNT), nil
}
