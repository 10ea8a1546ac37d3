package health

import (
	"fmt"
	"time"
)

// Severity says how a problem counts in a verdict. Its values are released in JSON.
type Severity string

const (
	Alarm   Severity = "alarm"
	Finding Severity = "finding"
	Warning Severity = "warning"
)

// Problem is one entry of the list that the status, the pages, `fleet` and `deploy` show.
type Problem struct {
	Severity Severity `json:"severity"`
	Kind     string   `json:"kind"`
	Text     string   `json:"text"`
	Remedy   string   `json:"remedy,omitempty"` // "" if Text has it
}

// The kinds of alarms and warnings that have a name. Findings have the kinds of FindingKinds.
const (
	NoSpace    = "no_space"
	NoMemory   = "no_memory"
	LowSpace   = "low_space"
	Disk       = "disk"
	Source     = "source"
	Quarantine = "quarantine"
	Other      = "other"
)

// Sentence returns the text with its remedy.
func (p Problem) Sentence() string {
	if p.Remedy == "" {
		return p.Text
	}
	return p.Text + ": " + p.Remedy
}

// String returns the problem as a line of a command's output.
func (p Problem) String() string {
	label := map[Severity]string{Alarm: "ALARM", Finding: "FINDING", Warning: "WARNING"}[p.Severity]
	switch p.Kind {
	case NoSpace:
		label = "NO FREE SPACE"
	case NoMemory:
		label = "NO MEMORY"
	}
	return label + ": " + p.Sentence()
}

// Alarms returns the problems for the fields of these names in a status.
func Alarms(alarms []string, shortage, memoryShortage string) []Problem {
	all := []Problem{}
	for _, text := range alarms {
		all = append(all, Problem{Severity: Alarm, Kind: Other, Text: text})
	}
	if shortage != "" {
		all = append(all, Problem{Severity: Alarm, Kind: NoSpace, Text: shortage})
	}
	if memoryShortage != "" {
		all = append(all, Problem{Severity: Alarm, Kind: NoMemory, Text: memoryShortage})
	}
	return all
}

// These are all thresholds of the status, `fleet` and `deploy`, with TolerableLag.
const (
	// CaughtUpLag is the number of log entries that a member may lack when another one restarts. A busy member always
	// lacks some. It is stricter than TolerableLag, because publishes then wait for that member.
	CaughtUpLag = 256
	// TolerableSourceLag is in messages.
	TolerableSourceLag = 10_000
	// MaxBackupAge is the age from which the last backup is a problem.
	MaxBackupAge = 48 * time.Hour
	// ExpiryNotice is how long before its end a certificate is a problem.
	ExpiryNotice = 14 * 24 * time.Hour
	// RepairNotice is how long the repair of a corrupt log entry is a problem.
	RepairNotice = 24 * time.Hour
)

// Figures are the measurements that a status and a report to a hub both have. One that is not known stays zero.
type Figures struct {
	StoreBytes, FreeBytes int64
	NoSpace               bool  // an alarm says that the free space has run out
	SourceLag             int64 // in messages
	RecentRepair          bool  // within RepairNotice
	RepairedEntries       int64
}

// LowSpace reports whether less than a tenth of the store's space is free.
func (f Figures) LowSpace() bool { return 9*f.FreeBytes < f.StoreBytes }

// Problems returns the warnings that follow from the figures.
func (f Figures) Problems() (all []Problem) {
	if f.LowSpace() && !f.NoSpace {
		all = append(all, Problem{Warning, LowSpace, "less than 10 % of the store's space is free",
			"limit or purge streams, add disk space, or raise store_limit_mb if it is set"})
	}
	if f.RecentRepair {
		all = append(all, Problem{Warning, Disk, fmt.Sprintf("the disk has corrupted data; log entries repaired since the node's start: %d", f.RepairedEntries),
			"check the disk of this node; this warning ends a day after the last repair, or with a restart"})
	}
	if f.SourceLag > TolerableSourceLag {
		all = append(all, Problem{Warning, Source, fmt.Sprintf("a source or mirror is %d messages behind", f.SourceLag),
			"wait until it has caught up, or give it a faster line"})
	}
	return all
}

// FindingKind is a kind of finding, with a title that names nothing.
type FindingKind struct{ Name, Title string }

// FindingKinds has the most urgent kind first.
var FindingKinds = []FindingKind{
	{"lost_messages", "a consumer has lost messages"},
	{"refused_messages", "a stream has refused messages"},
	{"refused_device", "a refused message holds an MQTT client up"},
	{"will_lose_messages", "a consumer will lose unread messages"},
	{"disk_filling", "a disk will be full soon"},
	{"memory_filling", "the memory budget will be full soon"},
	{"max_ack_pending", "a consumer is stuck at its max_ack_pending"},
	{"small_pulls", "a message exceeds the max_bytes of a worker's pulls"},
	{"no_worker", "a consumer has a backlog and no worker"},
	{"redelivering", "a consumer redelivers the same messages"},
	{"dead_letters", "a consumer has dead letters"},
	{"refused_inbox", "clients get no responses, because of their inbox prefix"},
	{"site_limit", "a site has reached its max_bytes_per_day"},
	{"stopped_mirror", "a mirror has stopped"},
	{"archive_behind", "an archive lacks recent changes"},
	{"failed_backup", "a nightly backup has failed, or has never run"},
	{"old_backup", "the last backup is old"},
}

// TitleOf returns the title of a kind of finding, or "" for a kind of a later release.
func TitleOf(kind string) string {
	for _, k := range FindingKinds {
		if k.Name == kind {
			return k.Title
		}
	}
	return ""
}
