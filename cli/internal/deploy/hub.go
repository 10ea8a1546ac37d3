package deploy

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"maps"
	"slices"
	"strings"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/site"
)

// A hub's nodes are healthy without their sites, so no machine takes back a change that locks the sites out. The plan
// names those sites instead, and the operator must name them too.

// SiteReasons has a reason for each of some invited sites, by name.
type SiteReasons map[string]string

// String returns a line for each reason, with its sites.
func (r SiteReasons) String() string {
	sites := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(r)) {
		sites[r[name]] = append(sites[r[name]], name)
	}
	var lines []string
	for reason, names := range sites {
		lines = append(lines, "  "+strings.Join(names, ", ")+": "+reason+"\n")
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// findCutOff returns the invited sites that may be unable to connect after the plan.
func (d *deployment) findCutOff() (SiteReasons, error) {
	cutOff := SiteReasons{}
	hub := d.dir.site
	if d.options.OutdatedSites != nil && site.ReadAuthorities(hub.Dir).Changing() && slices.ContainsFunc(d.plan.Changes, changesIssuer) {
		outdated, err := d.options.OutdatedSites(hub)
		if err != nil {
			return nil, err
		}
		maps.Copy(cutOff, outdated)
	}
	for _, c := range d.plan.Changes {
		old, next := c.Machine.Config, c.Member.Config
		if old == nil || c.Member.Leaving || old.SiteAddress == next.SiteAddress {
			continue
		}
		for _, name := range old.Invited {
			if slices.Contains(next.Invited, name) {
				cutOff[name] = fmt.Sprintf("the port for sites moves from %s to %s; first deploy each site with an invitation that has both addresses", old.SiteAddress, next.SiteAddress)
			}
		}
	}
	return cutOff, nil
}

// changesIssuer reports whether a member gets a certificate from another authority.
func changesIssuer(c *plan.Change) bool {
	const path = plan.ConfigDirectory + site.CertFile
	old, next := issuerOf(c.Machine.Files[path].Content), issuerOf(c.Member.Files[path].Content)
	return old != "" && next != "" && old != next
}

// issuerOf returns "" for a text that does not begin with a certificate.
func issuerOf(text []byte) string {
	block, _ := pem.Decode(text)
	if block == nil {
		return ""
	}
	certificate, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return ""
	}
	return string(certificate.RawIssuer)
}

func (d *deployment) describeCutOff() string {
	if len(d.cutOff) == 0 {
		return ""
	}
	return "THIS MAY CUT THESE SITES OFF:\n" + d.cutOff.String()
}

// checkCutOff refuses a plan that cuts off a site which the operator has not named.
func (d *deployment) checkCutOff() error {
	names := slices.Sorted(maps.Keys(d.cutOff))
	if !slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(d.options.Without, name) }) {
		return nil
	}
	return fmt.Errorf("nothing was changed:\nthe deployment may cut sites off, as the plan says, and only direct ssh then reaches them; "+
		"prepare those sites first, or pass --without %s", strings.Join(names, ","))
}
