package servers

import (
	"fmt"
	"os"
	"path/filepath"
)

// HubInclude is the nats.include of a hub with the domain "hub" that takes leaf nodes at an address. settings
// are further lines of its leafnodes block.
func HubInclude(address, settings string) string {
	return fmt.Sprintf("jetstream { domain: hub }\nfeature_flags { js_ack_fc_v2: true }\nleafnodes {\nlisten: %q\n%s\n}\n", address, settings)
}

// SiteInclude is the nats.include of a site with the domain "site" that dials an address. settings are further
// lines of its leafnodes block. The site does not dial the hub's own address, which would bypass a relay.
func SiteInclude(address, settings string) string {
	return fmt.Sprintf("jetstream { domain: site }\nfeature_flags { js_ack_fc_v2: true }\n"+
		"leafnodes {\nremotes: [{ url: \"nats://%s\", ignore_discovered_servers: true }]\n%s\n}\n", address, settings)
}

// SingleNATS is one nats-server without routes, whose configuration is Cluster.Include.
var SingleNATS = &Target{Name: "nats-server", Source: natsSource, Configure: func(c *Cluster, m *Member) ([]string, error) {
	file := filepath.Join(m.Folder, "nats.conf")
	text := fmt.Sprintf("listen: %q\nstore_dir: %q\n%s", m.Address(ClientPort), m.Store, c.Include)
	return []string{"-c", file}, os.WriteFile(file, []byte(text), 0o600)
}}
