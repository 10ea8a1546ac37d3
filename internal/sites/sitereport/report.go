// Package sitereport is the format of the reports that sites send to a hub, and decides when one is due.
//
// Every member of a site sends its own view, as JSON, to PREFIX.SITE.MEMBER. So a report needs no leader and
// no majority. It has no timestamp, only durations, because a site's clock may be wrong. Later releases
// only add fields.
//
// A report is untrusted input. [Decode] bounds its size, its lists and its numbers, and leaves only
// printable characters in its texts.
package sitereport

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"holdfast/internal/health"
	"holdfast/internal/host/printable"
)

// DefaultPrefix is the subject below which sites report, unless they name another.
const DefaultPrefix = "holdfast.fleet"

// Bounds of a report. Encode stays within MaxBytes for any report.
const (
	MaxBytes   = 16 << 10
	MaxMembers = 32

	maxAuthorities    = 16
	maxAuthorityBytes = 16
	maxHubAddresses   = 16
	maxAddressBytes   = 128
	maxAlarms         = 3
	maxWarnings       = 2
	maxTextBytes      = 480
	maxWordBytes      = 64
	maxCount          = 1 << 20
	maxAmount         = 1 << 53 // JavaScript and Prometheus count exactly up to here
	maxSeconds        = 100 * 365 * 24 * 3600
)

// Report is one member's view of its site.
type Report struct {
	State
	// Waiting says what the member waits for, and Alarms has the first alarms, as in its status.
	Waiting string   `json:"waiting,omitempty"`
	Alarms  []string `json:"alarms,omitempty"`
	// Warnings has the first of the status's warnings for which the report has no other field.
	Warnings []string `json:"warnings,omitempty"`
	// WarningKinds has the kind of each of these. Release 0.6 sends none.
	WarningKinds []string `json:"warning_kinds,omitempty"`
	// Findings has the findings of the status by kind, the most urgent first.
	Findings []Findings `json:"findings,omitempty"`
	// Stalled names the first source or mirror that cannot copy, and gives the reason.
	Stalled string `json:"stalled,omitempty"`

	StoreBytes int64 `json:"store_bytes"`
	FreeBytes  int64 `json:"free_bytes"`
	// RepairedEntries counts the corrupt log entries that the member has repaired since its start.
	RepairedEntries int64 `json:"repaired_entries,omitempty"`
	// MemberLag is the largest lag of a connected member, in log entries. SourceLag is that of a source or
	// mirror, in messages.
	MemberLag int64 `json:"member_lag,omitempty"`
	SourceLag int64 `json:"source_lag,omitempty"`
	// Backlog is what the hub has yet to copy from the site.
	Backlog Backlog `json:"backlog,omitzero"`
	// BackupAgeSeconds is nil if no backup is known. CertificateSeconds is the time until the member's
	// first certificate expires. It is negative afterwards, and nil without certificates.
	BackupAgeSeconds   *int64 `json:"backup_age_seconds,omitempty"`
	CertificateSeconds *int64 `json:"certificate_seconds,omitempty"`
	// ArchiveLagSeconds is the largest lag of the member's archives, or nil if it has none.
	ArchiveLagSeconds *int64 `json:"archive_lag_seconds,omitempty"`
	// SteadySeconds is the time since the last change of the state.
	SteadySeconds int64 `json:"steady_seconds"`
	// IntervalSeconds is the time between the site's regular reports, or 0 for the constant Interval.
	IntervalSeconds int64 `json:"interval_seconds,omitempty"`
}

// State is the part of a report whose change makes a report due at once.
type State struct {
	Store   string   `json:"store"` // the store's ID, which tells two senders of one name apart
	Serving bool     `json:"serving"`
	Leader  string   `json:"leader,omitempty"`
	Members []Member `json:"members"` // with the sender
	// Verdict is the sender's, without the age of the backup and the lag of members, which the hub judges from their
	// figures. Release 0.5 sends none; see Report.Judged.
	Verdict health.State `json:"verdict,omitempty"`
	// Rare is true if the sender leaves the regular reports to the leader. Its next one may take RareInterval.
	Rare bool `json:"rare,omitempty"`
	// Deployment is the ID of the deployment whose files the sender uses. It is "" from release 0.5, and from a
	// machine that was set up by hand.
	Deployment string `json:"deployment,omitempty"`
	// Authorities has the IDs of the first authorities that an invited site accepts for its hub. Release 0.6 sends none.
	Authorities []string `json:"authorities,omitempty"`
	// HubAddresses and HubHosts are the first addresses and certificate_hosts of its invitation. Release 0.7 sends none.
	HubAddresses []string `json:"hub_addresses,omitempty"`
	HubHosts     []string `json:"hub_hosts,omitempty"`

	AlarmCount     int  `json:"alarm_count,omitempty"`
	WarningCount   int  `json:"warning_count,omitempty"`
	FindingCount   int  `json:"finding_count,omitempty"`
	NoSpace        bool `json:"no_space,omitempty"`
	NoMemory       bool `json:"no_memory,omitempty"`
	StalledSources int  `json:"stalled_sources,omitempty"`
	AccountsDiffer bool `json:"accounts_differ,omitempty"`
	ReloadFailed   bool `json:"reload_failed,omitempty"`
	RestartNeeded  bool `json:"restart_needed,omitempty"`
	RecentRepair   bool `json:"recent_repair,omitempty"` // within health.RepairNotice
}

// Member is a member as the sender sees it.
type Member struct {
	Name        string `json:"name"`
	State       string `json:"state"` // as in the status
	Connected   bool   `json:"connected"`
	Version     string `json:"version,omitempty"`
	UplinksDown int    `json:"uplinks_down,omitempty"`
}

// CanReport reports whether the member runs and has its uplinks.
func (m Member) CanReport() bool { return m.Connected && m.UplinksDown == 0 }

// Facts returns what a report says about the member's health.
func (m Member) Facts() health.Member {
	return health.Member{Name: m.Name, State: m.State, Connected: m.Connected}
}

// Judged returns the sender's verdict, or else the verdict on the facts of the report.
func (r *Report) Judged() health.State {
	if r.Verdict != "" {
		return r.Verdict
	}
	facts := health.Facts{Serving: r.Serving, Waiting: r.Waiting != "", Alarms: r.AlarmCount, Findings: r.FindingCount, Warnings: r.WarningCount}
	if r.NoSpace || r.NoMemory {
		facts.Alarms++
	}
	for _, m := range r.Members {
		facts.Members = append(facts.Members, m.Facts())
	}
	return health.Judge(facts).State
}

// Encode returns the payload of a report. It shortens what exceeds the bounds.
func Encode(r Report) []byte {
	r.bound()
	var payload bytes.Buffer
	encoder := json.NewEncoder(&payload)
	encoder.SetEscapeHTML(false)                                                                                               // so that no character grows to more than two bytes
	_ = encoder.Encode(&r)                                                                                                     // strings and integers cannot fail
	if payload.Len() > MaxBytes && (r.Findings != nil || r.Authorities != nil || r.HubAddresses != nil || r.HubHosts != nil) { // the rest always fits, and earlier releases read no more
		r.Findings, r.Authorities, r.HubAddresses, r.HubHosts = nil, nil, nil, nil
		return Encode(r)
	}
	return payload.Bytes()
}

// Decode reads a payload. Its error quotes nothing of the payload.
func Decode(payload []byte) (*Report, error) {
	if len(payload) > MaxBytes {
		return nil, fmt.Errorf("it has %d bytes, and at most %d are allowed", len(payload), MaxBytes)
	}
	if string(payload) == SecondSiteNotice {
		return nil, ErrSecondSite
	}
	r := new(Report)
	if json.Unmarshal(payload, r) != nil || len(r.Members) == 0 {
		return nil, errors.New("it is not a report of Holdfast")
	}
	r.bound()
	return r, nil
}

// bound replaces the lists and pointers, so a copy of the report stays as it was.
func (r *Report) bound() {
	r.Store, r.Leader, r.Waiting = word(r.Store), word(r.Leader), printable.Line(r.Waiting, maxTextBytes)
	r.Deployment = word(r.Deployment)
	r.Authorities = slices.Clone(r.Authorities[:min(len(r.Authorities), maxAuthorities)])
	for i, id := range r.Authorities {
		r.Authorities[i] = word(id[:min(len(id), maxAuthorityBytes)])
	}
	r.HubAddresses, r.HubHosts = firstAddresses(r.HubAddresses), firstAddresses(r.HubHosts)
	r.Verdict = health.State(word(string(r.Verdict[:min(len(r.Verdict), maxKindBytes)])))
	r.Members = slices.Clone(r.Members[:min(len(r.Members), MaxMembers)])
	for i, m := range r.Members {
		r.Members[i] = Member{word(m.Name), word(m.State), m.Connected, word(m.Version), min(max(m.UplinksDown, 0), maxCount)}
	}
	r.Alarms, r.Warnings = firstTexts(r.Alarms, maxAlarms), firstTexts(r.Warnings, maxWarnings)
	r.AlarmCount, r.WarningCount = min(max(r.AlarmCount, len(r.Alarms)), maxCount), min(max(r.WarningCount, len(r.Warnings)), maxCount)
	r.WarningKinds = slices.Clone(r.WarningKinds[:min(len(r.WarningKinds), len(r.Warnings))])
	for i, kind := range r.WarningKinds {
		r.WarningKinds[i] = word(kind[:min(len(kind), maxKindBytes)])
	}
	r.StalledSources = min(max(r.StalledSources, 0), maxCount)
	r.Stalled = printable.Line(r.Stalled, maxTextBytes)
	r.Findings, r.FindingCount = boundFindings(r.Findings), min(max(r.FindingCount, 0), maxCount)
	for _, amount := range []*int64{&r.StoreBytes, &r.FreeBytes, &r.MemberLag, &r.SourceLag, &r.RepairedEntries, &r.Backlog.Messages, &r.Backlog.Bytes, &r.Backlog.Seconds} {
		*amount = min(max(*amount, 0), maxAmount)
	}
	r.SteadySeconds = min(max(r.SteadySeconds, 0), maxSeconds)
	r.IntervalSeconds = min(max(r.IntervalSeconds, 0), int64(RareInterval/time.Second))
	if r.BackupAgeSeconds != nil {
		r.BackupAgeSeconds = new(min(max(*r.BackupAgeSeconds, 0), maxSeconds))
	}
	if r.ArchiveLagSeconds != nil {
		r.ArchiveLagSeconds = new(min(max(*r.ArchiveLagSeconds, 0), maxSeconds))
	}
	if r.CertificateSeconds != nil {
		r.CertificateSeconds = new(min(max(*r.CertificateSeconds, -maxSeconds), maxSeconds))
	}
}

func firstTexts(texts []string, count int) (first []string) {
	for _, text := range texts[:min(len(texts), count)] {
		first = append(first, printable.Line(text, maxTextBytes))
	}
	return first
}

// word bounds a name, state, version or ID. These become label values and cells of a table.
func word(text string) string {
	var b []byte
	for _, c := range []byte(text[:min(len(text), maxWordBytes)]) {
		if c >= utf8.RuneSelf || !unicode.IsLetter(rune(c)) && !unicode.IsDigit(rune(c)) && !strings.ContainsRune("-_.+: ()", rune(c)) {
			c = '?'
		}
		b = append(b, c)
	}
	return string(b)
}

var (
	namePattern   = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_-]{0,63}$`)
	prefixPattern = regexp.MustCompile(`^[a-zA-Z0-9_-]{1,64}(\.[a-zA-Z0-9_-]{1,64}){0,7}$`)
)

// IsName reports whether a site or a member can have that name.
func IsName(name string) bool { return namePattern.MatchString(name) }

// CheckPrefix says why sites cannot report below a subject, or returns nil.
func CheckPrefix(prefix string) error {
	if !prefixPattern.MatchString(prefix) {
		return fmt.Errorf("must be a subject such as %s, with up to eight tokens of letters, digits, - and _", DefaultPrefix)
	}
	return nil
}

// A hub at which a second site uses a site's invitation sends SecondSiteNotice in each Interval, as if the site had
// a member SecondSiteMember. Release 0.5 raises an alarm for it too, because it cannot read the notice.
const (
	SecondSiteMember = "second-site"
	SecondSiteNotice = `{"second_site":true}`
)

// ErrSecondSite is the error of Decode for SecondSiteNotice.
var ErrSecondSite = errors.New("two sites use this invitation, and the hub ignores the second; stop one, or give it an invitation of its own")

func firstAddresses(all []string) (first []string) {
	for _, address := range all[:min(len(all), maxHubAddresses)] {
		first = append(first, printable.Line(address, maxAddressBytes))
	}
	return first
}
