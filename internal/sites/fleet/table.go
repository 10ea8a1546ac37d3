package fleet

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/internal/health"
	"holdfast/internal/sites/sitelink"
	"holdfast/internal/sites/sitereport"
)

const (
	// MaxSites bounds a table. It ignores the reports of further sites.
	MaxSites = sitelink.MaxSites
	// silentIntervals without a report make a site silent: the next two are missing as well.
	silentIntervals = 3
	// DefaultMaxBackupAge is the age from which a backup is a problem, unless the operator names another.
	DefaultMaxBackupAge = health.MaxBackupAge
	// SilentAfter is that time for a site whose reports name no interval.
	SilentAfter = silentIntervals * sitereport.Interval
)

// entry is the last report of a member. It is not changed once it is in a table.
type entry struct {
	member     string
	received   time.Time
	report     *sitereport.Report // nil if it is unreadable
	unreadable error

	// A store ID never returns. If one does, two nodes send under this name.
	store, formerStore string
	sharedUntil        time.Time
}

// silentAfter is the age at which the report no longer shows that its site runs.
func (e *entry) silentAfter() time.Duration {
	if e.report == nil {
		return SilentAfter
	}
	return silentIntervals * e.report.Interval()
}

// lifetime is the age at which the report no longer counts, because the next one is overdue.
func (e *entry) lifetime() time.Duration {
	if e.report != nil && e.report.Rare {
		return sitereport.RareInterval + e.silentAfter()
	}
	return e.silentAfter()
}

// Table has the last report of each member. It is safe for concurrent use.
type Table struct {
	maxBackupAge time.Duration

	mu          sync.Mutex
	sites       map[string]map[string]*entry
	invited     []string
	atLimit     map[string]int64 // never changed
	authorities sitelink.Authorities
	ignored     uint64
}

// NewTable returns an empty table. A backup that is older than maxBackupAge is a problem, unless that is 0.
func NewTable(maxBackupAge time.Duration) *Table {
	return &Table{maxBackupAge: maxBackupAge, sites: map[string]map[string]*entry{}}
}

// Take handles a message. name is its subject without the prefix: SITE.MEMBER for a report, or SITE with no
// payload to forget the site.
func (t *Table) Take(name string, payload []byte, received time.Time) {
	site, member, isReport := strings.Cut(name, ".")
	e := &entry{member: member, received: received}
	e.report, e.unreadable = sitereport.Decode(payload)
	t.mu.Lock()
	defer t.mu.Unlock()
	members := t.sites[site]
	switch {
	case !isReport && len(payload) == 0:
		delete(t.sites, site)
		return
	case !sitereport.IsName(site) || !sitereport.IsName(member) || members == nil && len(t.sites) >= MaxSites:
		t.ignored++
		return
	case members == nil:
		members = map[string]*entry{}
		t.sites[site] = members
	}
	last := members[member]
	if last != nil {
		if last.received.After(received) { // the stream's copy has come after a newer report
			return
		}
		e.store, e.formerStore, e.sharedUntil = last.store, last.formerStore, last.sharedUntil
	} else if len(members) >= sitereport.MaxMembers {
		delete(members, slices.MinFunc(slices.Collect(maps.Values(members)), byArrival).member)
	}
	if e.report != nil && e.report.Store != e.store {
		if last != nil && e.report.Store == e.formerStore {
			e.sharedUntil = received.Add(max(e.lifetime(), last.lifetime()))
		}
		e.store, e.formerStore = e.report.Store, e.store
	}
	members[member] = e
}

// SetInvited names the sites that a view lists even without a report.
func (t *Table) SetInvited(names []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.invited = slices.DeleteFunc(names[:min(len(names), MaxSites)], func(name string) bool { return !sitereport.IsName(name) })
}

// SetAtLimit takes the daily limits in bytes of the sites that have reached them. It keeps the map.
func (t *Table) SetAtLimit(limits map[string]int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.atLimit = limits
}

func byArrival(a, b *entry) int { return a.received.Compare(b.received) }

// View is the fleet at one moment.
type View struct {
	// Connected is false while the connection to the hub is lost. All sites then fall silent.
	Connected bool `json:"connected"`
	// Stream keeps the last reports at the hub. Without one, sites that were silent from the start are missing.
	Stream string `json:"stream,omitempty"`
	// Ignored counts the messages with an invalid subject, and those of sites beyond MaxSites.
	Ignored uint64 `json:"ignored"`
	// Counts has the number of sites of each health.
	Counts map[Health]int `json:"counts"`
	// Sites are sorted with the worst first.
	Sites []Site `json:"sites"`
	// UnlistedDirectories are the compared directories whose sites are not among Sites.
	UnlistedDirectories []string `json:"unlisted_directories,omitempty"`
	// UnreadableDirectories has an error for each directory that could not be compared with any site.
	UnreadableDirectories []string `json:"unreadable_directories,omitempty"`
}

// View judges every site. It leaves Connected and Stream to the caller.
func (t *Table) View(now time.Time) *View {
	t.mu.Lock()
	v, entries := &View{Ignored: t.ignored, Counts: map[Health]int{}, Sites: []Site{}}, map[string][]*entry{}
	wanted := map[string]sitelink.Authorities{} // of the invited sites
	for _, name := range t.invited {
		entries[name], wanted[name] = nil, t.authorities
	}
	for name, members := range t.sites {
		entries[name] = slices.Collect(maps.Values(members))
	}
	atLimit := t.atLimit
	t.mu.Unlock()
	for _, health := range healths {
		v.Counts[health] = 0
	}
	for name, members := range entries {
		site := judge(name, members, now, t.maxBackupAge, wanted[name])
		if limit := atLimit[name]; limit > 0 {
			site.add(Warning, "site_limit", "%s", sitelink.DescribeLimit(name, limit))
			site.Health = site.Problems[0].Severity // no problem is milder than a warning
		}
		v.Sites = append(v.Sites, site)
		v.Counts[site.Health]++
	}
	slices.SortFunc(v.Sites, func(a, b Site) int {
		return cmp.Or(slices.Index(healths, a.Health)-slices.Index(healths, b.Health), len(b.Problems)-len(a.Problems), cmp.Compare(a.Name, b.Name))
	})
	return v
}
