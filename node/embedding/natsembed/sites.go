package natsembed

import (
	"cmp"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/sites/sitelink"
	"holdfast/node/config"
	"holdfast/node/embedding/internal/sitegate"
)

// uplinkPingInterval lets an invited site notice a dead line within 200 s; see allowSlowLines. Every member
// pings, so a shorter interval would take much of an idle site's traffic.
const uplinkPingInterval = 50 * time.Second

// addSiteLinks adds what the [hub] table of a site and the [[site]] tables of a hub need. A cluster can be both. The
// certificate and the users must be in the options already.
func (in *included) addSiteLinks(cfg *config.Config, complain complainer) {
	if cfg.Hub == nil && !cfg.IsHub() {
		return
	}
	if in.hasOperator() {
		key := "hub"
		if cfg.IsHub() {
			key = hubKey(cfg)
		}
		complain(key, "[[site]], [site_port] and [hub] do not work in operator mode, where JWTs define the users; "+
			"remove the tables, and connect the site by hand with a user from nsc, as docs/operate/leafnodes.md describes")
		return
	}
	leafs := &in.options.LeafNode
	if leafs.Port == 0 && len(leafs.Remotes) == 0 && cfg.Hub != nil {
		leafs.PingInterval = cmp.Or(leafs.PingInterval, uplinkPingInterval)
	}
	if cfg.Hub != nil {
		in.addUplink(cfg, complain)
	}
	if cfg.IsHub() {
		in.setDomain(cmp.Or(in.domain, sitelink.DefaultDomain))
		in.addSitePort(cfg, complain)
		in.addSiteUsers(cfg, complain)
	}
	allowSlowLines(in.options, in.leafBlock)
	if cfg.IsHub() {
		allowGateHandshake(leafs)
	}
}

// sitePortKey returns the key from which the address for sites comes.
func sitePortKey(cfg *config.Config) string {
	if cfg.SitePort != nil {
		return "site_port.listen"
	}
	return hubKey(cfg)
}

// hubKey returns a key that makes a node a hub.
func hubKey(cfg *config.Config) string {
	if len(cfg.Sites) > 0 {
		return "site[0]"
	}
	return "site_port"
}

func (in *included) setDomain(domain string) {
	in.domain, in.options.JetStreamDomain = domain, domain
}

func (in *included) addUplink(cfg *config.Config, complain complainer) {
	hub := cfg.Hub
	security, err := hub.TLS()
	if err != nil || len(hub.Addresses) == 0 {
		return // config.Load reports these
	}
	if in.domain != "" && in.domain != hub.Site {
		complain("hub.site", "the hub reaches this site in the JetStream domain %s, but %s sets %s; remove that domain, or invite the site under that name",
			hub.Site, cfg.NATS.Include, in.domain)
	}
	account, err := in.definitionAccount(hub.Account, in.served())
	if err != nil {
		complain("hub.account", "[hub]: %v", err)
		return
	}
	in.setDomain(hub.Site)
	remote := &server.RemoteLeafOpts{LocalAccount: account.name, TLS: true, TLSConfig: security, TLSTimeout: handshakeTimeout.Seconds()}
	for _, address := range hub.Addresses {
		remote.URLs = append(remote.URLs, &url.URL{Scheme: "tls", Host: address, User: url.UserPassword(sitelink.Login(hub.Site), hub.Password)})
	}
	in.options.LeafNode.Remotes = append(in.options.LeafNode.Remotes, remote)
	in.remotes, in.uplinkAccount = append(in.remotes, remote), account.name
	in.files = in.files.with(hub.Site, hub.Password, hub.Authority, account.name).with(hub.Addresses...).with(hub.CertificateHosts...)
}

// addSitePort opens the port for sites, unless nats.include has one for leaf nodes. A server can have only one.
func (in *included) addSitePort(cfg *config.Config, complain complainer) {
	opts, leafs, key := in.options, &in.options.LeafNode, hubKey(cfg)
	if leafs.Port != 0 {
		if cfg.SitePort != nil && cfg.SitePort.Listen != "" {
			complain("site_port.listen", "site_port.listen and the port of leafnodes in %s are mutually exclusive: remove one", cfg.NATS.Include)
		}
		if leafs.TLSConfig == nil || leafs.TLSConfig.ClientAuth != tls.NoClientCert || leafs.TLSHandshakeFirst {
			complain(key, "invited sites use the port of leafnodes in %s, so it needs a tls block without verify and handshake_first; change that block, or remove the port", cfg.NATS.Include)
		}
		return
	}
	if opts.TLSConfig == nil {
		complain(key, "a hub needs a certificate for its sites; set cert and key in [nats.tls], as `holdfast init` does")
		return
	}
	host, port, err := splitAddress(cfg.SiteAddress())
	if err != nil {
		complain(sitePortKey(cfg), `the hub has no valid address for its sites; set one in [site_port], such as listen = "0.0.0.0:7522"`)
		return
	}
	leafs.Host, leafs.Port, in.hasSitePort = host, port, true
	leafs.TLSConfig = &tls.Config{MinVersion: tls.VersionTLS12, Certificates: opts.TLSConfig.Certificates}
	leafs.NoAdvertise = true // the members' own addresses may be behind NAT, and each wrong one costs a site a timeout
	// A leaf node sees and sends more than a client does, so the passwords of clients must not open this port.
	for _, u := range opts.Users {
		u.AllowedConnectionTypes = clientTypesUnless(u.AllowedConnectionTypes)
	}
	for _, u := range opts.Nkeys {
		u.AllowedConnectionTypes = clientTypesUnless(u.AllowedConnectionTypes)
	}
	in.files = in.files.with(cfg.SiteAddress())
}

// clientTypesUnless returns the given types of connections, or else all but those of leaf nodes.
func clientTypesUnless(given map[string]struct{}) map[string]struct{} {
	if len(given) > 0 {
		return given
	}
	return map[string]struct{}{
		jwt.ConnectionTypeStandard: {}, jwt.ConnectionTypeWebsocket: {}, jwt.ConnectionTypeMqtt: {}, jwt.ConnectionTypeMqttWS: {}, jwt.ConnectionTypeInProcess: {},
	}
}

// loginObstacle says why the server would not hold each leaf node to the user of its site, or returns nil.
func (in *included) loginObstacle() error {
	opts, leafs := in.options, &in.options.LeafNode
	switch {
	case leafs.Username != "" || leafs.Nkey != "" || len(leafs.Users) > 0:
		return errors.New("the logins in the leafnodes block of nats.include take the place of all others; move them into an account, with allowed_connection_types: [LEAFNODE]")
	case opts.Username != "" || opts.Authorization != "":
		return errors.New("their users would lock out the single user or the token of nats.include; make that a [[user]]")
	case opts.NoAuthUser != "":
		return errors.New("no_auth_user would let any of them in without a password; remove it from nats.include")
	case opts.AuthCallout != nil:
		return errors.New("auth_callout would decide what they may do; remove it from nats.include, or connect the sites by hand")
	case len(opts.Users)+len(opts.Nkeys) == 0:
		return errors.New("its clients have no users, and would be locked out; add one with `holdfast user add`")
	}
	return nil
}

func (in *included) addSiteUsers(cfg *config.Config, complain complainer) {
	opts, served := in.options, in.served()
	if err := in.loginObstacle(); err != nil {
		complain(hubKey(cfg), "this hub cannot accept sites: %v", err)
		return
	}
	others := opts.Users
	in.siteTables = map[string]*sitegate.Table{}
	for i := range cfg.Sites {
		site, path := &cfg.Sites[i], fmt.Sprintf("site[%d]", i)
		login := sitelink.Login(site.Name)
		account, err := in.definitionAccount(site.Account, served)
		switch {
		case err != nil:
			complain(path+".account", "site %s: %v", site.Name, err)
		case site.Name == in.domain:
			complain(path+".name", "site %s has the name of the hub's JetStream domain; choose another name", site.Name)
		case slices.ContainsFunc(others, func(u *server.User) bool { return u.Username == login }):
			complain(path+".name", "%s has a user %s, which is the login of site %s; remove or rename that user", cfg.NATS.Include, login, site.Name)
		default:
			permissions := sitelink.Permissions(in.domain, site.Name, site.Copies())
			permissions.Subscribe.Allow = append(permissions.Subscribe.Allow, sitegate.BackupSubjects...)
			opts.Users = append(opts.Users, &server.User{
				Username: login, Password: site.PasswordHash, Permissions: permissions, Account: in.declared(account.name),
				AllowedConnectionTypes: map[string]struct{}{jwt.ConnectionTypeLeafnode: {}},
			})
			in.siteTables[login] = sitegate.NewTable(in.domain, site.Name, account.name, site.Copies())
			derived, _ := json.Marshal(permissions)
			in.files = in.files.with(login, site.PasswordHash, account.name, string(derived))
		}
	}
	in.logins = in.logins.withSites(cfg.Sites)
}

// SitePort describes the port on which the hub with a checked configuration accepts sites. It has no chain if the
// certificate is only on another machine.
func SitePort(cfg *config.Config) (sitelink.Port, error) {
	in, err := readSettings(cfg)
	if err != nil {
		return sitelink.Port{}, err
	}
	leafs := &in.options.LeafNode
	if leafs.TLSConfig == nil || len(leafs.TLSConfig.Certificates) == 0 {
		return sitelink.Port{}, errors.New("this node has no port with a certificate for sites")
	}
	port := sitelink.Port{Domain: in.domain, Host: leafs.Host, Number: max(leafs.Port, 0)}
	if pair := leafs.TLSConfig.Certificates[0]; !isStandIn(pair) {
		port.Chain = pair.Certificate
	}
	return port, nil
}
