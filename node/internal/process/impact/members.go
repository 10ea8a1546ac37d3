package impact

import (
	"crypto/x509"
	"net"
	"os"

	"holdfast/internal/forecast"
	"holdfast/internal/sites/hubtrust"
	"holdfast/node/config"
)

// Mesh says how the other members reach a node.
type Mesh struct {
	// Ports has the port on which the node listens and the one that its entry lists, by the key of the first.
	Ports map[string][2]string
	// Chain and Authorities are the contents of cert and ca in [cluster.tls].
	Chain, Authorities []byte
}

func meshOf(cfg *config.Config) (m Mesh) {
	portOf := func(address string) string {
		_, port, _ := net.SplitHostPort(address) // config.Load has checked it
		return port
	}
	for _, entry := range cfg.Cluster.Members {
		if entry.Name == cfg.Name {
			m.Ports = map[string][2]string{
				"cluster.listen": {portOf(cfg.Cluster.Listen), portOf(entry.Mesh)},
				"nats.routes":    {portOf(cfg.NATS.Routes), portOf(entry.Routes)},
			}
		}
	}
	m.Chain, _ = os.ReadFile(cfg.Cluster.TLS.Cert) // there may be none
	m.Authorities, _ = os.ReadFile(cfg.Cluster.TLS.CA)
	return m
}

// harmsToMembers finds what keeps this node and the others apart after its restart.
func (c *comparison) harmsToMembers() (harms []forecast.Harm) {
	if len(c.Peers) == 0 || len(c.next.Members) < 2 {
		return nil
	}
	for _, key := range []string{"cluster.listen", "nats.routes"} {
		old, next := c.started.Mesh.Ports[key], c.next.Mesh.Ports[key]
		if old[0] == old[1] && next[0] != next[1] { // if they differed before, something forwards the port
			harms = append(harms, c.harm(forecast.CutsOffClients, "%s has the port %s, but the other members dial %s; "+
				"change this member's entry in the list too", key, next[0], next[1]))
		}
	}
	next := chain(hubtrust.ParseCertificates(c.next.Mesh.Chain))
	if c.Running.Mesh == nil || len(next) == 0 {
		return harms
	}
	shown, err := c.Running.Mesh.GetCertificate(nil)
	if err != nil {
		return harms
	}
	// The others have certificates like the one that this node shows, and trust what it has trusted at its start.
	old, trusted := parseChain(shown.Certificate), c.Running.Mesh.RootCAs
	proposed := poolOf(hubtrust.ParseCertificates(c.next.Mesh.Authorities))
	const usage = x509.ExtKeyUsageClientAuth
	if old.isValidUnder(trusted, usage) && (!old.isValidUnder(proposed, usage) || !next.isValidUnder(trusted, usage)) {
		harms = append(harms, c.harm(forecast.CutsOffClients, "with the new authority in [cluster.tls], this member and the others refuse each other; "+
			"first put both authorities into ca and restart each member, then renew the certificates, and only then remove the old authority"))
	}
	return harms
}
