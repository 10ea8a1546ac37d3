package journal

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"holdfast/internal/health"
	"holdfast/internal/sites/sitereport"
	"holdfast/node/status/events"
	"holdfast/node/status/findings"
	"holdfast/node/status/nodestatus"
)

// connectTime is how long after the first status a link may take to come up without an event.
const connectTime = 10 * time.Second

// watcher turns the changes of the status into lines.
type watcher struct {
	// settleTime is how long a member serves before it ends a line of which the status says nothing.
	settleTime    time.Duration
	warningsAfter time.Duration

	last       *nodestatus.Status
	firstAt    time.Duration // Up of the first status
	lastAt     time.Duration
	ledTerm    string
	problems   []problem             // of the last status
	isLinkDown map[key]bool          // has the links that this run has judged
	unseenFor  map[key]time.Duration // has the open lines of which the status says nothing

	causes         map[key]bool // the likely causes of the last status
	refusedEarlier uint64       // RefusedForSpace before the present refusals

	sites siteWatcher
}

// problem is a problem of the status.
type problem struct {
	key   // follows from the present text
	began *onset
	text  string
	since time.Time // of a finding
}

// onset is the beginning of a problem, which outlasts the changes of its text.
type onset struct {
	key                   // of its line
	up      time.Duration // the time since the boot
	hasLine bool
}

// link is something that is up or down.
type link struct {
	key
	isUp     bool
	down, up string // the texts of the events
}

func (w *watcher) observe(b *book, s *nodestatus.Status) {
	if w.last == nil {
		w.last, w.firstAt, w.lastAt, w.isLinkDown = &nodestatus.Status{}, b.now.Up, b.now.Up, map[key]bool{}
	}
	if term := fmt.Sprint(s.Lineage, " ", s.Term); s.Leader == s.Name && term != w.ledTerm {
		w.ledTerm = term
		b.add(b.occurrence(key{Kind: events.Leader}, "became the leader"))
	}
	lasts, endings := map[key]bool{}, map[key]ending{}
	w.observeLinks(b, s, lasts, endings)
	w.observeProblems(b, s, lasts, endings)
	w.observeCauses(b, s)

	texts, unseenFor := map[key]string{}, map[key]time.Duration{}
	for _, p := range w.problems {
		texts[p.began.key] = p.text
	}
	var losses []*line
	for _, l := range b.lines {
		l.isSeen = lasts[l.key]
		if l.IsOpen && texts[l.key] != "" {
			hasChanged := l.follow(texts[l.key], b.now)
			if hasChanged && l.isLoss() {
				losses = append(losses, l)
			}
		}
		if !l.IsOpen || lasts[l.key] || mayBeUnlisted(s, l.key) {
			continue
		}
		// A problem of an earlier run may not show yet, and a member without a leader knows nothing of the bridges.
		if unseenFor[l.key] = w.unseenFor[l.key]; s.Serving && w.last.Serving {
			unseenFor[l.key] += b.now.Up - w.lastAt
		}
		if text, hasEnded := endings[l.key]; hasEnded || unseenFor[l.key] > w.settleTimeOf(l) {
			b.end(l, text, !hasEnded)
			delete(unseenFor, l.key)
			if !hasEnded {
				delete(w.isLinkDown, l.key)
			}
		}
	}
	for _, l := range losses {
		b.addFurtherLoss(l)
	}
	w.last, w.lastAt, w.unseenFor = s, b.now.Up, unseenFor
}

// settleTimeOf is short for alarms and warnings, because most show at once. One that comes later is then news again.
func (w *watcher) settleTimeOf(l *line) time.Duration {
	if l.Severity == health.Alarm || l.Severity == health.Warning {
		return min(connectTime, w.settleTime)
	}
	return max(w.settleTime, 2*connectTime) // a link is judged only after connectTime
}

// opening returns an open line that begins at the time since the boot.
func opening(b *book, k key, text string, up time.Duration) *line {
	l := b.occurrence(k, text)
	l.IsOpen, l.First.Up, l.Last.Up = true, up, up
	return l
}

func (w *watcher) observeLinks(b *book, s *nodestatus.Status, lasts map[key]bool, endings map[key]ending) {
	for _, l := range linksOf(s) {
		wasDown, isJudged := w.isLinkDown[l.key]
		switch {
		case l.isUp:
			w.isLinkDown[l.key], endings[l.key] = false, ending{ofLink: l.up}
		case wasDown:
			lasts[l.key] = true
		case isJudged || b.now.Up-w.firstAt >= connectTime:
			w.isLinkDown[l.key], lasts[l.key] = true, true
			since := b.now.Up
			if !isJudged && w.lastAt-w.firstAt < connectTime { // it has been down since the start
				since = w.firstAt
			}
			b.add(opening(b, l.key, l.down, since))
		}
	}
}

var notServing = key{Kind: events.NotServing, Severity: health.Alarm}

// observePause begins an outage at the beginning of a pause. No status can tell that time, because nothing ran.
func (w *watcher) observePause(b *book, since time.Duration) {
	if w.last != nil && !w.isLinkDown[notServing] {
		w.isLinkDown[notServing] = true
		b.add(opening(b, notServing, "does not serve: its process or its machine is paused", since))
	}
}

func linksOf(s *nodestatus.Status) []link {
	all := []link{{notServing, s.Serving, strings.TrimSuffix("does not serve: "+s.Waiting, ": "), "serves again"}}
	for i := range s.Members {
		m := &s.Members[i]
		if m.Name != s.Name {
			all = append(all, link{keyOf(events.MemberDown, "", "", m.Name), m.Connected, "has no connection to " + m.Name, "is connected to " + m.Name + " again"})
		}
		if m.Name != s.Leader || m.Role != "leader" { // the status has the leader's view of the bridges only with its report
			continue
		}
		for _, b := range s.Bridges {
			name := fmt.Sprintf("bridge %q", b.Name)
			all = append(all, link{keyOf(events.BridgeDown, "", b.Account, b.Name), b.Connected, strings.TrimSuffix(name+" is down: "+b.Reason, ": "), name + " is up again"})
		}
	}
	return all
}

func (w *watcher) observeProblems(b *book, s *nodestatus.Status, lasts map[key]bool, endings map[key]ending) {
	present := slices.Concat(problemsOf(s), w.refusals(s), w.sites.problems(b, s))
	isPresent, began := map[key]bool{}, map[key]*onset{}
	for _, p := range present {
		isPresent[p.key] = true
	}
	var gone []problem
	for _, p := range w.problems {
		if began[p.key] = p.began; !isPresent[p.key] {
			gone = append(gone, p)
		}
	}
	for i := range present {
		p := &present[i]
		if _, isKnown := began[p.key]; !isKnown {
			if at := formerText(gone, p); at >= 0 {
				began[p.key] = gone[at].began
				gone = slices.Delete(gone, at, at+1)
			} else {
				began[p.key] = &onset{key: p.key, up: b.now.Up}
			}
		}
		p.began = began[p.key]
		lasts[p.began.key] = true
		if !p.began.hasLine && w.deservesLine(b, p.began) {
			p.began.hasLine = true
			l := opening(b, p.began.key, p.text, p.began.up)
			l.Since, l.IsFirstLate = p.since, mayBeUnlisted(w.last, p.key)
			b.add(l)
		}
	}
	for _, p := range gone {
		endings[p.began.key] = ending{ofProblem: p.text}
		if o := p.began; !o.hasLine && !lasts[o.key] {
			o.hasLine = true
			text := fmt.Sprintf("passed within %s: %s", sitereport.FormatAge(b.now.Up-o.up), p.text)
			b.add(b.occurrence(keyOf(events.Passed, "", o.Account, o.Kind+" "+o.Subject), text))
		}
	}
	w.problems = present
}

// deservesLine holds a warning back until it has lasted, unless it continues a line of an earlier run. A loss is final at
// once, and the silence of a site has lasted before it becomes a warning.
func (w *watcher) deservesLine(b *book, o *onset) bool {
	mayPass := o.Severity == health.Warning && o.Kind != health.SilentSite && !slices.Contains(health.LossKinds, o.Kind)
	return !mayPass || b.now.Up-o.up >= w.warningsAfter || slices.ContainsFunc(b.lines, func(l *line) bool { return l.IsOpen && l.key == o.key })
}

// formerText returns the index of the problem whose words have changed into those of p, or -1. Alarms and warnings have no
// identity. So one that goes while another of its kind comes is the same, if they share at least half of their words.
func formerText(gone []problem, p *problem) int {
	if p.Kind == health.SilentSite { // it has an identity
		return -1
	}
	found, most := -1, 0
	for i, old := range gone {
		if old.Kind != p.Kind || old.Severity != p.Severity || p.Severity == health.Finding {
			continue
		}
		words, oldWords := strings.Fields(p.text), strings.Fields(old.text)
		fewer := min(len(words), len(oldWords))
		shared := len(slices.DeleteFunc(words, func(word string) bool { return !slices.Contains(oldWords, word) }))
		if shared > most && 2*shared >= fewer {
			found, most = i, shared
		}
	}
	return found
}

// figure matches a number with the word after it, which is its unit. It also matches quoted names, to skip their digits.
var figure = regexp.MustCompile(`"[^"]*"|(^|[ (])\d[\d.,:%-]*( \pL+)?`)

func withoutFigures(text string) string {
	return figure.ReplaceAllStringFunc(text, func(match string) string {
		if match[0] == '"' {
			return match
		}
		return " #"
	})
}

func problemsOf(s *nodestatus.Status) (all []problem) {
	for _, p := range s.Problems {
		if p.Severity == health.Finding || p.Kind == health.SilentSite {
			continue
		}
		all = append(all, problem{key: keyOf(p.Kind, p.Severity, "", withoutFigures(p.Text)), text: p.Text})
	}
	for _, f := range s.Findings {
		if f.Kind == findings.SilentSubjects { // its subjects have events of their own
			continue
		}
		subject := fmt.Sprintf("%q", []string{f.Stream, f.Consumer, f.Member, f.Site, f.Reason, f.Client})
		all = append(all, problem{key: keyOf(f.Kind, health.Finding, f.Account, subject), text: f.Cause, since: f.Since})
	}
	for _, kind := range health.FindingKinds {
		if more := unlisted(s, kind.Name); more > 0 && kind.Name != findings.SilentSubjects {
			text := fmt.Sprintf("%s; %d more findings of this kind are not listed", kind.Title, more)
			all = append(all, problem{key: keyOf(kind.Name, health.Finding, "", "more"), text: text})
		}
	}
	return all
}

// unlisted counts the findings of a kind that the status does not list.
func unlisted(s *nodestatus.Status, kind string) int {
	count := s.FindingCounts[kind]
	for i := range s.Findings {
		if s.Findings[i].Kind == kind {
			count--
		}
	}
	return count
}

// mayBeUnlisted reports whether a problem can last although the status does not have it.
func mayBeUnlisted(s *nodestatus.Status, k key) bool {
	return k.Severity == health.Finding && unlisted(s, k.Kind) > 0
}

// compareFacts records the changes that may also happen while the node is stopped.
func compareFacts(b *book, s *nodestatus.Status) {
	changed := func(name, value string) (former string) {
		value = keyOf("", "", "", value).Subject
		if former = b.facts.Values[name]; former == value {
			return ""
		}
		b.facts.Values[name], b.facts.isSaved = value, false
		return former
	}
	add := func(kind, subject, text string) { b.add(b.occurrence(keyOf(kind, "", "", subject), text)) }
	if changed("release", s.Version) != "" {
		add(events.Upgrade, s.Version, "runs another release: "+s.Version)
	}
	for _, text := range newFoundings(b, s.NotableFoundings) {
		add(events.Founding, text, "the cluster has a new lineage: "+text)
		changed("store", s.Store) // a founding gives a new store, which is no healing
	}
	if !s.Serving {
		return
	}
	// Each release has its own fact. Otherwise the previous one would take the way back for a finalization.
	if changed(fmt.Sprint("finalized ", s.MaxLevel), fmt.Sprint(s.Upgrade == nil)) != "" && s.Upgrade == nil {
		add(events.Upgrade, "finalized", "the upgrade is finalized")
	}
	var names []string
	for i := range s.Members {
		names = append(names, s.Members[i].Name)
	}
	slices.Sort(names)
	if list := strings.Join(names, ", "); changed("members", list) != "" {
		add(events.Members, list, "the members are now "+list)
	}
	switch {
	case changed("store", s.Store) == "":
	case len(s.Members) > 1:
		add(events.Healed, "", "has healed: it serves from a new store, with the data of the other members")
	default:
		add(events.OtherStore, "", "serves from another store than before")
	}
}

// newFoundings returns those that the member has never had. It returns none for the first that it sees.
func newFoundings(b *book, all []string) (added []string) {
	const name, remembered = "foundings", 24 // a restore brings earlier ones back
	known := strings.Fields(b.facts.Values[name])
	isFirst := len(known) == 0
	for _, text := range all {
		if slices.Contains(known, hashOf(text)) {
			continue
		}
		known = append(known[max(len(known)+1-remembered, 0):], hashOf(text))
		b.facts.Values[name], b.facts.isSaved = strings.Join(known, " "), false
		if !isFirst {
			added = append(added, text)
		}
	}
	return added
}
