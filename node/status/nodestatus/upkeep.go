package nodestatus

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"holdfast/node/serving/frontend"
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
	// Incomplete is the part of Stalled that does copy, but cannot keep all messages.
	Incomplete int `json:"incomplete,omitempty"`
	// OfSilentSites is the part of Stalled whose origins are at silent sites.
	OfSilentSites int `json:"of_silent_sites,omitempty"`
	// Worst has up to five of them: first the stalled, then the incomplete, then those of silent sites, then those with the largest lag.
	Worst []SourceStatus `json:"worst,omitempty"`
}

// Unexplained counts the stalled sources that have no warning of their own.
func (s *SourcesStatus) Unexplained() int { return s.Stalled - s.Incomplete - s.OfSilentSites }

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
			listed[last].Stalled = cmp.Or(listed[last].Stalled, s.Stalled) // a mirror, which may be incomplete, has one origin
		} else {
			listed = append(listed, s)
		}
	}
	stalls := func(s SourceStatus) int { return min(len(s.Stalled), 1) }
	for _, s := range listed {
		sum.Count, sum.Stalled, sum.MaxLag = sum.Count+1, sum.Stalled+stalls(s), max(sum.MaxLag, s.Lag)
		if s.Incomplete {
			sum.Incomplete++
		}
		if s.OfSilentSite {
			sum.OfSilentSites++
		}
	}
	urgency := func(s SourceStatus) int {
		switch {
		case s.OfSilentSite:
			return 1
		case s.Incomplete:
			return 2
		}
		return 3 * stalls(s)
	}
	slices.SortStableFunc(listed, func(a, b SourceStatus) int { return cmp.Or(urgency(b)-urgency(a), cmp.Compare(b.Lag, a.Lag)) })
	sum.Worst = listed[:min(len(listed), shownSources)]
	return sum, listed[:min(len(listed), listedSources)]
}
