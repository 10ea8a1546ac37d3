package nodestatus

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/internal/health"
	"holdfast/internal/sites/sitereport"
)

// Add adds problems to the list of a status, and the texts of alarms and warnings to its fields of those names. The
// shortages and the quarantine's excess have fields of their own.
func Add(s *Status, problems ...health.Problem) {
	s.Problems = append(s.Problems, problems...)
	for _, p := range problems {
		switch {
		case p.Kind == health.NoSpace, p.Kind == health.NoMemory, p.Kind == health.Quarantine:
		case p.Severity == health.Alarm:
			s.Alarms = append(s.Alarms, p.Sentence())
		case p.Severity == health.Warning:
			s.Warnings = append(s.Warnings, p.Sentence())
		}
	}
}

// Alarm adds an alarm for each text that is not "".
func Alarm(s *Status, kind string, texts ...string) {
	Add(s, health.Problems(health.Alarm, kind, texts...)...)
}

// AddWarnings adds a warning for each text that is not "".
func AddWarnings(s *Status, kind string, texts ...string) {
	Add(s, health.Problems(health.Warning, kind, texts...)...)
}

// AddDerived adds the problems that follow from the other fields of a status. Call it once, when those are complete.
func AddDerived(s *Status, now time.Time) {
	Add(s, shortageAlarm(health.NoSpace, s.Shortage, s.causeOfFullStore)...)
	Add(s, shortageAlarm(health.NoMemory, s.MemoryShortage, s.causeOfFullMemory)...)
	for _, f := range s.Findings {
		Add(s, health.Problem{Severity: health.Finding, Kind: f.Kind, Text: f.Cause, Remedy: f.Remedy})
	}
	Add(s, s.repairProblems()...)
	AddWarnings(s, health.Gap, s.GapWarnings()...)
	AddWarnings(s, health.BlockedCopy, s.Backlog.Blocked...)
	AddWarnings(s, health.IncompleteMirror, s.mirrorWarnings()...)
	Add(s, s.upkeepProblems(now)...)
	AddWarnings(s, health.Quarantine, s.QuarantineExcess)
}

// sortProblems puts the alarms first, and the warnings last.
func (s *Status) sortProblems() {
	order := []health.Severity{health.Alarm, health.Finding, health.Warning}
	slices.SortStableFunc(s.Problems, func(a, b health.Problem) int {
		return slices.Index(order, a.Severity) - slices.Index(order, b.Severity)
	})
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
	var texts Status
	Add(&texts, s.repairProblems()...)
	return texts.Alarms, texts.Warnings
}

// UpkeepWarnings returns the warnings for which a report to the fleet has fields of its own.
func (s *Status) UpkeepWarnings(now time.Time) (warnings []string) {
	var texts Status
	Add(&texts, s.upkeepProblems(now)...)
	return texts.Warnings
}

func (s *Status) repairProblems() (all []health.Problem) {
	if s.DeclaredLosses.Index != 0 {
		all = health.Problems(health.Alarm, health.DeclaredLosses, s.DeclaredLosses.alarm())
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
			text := fmt.Sprintf("%s cannot repair %s, because only %s may have a good copy, and readers of these messages wait: "+
				"start or reconnect %[3]s, or run `holdfast losses --give-up %[3]s` on %[1]s", name, corruptEntries(uint64(r.Waiting)), absent)
			all = append(all, health.Problem{Severity: health.Alarm, Kind: health.Repair, Text: text})
		case r.Obstacle != "":
			all = append(all, health.Warn(health.Repair, "%s cannot repair %s yet: %s", name, corruptEntries(uint64(r.Waiting)), r.Obstacle))
		}
		if r.DiskFailing {
			all = append(all, health.Warn(health.FailingDisk, "the disk of %s is failing, and has needed many repairs: replace it", name))
		}
	}
	return all
}

// mirrorWarnings returns a warning for each of the worst mirrors that copies, but cannot keep all messages of its origin.
func (s *Status) mirrorWarnings() (warnings []string) {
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

// upkeepProblems returns the warnings of health.MeasuredKinds.
func (s *Status) upkeepProblems(now time.Time) []health.Problem {
	all := s.figures(now).Problems()
	warn := func(kind, format string, args ...any) { all = append(all, health.Warn(kind, format, args...)) }
	for _, u := range s.Uplinks {
		if u.Connected < u.Configured {
			warn(health.Uplink, "an uplink of account %s to %s is down: check the hub, the network and the credentials; this node's log has the cause", u.Account, strings.Join(u.Hubs, ", "))
		}
	}
	for i := range s.Members {
		m := &s.Members[i]
		if m.UplinksDown > 0 && m.Name != s.Name {
			warn(health.Uplink, "%s has an uplink that is down: run `holdfast status` there", m.Name)
		}
		if m.AccountsDiffer {
			warn(health.Accounts, "%s has other users or accounts than this node: give both the same files, and reload them; "+
				"copy the hashes of passwords, because one password gets another hash each time", m.Name)
		}
	}
	if stalled := s.Sources.Unexplained(); stalled > 0 {
		all = append(all, s.Sources.stalledWarning(stalled))
	}
	for _, c := range s.Certificates {
		p, isDue := sitereport.CertificateProblem("the certificate of "+c.Use, c.Expires.Sub(now))
		if !isDue {
			continue
		}
		p.Remedy = "renew it, and reload this node"
		if c.Use == MeshCertificate {
			p.Remedy = "renew its files, which the node reads by itself; only a new authority needs a restart"
		}
		all = append(all, p)
	}
	if s.ReloadFailed {
		warn(health.Reload, "the last reload of the configuration failed: correct the error that this node's log names, and reload again")
	}
	if len(s.RestartKeys) > 0 {
		warn(health.Restart, "changed keys need a restart of this node to take effect: %s", strings.Join(s.RestartKeys, ", "))
	}
	return all
}
