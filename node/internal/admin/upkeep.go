package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/internal/sitereport"
	"holdfast/node/internal/frontend"
)

// UplinkStatus is the state of one account's leaf node remotes.
type UplinkStatus struct {
	Account    string   `json:"account"`
	Hubs       []string `json:"hubs"` // HOST:PORT of all these remotes
	Configured int      `json:"configured"`
	Connected  int      `json:"connected"`
}

// CertificateStatus is a certificate that a node presents.
type CertificateStatus struct {
	Use     string    `json:"use"`     // MeshCertificate, or the key of a block in nats.include
	Expires time.Time `json:"expires"` // the earliest time in its chain
}

// MeshCertificate is the use of the certificate with which members authenticate each other.
const MeshCertificate = "cluster.tls"

// SourceStatus is the state of a mirror, or of one source of a stream.
type SourceStatus = frontend.Source

// SourcesStatus sums up the sources and mirrors of a cluster.
type SourcesStatus struct {
	Count   int    `json:"count"`
	Stalled int    `json:"stalled"`
	MaxLag  uint64 `json:"max_lag"` // messages
	// Worst has up to five of them: first the stalled, then those with the largest lag.
	Worst []SourceStatus `json:"worst,omitempty"`
}

const (
	shownSources = 5
	// listedSources bounds the sources that have metrics of their own.
	listedSources = 1000
	// sourceTextBytes bounds each text of a source. Clients and other servers choose these texts, and the
	// summary travels in the reports between members.
	sourceTextBytes = 255
)

// SumUpSources returns the summary and the worst 1,000 sources. Sources of one stream with the same origin
// count as one. It changes the list: each text becomes at most 255 bytes of valid UTF-8.
func SumUpSources(list []SourceStatus) (sum SourcesStatus, listed []SourceStatus) {
	byName := func(a, b SourceStatus) int {
		return cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(a.Stream, b.Stream), cmp.Compare(a.Origin, b.Origin), cmp.Compare(a.API, b.API))
	}
	for i := range list {
		s := &list[i]
		for _, text := range []*string{&s.Account, &s.Stream, &s.Origin, &s.API, &s.Stalled} {
			*text = strings.ToValidUTF8((*text)[:min(len(*text), sourceTextBytes)], "?")
		}
	}
	slices.SortStableFunc(list, byName)
	listed = list[:0]
	for _, s := range list {
		if last := len(listed) - 1; last >= 0 && byName(listed[last], s) == 0 {
			listed[last].Lag += s.Lag
			listed[last].Stalled = cmp.Or(listed[last].Stalled, s.Stalled)
		} else {
			listed = append(listed, s)
		}
	}
	stalls := func(s SourceStatus) int { return min(len(s.Stalled), 1) }
	for _, s := range listed {
		sum.Count, sum.Stalled, sum.MaxLag = sum.Count+1, sum.Stalled+stalls(s), max(sum.MaxLag, s.Lag)
	}
	slices.SortStableFunc(listed, func(a, b SourceStatus) int { return cmp.Or(stalls(b)-stalls(a), cmp.Compare(b.Lag, a.Lag)) })
	sum.Worst = listed[:min(len(listed), shownSources)]
	return sum, listed[:min(len(listed), listedSources)]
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

// describeUpkeep writes the facts about backups, certificates, uplinks and sources.
func (s *Status) describeUpkeep(b *strings.Builder, now time.Time) {
	if s.Warnings == nil { // the node runs an earlier release, which does not say
		return
	}
	if s.LastBackup.IsZero() {
		b.WriteString("last backup: none known\n")
	} else {
		fmt.Fprintf(b, "last backup: %s ago\n", sitereport.FormatAge(now.Sub(s.LastBackup)))
	}
	for _, c := range s.Certificates {
		fmt.Fprintf(b, "certificate of %s: valid until %s UTC\n", c.Use, c.Expires.UTC().Format(time.DateTime))
	}
	for _, u := range s.Uplinks {
		fmt.Fprintf(b, "uplinks of account %s: %d of %d connected (%s)\n", u.Account, u.Connected, u.Configured, strings.Join(u.Hubs, ", "))
	}
	if s.Fleet != "" {
		fmt.Fprintf(b, "fleet: %s\n", s.Fleet)
	}
	s.KeyOrder.describe(b, now)
	s.Backlog.describe(b)
	if s.Sources.Count > 0 {
		fmt.Fprintf(b, "sources and mirrors: %d, the largest lag is %d messages\n", s.Sources.Count, s.Sources.MaxLag)
	}
	for _, source := range s.Sources.Worst {
		if source.Lag == 0 && source.Stalled == "" {
			continue
		}
		fmt.Fprintf(b, "  %q of account %s from %q", source.Stream, source.Account, source.Origin) // clients choose these names
		if source.API != "" {
			fmt.Fprintf(b, " at %q", source.API)
		}
		fmt.Fprintf(b, ": lag %d", source.Lag)
		if source.Stalled != "" {
			fmt.Fprintf(b, ", stalled: %q", source.Stalled)
		}
		b.WriteString("\n")
	}
}
