package admin

import (
	"fmt"
	"strings"
	"time"

	"holdfast/internal/sitereport"
)

// RepairStatus describes the repairs of one member since its process started.
type RepairStatus struct {
	// Entries counts the repaired log entries, and Bytes their corrupt bytes. Last is the time of the latest repair.
	Entries uint64    `json:"entries"`
	Bytes   uint64    `json:"bytes"`
	Last    time.Time `json:"last,omitzero"`
	// DiskFailing is true after so many repairs that the member avoids leading.
	DiskFailing bool `json:"disk_failing,omitempty"`
	// Waiting counts the corrupt entries that are not repaired yet. Obstacle is "" while their repair makes
	// progress. Absent names the members that do not respond, and may have the last good copy.
	Waiting  int      `json:"waiting"`
	Obstacle string   `json:"obstacle,omitempty"`
	Absent   []string `json:"absent,omitempty"`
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

// describe writes a member's lines about its repairs.
func (r *RepairStatus) describe(b *strings.Builder) {
	if r.Entries > 0 {
		fmt.Fprintf(b, "      repaired %s (%s) since its start\n", corruptEntries(r.Entries), sitereport.FormatBytes(int64(r.Bytes)))
	}
	if r.Waiting > 0 {
		fmt.Fprintf(b, "      has yet to repair %s\n", corruptEntries(uint64(r.Waiting)))
	}
}

func corruptEntries(n uint64) string { return counted(n, "corrupt log entry", "corrupt log entries") }

func counted(n uint64, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}
