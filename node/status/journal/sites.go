package journal

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/health"
	"holdfast/internal/sites/silentsite"
	"holdfast/node/status/nodestatus"
)

// Each silent site of a hub has a line. Many sites that fall silent together share one, which lasts until the last of them is
// back. The open lines are the only record of that, so a restart repeats no event.

const (
	// maxOwnSiteLines is the most sites that get a line each, if they fall silent within silentsite.Notice.
	maxOwnSiteLines = 5
	// sharedSubject begins the subject of a shared line. The newest ReportedAt of its sites follows. No site's name has a space.
	sharedSubject = "up to "
)

// siteLines are the open lines about silent sites.
type siteLines struct {
	texts  map[key]string
	shared []int64 // the times in the subjects of the shared lines, in ascending order
}

func (b *book) siteLines() siteLines {
	open := siteLines{texts: map[key]string{}}
	for _, l := range b.lines {
		if !l.IsOpen || l.Kind != health.SilentSite {
			continue
		}
		open.texts[l.key] = cmp.Or(l.present, l.Text)
		digits, isShared := strings.CutPrefix(l.Subject, sharedSubject)
		if upTo, err := strconv.ParseInt(digits, 10, 64); isShared && err == nil {
			open.shared = append(open.shared, upTo)
		}
	}
	slices.Sort(open.shared)
	return open
}

func ownKey(site *silentsite.Site) key {
	return keyOf(health.SilentSite, health.Warning, site.Account, site.Name)
}

func sharedKey(upTo int64) key {
	return keyOf(health.SilentSite, health.Warning, "", sharedSubject+strconv.FormatInt(upTo, 10))
}

// find returns the line of a site. A site that falls silent later has a newer report than all sites of a shared line.
func (open siteLines) find(site *silentsite.Site) (k key, exists bool) {
	if _, hasOwn := open.texts[ownKey(site)]; hasOwn {
		return ownKey(site), true
	}
	at, _ := slices.BinarySearch(open.shared, site.ReportedAt)
	if at == len(open.shared) {
		return key{}, false
	}
	return sharedKey(open.shared[at]), true
}

// RecallSilentSites sets IsSilent of the sites that have an open line, which may be from an earlier run.
func (j *Journal) RecallSilentSites(sites []silentsite.Site) {
	j.mu.Lock()
	open := j.book.siteLines()
	j.mu.Unlock()
	for i := range sites {
		_, sites[i].IsSilent = open.find(&sites[i])
	}
}

// siteWatcher gives the silent sites their lines.
type siteWatcher struct {
	isWaiting    bool // for further sites to fall silent
	waitingSince time.Duration
}

// problems returns one for each line that is due.
func (w *siteWatcher) problems(b *book, s *nodestatus.Status) (all []problem) {
	open := b.siteLines()
	texts := open.texts // they last until the member knows better
	if s.OverdueSites != nil {
		texts = map[key]string{}
		for k, sites := range w.assign(open, s.OverdueSites, b.now.Up) {
			texts[k] = silentsite.TextOf(sites)
		}
	}
	bySubject := func(a, b key) int {
		return cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Account, b.Account))
	}
	for _, k := range slices.SortedFunc(maps.Keys(texts), bySubject) {
		all = append(all, problem{key: k, text: texts[k]})
	}
	return all
}

// assign returns the sites of each line.
func (w *siteWatcher) assign(open siteLines, overdue []silentsite.Site, now time.Duration) map[key][]silentsite.Site {
	lines := map[key][]silentsite.Site{}
	var fresh []silentsite.Site
	coming := 0
	for _, site := range overdue {
		switch k, hasLine := open.find(&site); {
		case !site.IsSilent:
			coming++
		case hasLine:
			lines[k] = append(lines[k], site)
		default:
			fresh = append(fresh, site)
		}
	}
	// The reports are spread over a minute, so a single cause silences the sites one by one.
	if !w.isWaiting {
		w.waitingSince = now
	}
	mayBeMany := len(fresh) > 0 && coming > 0 && len(fresh)+coming > maxOwnSiteLines
	w.isWaiting = mayBeMany && now-w.waitingSince < silentsite.Notice
	switch {
	case w.isWaiting:
	case len(fresh) > maxOwnSiteLines:
		newest := slices.MaxFunc(fresh, func(a, b silentsite.Site) int { return cmp.Compare(a.ReportedAt, b.ReportedAt) })
		lines[sharedKey(newest.ReportedAt)] = fresh
	default:
		for _, site := range fresh {
			lines[ownKey(&site)] = []silentsite.Site{site}
		}
	}
	return lines
}
