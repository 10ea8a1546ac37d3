package config

import (
	"cmp"

	"holdfast/internal/sites/sitereport"
)

// Fleet configures the reports that `holdfast fleet` shows at a hub.
type Fleet struct {
	// Site names the cluster among the sites. Empty: the cluster's name.
	Site string `toml:"site"`
	// Account is the NATS account of the reports. Empty: that of a configuration without accounts.
	Account string `toml:"account"`
	// Subject is the prefix of the reports' subjects. Empty: holdfast.fleet.
	Subject string `toml:"subject"`
}

// FleetSubject returns the subject of this node's reports, or "" if it sends none.
func (c *Config) FleetSubject() string {
	if c.Fleet == nil {
		return ""
	}
	return cmp.Or(c.Fleet.Subject, sitereport.DefaultPrefix) + "." + cmp.Or(c.Fleet.Site, c.Cluster.Name) + "." + c.Name
}

func (c *Config) checkFleet() {
	f := c.Fleet
	if f == nil {
		return
	}
	if f.Site == "" && c.Cluster.Name == DefaultCluster {
		c.source.complain("fleet", "fleet.site is missing, and the cluster has the default name: give each site a name of its own")
	} else if why := badName(f.Site); why != "" {
		c.source.complain("fleet.site", "fleet.site = %q: %s", f.Site, why)
	}
	if err := sitereport.CheckPrefix(cmp.Or(f.Subject, sitereport.DefaultPrefix)); err != nil {
		c.source.complain("fleet.subject", "fleet.subject = %q: %v", f.Subject, err)
	}
}
