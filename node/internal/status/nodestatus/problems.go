package nodestatus

import (
	"fmt"
	"strings"
	"time"

	"holdfast/internal/sites/sitereport"
)

// RepairProblems returns the alarms and the warnings about the repairs of all members, and about declared losses.
func (s *Status) RepairProblems() (alarms, warnings []string) {
	if s.DeclaredLosses.Index != 0 {
		alarms = append(alarms, s.DeclaredLosses.alarm())
	}
	for i := range s.Members {
		name, r := s.Members[i].Name, s.Members[i].Repairs
		if r == nil {
			continue
		}
		switch {
		case r.Waiting == 0:
		case len(r.Absent) > 0:
			absent := strings.Join(r.Absent, ",")
			alarms = append(alarms, fmt.Sprintf("%s cannot repair %s, because only %s may have a good copy, and readers of these messages wait: "+
				"start or reconnect %[3]s, or run `holdfast losses --give-up %[3]s` on %[1]s", name, corruptEntries(uint64(r.Waiting)), absent))
		case r.Obstacle != "":
			warnings = append(warnings, fmt.Sprintf("%s cannot repair %s yet: %s", name, corruptEntries(uint64(r.Waiting)), r.Obstacle))
		}
		if r.DiskFailing {
			warnings = append(warnings, fmt.Sprintf("the disk of %s is failing, and has needed many repairs: replace it", name))
		}
	}
	return alarms, warnings
}

// UpkeepWarnings returns the warnings about uplinks, sources, certificates, reloads and accounts.
func (s *Status) UpkeepWarnings(now time.Time) (warnings []string) {
	warn := func(format string, args ...any) { warnings = append(warnings, fmt.Sprintf(format, args...)) }
	for _, u := range s.Uplinks {
		if u.Connected < u.Configured {
			warn("an uplink of account %s to %s is down: check the hub, the network and the credentials; this node's log has the cause", u.Account, strings.Join(u.Hubs, ", "))
		}
	}
	for i := range s.Members {
		m := &s.Members[i]
		if m.UplinksDown > 0 && m.Name != s.Name {
			warn("%s has an uplink that is down: run `holdfast status` there", m.Name)
		}
		if m.AccountsDiffer {
			warn("%s has other users or accounts than this node: give both the same nats.include, and reload them", m.Name)
		}
	}
	if s.Sources.Stalled > 0 {
		warn("%d of %d sources and mirrors cannot copy messages: check their origins, and the uplinks to them", s.Sources.Stalled, s.Sources.Count)
	}
	for _, c := range s.Certificates {
		remedy := "renew it, and reload this node"
		if c.Use == MeshCertificate {
			remedy = "renew its files, which the node reads by itself; only a new authority needs a restart"
		}
		if left := c.Expires.Sub(now); left <= 0 {
			warn("the certificate of %s expired %s ago: %s", c.Use, sitereport.FormatAge(-left), remedy)
		} else if left < sitereport.ExpiryNotice {
			warn("the certificate of %s expires in %s: %s", c.Use, sitereport.FormatAge(left), remedy)
		}
	}
	if s.ReloadFailed {
		warn("the last reload of the configuration failed: correct the error that this node's log names, and reload again")
	}
	if len(s.RestartKeys) > 0 {
		warn("changed keys need a restart of this node to take effect: %s", strings.Join(s.RestartKeys, ", "))
	}
	return warnings
}
