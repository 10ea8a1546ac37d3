package health

import (
	"fmt"
	"slices"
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
	// LikelyCause is apart from Text, because other accounts may see some kinds of problems.
	LikelyCause LikelyCause `json:"likely_cause,omitzero"`
}

// LikelyCause names something that belongs to one account.
type LikelyCause struct {
	Account string `json:"account"` // "" if it concerns several
	Text    string `json:"text"`
}

// IsRealShare reports whether a part is large enough to be named as a likely cause. An operator may delete what is named.
func IsRealShare(part, whole int64) bool { return part > 0 && part >= whole/5 }

// Problems returns a problem for each text that is not "".
func Problems(severity Severity, kind string, texts ...string) (all []Problem) {
	for _, text := range texts {
		if text != "" {
			all = append(all, Problem{Severity: severity, Kind: kind, Text: text})
		}
	}
	return all
}

// Warn returns a warning with a formatted text.
func Warn(kind, format string, args ...any) Problem {
	return Problem{Severity: Warning, Kind: kind, Text: fmt.Sprintf(format, args...)}
}

// Sentence returns the text with its remedy and its likely cause.
func (p Problem) Sentence() string {
	sentence := p.Text
	if p.Remedy != "" {
		sentence += ": " + p.Remedy
	}
	if p.LikelyCause.Text != "" {
		sentence += "; " + p.LikelyCause.Text
	}
	return sentence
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

// These are all thresholds of the status, `fleet` and `deploy`, with TolerableLag.
const (
	// CaughtUpLag is the number of log entries that a member may lack when another one restarts. A busy member always
	// lacks some. It is stricter than TolerableLag, because publishes then wait for that member.
	CaughtUpLag = 256
	// TolerableSourceLag is in messages.
	TolerableSourceLag = 10_000
	// MaxBackupAge is the age from which the last backup is a problem.
	MaxBackupAge = 48 * time.Hour
	// BackupCommand is the command that a remedy names. Only the configuration has the recipients that an encrypted store needs.
	BackupCommand = "holdfast backup -c CONFIG --file FILE"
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

// Problems returns the warnings that follow from the figures.
func (f Figures) Problems() (all []Problem) {
	if 9*f.FreeBytes < f.StoreBytes && !f.NoSpace {
		all = append(all, Problem{Severity: Warning, Kind: LowSpace,
			Text:   "less than 10 % of the store's space is free",
			Remedy: "limit or purge streams, add disk space, or raise store_limit_mb if it is set"})
	}
	if f.RecentRepair {
		all = append(all, Problem{Severity: Warning, Kind: Disk,
			Text:   fmt.Sprintf("the disk has corrupted data; log entries repaired since the node's start: %d", f.RepairedEntries),
			Remedy: "check the disk of this node; this warning ends a day after the last repair, or with a restart"})
	}
	if f.SourceLag > TolerableSourceLag {
		all = append(all, Problem{Severity: Warning, Kind: Source,
			Text:   fmt.Sprintf("a source or mirror is %d messages behind", f.SourceLag),
			Remedy: "wait until it has caught up, or give it a faster line"})
	}
	return all
}

// CheckContainer takes the problems of a node that is to be upgraded. It returns an error if the node depends on the memory
// budget of its container's host, because it would refuse all growth after the upgrade.
func CheckContainer(node string, problems []Problem) error {
	i := slices.IndexFunc(problems, func(p Problem) bool { return p.Kind == ContainerMemory })
	if i < 0 {
		return nil
	}
	return fmt.Errorf("%s needs the memory budget of its container's host, but from release 2.0 on the container's own limit sets the budget, "+
		"so the cluster would refuse new data; upgrade only when this warning (%s) has ended: %s", node, ContainerMemory, problems[i].Sentence())
}

// DescribeKind returns a text for any kind of problem or event. It names nothing but the kind.
func DescribeKind(kind string) string {
	if title := TitleOf(kind); title != "" {
		return title + " (" + kind + ")"
	}
	return kind
}
