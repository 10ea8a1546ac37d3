package nodestatus

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/internal/health"
	"holdfast/internal/sites/sitereport"
)

// listProblems builds Problems from the other fields, the most urgent first.
func (s *Status) listProblems() []health.Problem {
	all := health.Alarms(s.Alarms, s.Shortage, s.MemoryShortage)
	for _, f := range s.Findings {
		all = append(all, health.Problem{Severity: health.Finding, Kind: f.Kind, Text: f.Cause, Remedy: f.Remedy})
	}
	measured := s.figures(time.Now()).Problems()
	for _, text := range s.Warnings {
		problem := health.Problem{Severity: health.Warning, Kind: health.Other, Text: text}
		if at := slices.IndexFunc(measured, func(p health.Problem) bool { return p.Sentence() == text }); at >= 0 {
			problem = measured[at]
		}
		all = append(all, problem)
	}
	if s.QuarantineExcess != "" {
		all = append(all, health.Problem{Severity: health.Warning, Kind: health.Quarantine, Text: s.QuarantineExcess})
	}
	return all
}

// figures returns the measurements that the fleet judges by the same rules.
func (s *Status) figures(now time.Time) health.Figures {
	f := health.Figures{
		NoSpace: s.Shortage != "", SourceLag: int64(s.Sources.MaxLag),
		RecentRepair: now.Sub(s.Repairs.Last) < health.RepairNotice, RepairedEntries: int64(s.Repairs.Entries),
	}
	if s.RoomBytes > 0 { // otherwise it is not measured yet
		f.StoreBytes, f.FreeBytes = s.StoreBytes, s.RoomBytes
	}
	return f
}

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

// MirrorWarnings returns a warning for each of the worst mirrors that copies, but cannot keep all messages of its origin.
func (s *Status) MirrorWarnings() (warnings []string) {
	for _, source := range s.Sources.Worst {
		if !source.Incomplete {
			continue
		}
		kind := "stream"
		name, isBucket := strings.CutPrefix(source.Stream, "KV_")
		if isBucket {
			kind = "bucket"
		}
		warnings = append(warnings, fmt.Sprintf("%s %q of account %s: %s", kind, name, source.Account, source.Stalled))
	}
	return warnings
}

// UpkeepWarnings returns the warnings for which a report to the fleet has fields of its own.
func (s *Status) UpkeepWarnings(now time.Time) (warnings []string) {
	warn := func(format string, args ...any) { warnings = append(warnings, fmt.Sprintf(format, args...)) }
	for _, p := range s.figures(now).Problems() {
		warnings = append(warnings, p.Sentence())
	}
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
	if stalled := s.Sources.Stalled - s.Sources.Incomplete; stalled > 0 {
		warn("%d of %d sources and mirrors cannot copy messages: check their origins, the uplinks to them, and whether a limit of the receiving stream refuses the messages", stalled, s.Sources.Count)
	}
	for _, c := range s.Certificates {
		remedy := "renew it, and reload this node"
		if c.Use == MeshCertificate {
			remedy = "renew its files, which the node reads by itself; only a new authority needs a restart"
		}
		if left := c.Expires.Sub(now); left <= 0 {
			warn("the certificate of %s expired %s ago: %s", c.Use, sitereport.FormatAge(-left), remedy)
		} else if left < health.ExpiryNotice {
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
