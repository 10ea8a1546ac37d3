package deploy

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/site"
	"holdfast/internal/forecast"
	"holdfast/internal/sites/hubtrust"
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
	var change hubtrust.Change
	var invited []string // before the plan, because a new site has nothing to lose
	for _, c := range d.plan.Changes {
		if old := c.Machine.Config; old != nil && len(old.Invited) > 0 {
			invited = append(invited, old.Invited...)
			change.Before = append(change.Before, endpointOf(*old, c.Machine.Files[plan.ConfigDirectory+site.CertFile].Content))
		}
		if !c.Member.Leaving {
			change.After = append(change.After, endpointOf(c.Member.Config, c.Member.Files[plan.ConfigDirectory+site.CertFile].Content))
			change.Authorities = hubtrust.ParseCertificates(c.Member.Files[plan.ConfigDirectory+site.AuthorityFile].Content)
		}
	}
	if len(invited) == 0 || change.Empty() || d.options.CutOffSites == nil {
		return d.cutOffByNodes(), nil
	}
	cutOff, err := d.options.CutOffSites(d.dir.site, change)
	maps.DeleteFunc(cutOff, func(name, _ string) bool { return !slices.Contains(invited, name) })
	return cutOff, err
}

// cutOffByNodes has the findings of the running nodes. Each knows only its own address, but also the ports and the
// certificates of nats.conf.
func (d *deployment) cutOffByNodes() SiteReasons {
	cutOff := SiteReasons{}
	for _, harm := range d.plan.Harms() {
		if harm.Kind != forecast.CutsOffSites {
			continue
		}
		for _, name := range harm.Sites {
			cutOff[name] = harm.Text
		}
	}
	return cutOff
}

func endpointOf(c plan.Config, chain []byte) hubtrust.Endpoint {
	return hubtrust.Endpoint{Member: c.Name, Host: c.Hosts[c.Name], Listen: c.SiteAddress, Chain: hubtrust.ParseCertificates(chain)}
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
