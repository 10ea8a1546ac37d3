package impact

import (
	"bufio"
	"cmp"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/forecast"
	"holdfast/internal/sites/fleet"
	"holdfast/internal/sites/hubtrust"
	"holdfast/internal/sites/sitelink"
	"holdfast/node/config"
	"holdfast/node/internal/embedding/natsembed"
)

// Hub describes a node that accepts sites.
type Hub struct {
	Host    string            // under which it is known
	Invited map[string]string // the hashes of the sites' passwords, by name
}

func hubOf(cfg *config.Config) *Hub {
	if !cfg.IsHub() {
		return nil
	}
	hub := &Hub{Invited: map[string]string{}}
	hub.Host, _, _ = net.SplitHostPort(cfg.ClientAddress())
	for _, m := range cfg.Cluster.Members {
		if m.Name == cfg.Name {
			hub.Host = cmp.Or(m.Host, hub.Host)
		}
	}
	for _, site := range cfg.Sites {
		hub.Invited[site.Name] = digest(site.PasswordHash)
	}
	return hub
}

// harmsToSites leaves the other members of the hub out, because they usually get the same edit.
func (c *comparison) harmsToSites() (harms []forecast.Harm) {
	if c.started.Hub == nil || c.applied.Hub == nil {
		return nil
	}
	next := cmp.Or(c.next.Hub, &Hub{})
	change := hubtrust.Change{
		Before:      []hubtrust.Endpoint{c.endpointOf(c.started, c.applied)},
		After:       []hubtrust.Endpoint{c.endpointOf(c.next, c.next)},
		Authorities: hubtrust.ParseCertificates(slices.Concat(c.next.Authorities, c.applied.Authorities)),
	}
	add := func(kind forecast.Kind, site, reason string) {
		i := slices.IndexFunc(harms, func(h forecast.Harm) bool { return h.Text == reason })
		if i < 0 {
			i, harms = len(harms), append(harms, forecast.NewHarm(kind, "%s", reason))
		}
		harms[i].Sites = append(harms[i].Sites, site)
	}
	for _, name := range sortedKeys(c.applied.Hub.Invited) {
		site := &fleet.Site{}
		if i := slices.IndexFunc(c.Sites, func(s fleet.Site) bool { return s.Name == name }); i >= 0 {
			site = &c.Sites[i]
		}
		switch password, stays := next.Invited[name]; {
		case !stays:
			add(forecast.Notice, name, "it is no longer invited, so its uplinks close")
		case password != c.applied.Hub.Invited[name]:
			add(forecast.Notice, name, "it has a new password, so it cannot connect until it has its new invitation")
		case !change.Empty() && site.CutOffBy(change) != "":
			add(forecast.CutsOffSites, name, site.CutOffBy(change))
		}
	}
	return harms
}

// endpointOf takes the address from one proposal, and the certificate from another.
func (c *comparison) endpointOf(address, certificate *Proposal) hubtrust.Endpoint {
	port, known := address.Entrances.Ports[natsembed.LeafPort], cmp.Or(address.Hub, &Hub{}).Host
	host := port.Host
	if isEveryInterface(host) || host == known {
		host = ""
	}
	return hubtrust.Endpoint{Member: c.member, Host: known, Listen: net.JoinHostPort(host, strconv.Itoa(port.Number)),
		Chain: parseChain(certificate.Entrances.Ports[natsembed.LeafPort].Chain)}
}

// Uplink is the way from an invited site to its hub.
type Uplink struct {
	Login       string // a digest
	Authorities []string
}

func uplinkOf(cfg *config.Config) *Uplink {
	if cfg.Hub == nil {
		return nil
	}
	uplink := &Uplink{Login: digest(cfg.Hub.Site, cfg.Hub.Password)}
	for _, authority := range hubtrust.ParseCertificates([]byte(cfg.Hub.Authority)) {
		uplink.Authorities = append(uplink.Authorities, sitelink.AuthorityID(authority.RawSubjectPublicKeyInfo))
	}
	return uplink
}

// harmsToUplink protects a working uplink, which may be the only way to the site.
func (c *comparison) harmsToUplink() []forecast.Harm {
	old, next := c.applied.Uplink, c.next.Uplink
	oldHubs, hubs := c.applied.Entrances.Hubs, c.next.Entrances.Hubs
	switch {
	case !c.HasUplink || len(oldHubs) == 0:
	case len(hubs) == 0:
		return []forecast.Harm{c.harm(forecast.Notice, "the files have no hub any more, so the uplink closes")}
	case !overlap(oldHubs, hubs) && !anyAccepts(hubs, isForLeafs):
		return []forecast.Harm{c.harm(forecast.CutsOffHub, "the uplink works now, but nothing accepts leaf nodes at its new address %s; "+
			"correct it, or list the old one too", strings.Join(hubs, " or "))}
	case c.next.Entrances.HubsDemandTLS && !c.started.Entrances.HubsDemandTLS && !anyAccepts(hubs, mayOfferTLS):
		return []forecast.Harm{c.harm(forecast.CutsOffHub, "the uplink works now, but %s offers no TLS; give the hub its certificate first",
			strings.Join(hubs, " or "))}
	case old == nil || next == nil:
	case !overlap(old.Authorities, next.Authorities):
		return []forecast.Harm{c.harm(forecast.CutsOffHub, "[hub] keeps none of the authorities with which the uplink works now; "+
			"get an invitation from the hub that has the old and the new one")}
	case old.Login != next.Login:
		return []forecast.Harm{c.harm(forecast.Notice, "[hub] has a new name or password, so the uplink closes until the hub has it too")}
	}
	return nil
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(item string) bool { return slices.Contains(b, item) })
}

// These leave time for a slow mobile line.
const (
	dialTimeout     = 10 * time.Second
	greetingTimeout = 3 * time.Second
)

// anyAccepts dials all addresses at once, and looks for a greeting that fits. An address without a port counts as open,
// because the server has its own defaults. It cannot add them to an IPv6 address.
func anyAccepts(addresses []string, fits func(greeting string) bool) bool {
	results := make(chan bool, len(addresses))
	for _, address := range addresses {
		go func() {
			if _, _, noPort := net.SplitHostPort(address); noPort != nil {
				results <- !strings.HasPrefix(address, "[")
				return
			}
			greeting, err := greetingOf(address)
			results <- err == nil && fits(greeting)
		}()
	}
	for range addresses {
		if <-results {
			return true
		}
	}
	return false
}

// greetingOf sends nothing. A port for WebSocket, or one that begins with TLS, stays silent.
func greetingOf(address string) (string, error) {
	conn, err := net.DialTimeout("tcp", address, dialTimeout)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	conn.SetReadDeadline(time.Now().Add(greetingTimeout))
	greeting, _ := bufio.NewReader(io.LimitReader(conn, 1<<16)).ReadString('\n')
	return greeting, nil
}

func isForLeafs(greeting string) bool {
	return !strings.Contains(greeting, `"client_ip"`) // only the port for clients says that
}

func mayOfferTLS(greeting string) bool {
	return greeting == "" || strings.Contains(greeting, `"tls_required":true`) || strings.Contains(greeting, `"tls_available":true`)
}
