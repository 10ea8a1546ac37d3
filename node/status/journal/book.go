package journal

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"time"

	"holdfast/internal/health"
	"holdfast/internal/sites/sitereport"
	"holdfast/node/status/events"
)

const (
	retention = 30 * 24 * time.Hour
	// All lines, samples and marks, and the facts, fit into the file's slots.
	maxLines   = 1000
	maxSamples = 3000
	// An occurrence repeats the one before it if it begins within repeatWindow of that one's beginning. A series gets one
	// line once it has more than separateLines.
	repeatWindow  = time.Hour
	separateLines = 4

	maxTextBytes    = 500
	maxSubjectBytes = 32
)

// key is the same for all occurrences of one thing.
type key struct {
	Kind     string          `json:"kind"`
	Severity health.Severity `json:"severity,omitempty"`
	Account  string          `json:"account,omitempty"`
	Subject  string          `json:"subject,omitempty"`
}

// keyOf replaces a subject by its hash if it is long, or if JSON would change it.
func keyOf(kind string, severity health.Severity, account, subject string) key {
	if len(subject) > maxSubjectBytes || strings.ToValidUTF8(subject, "") != subject {
		subject = hashOf(subject)
	}
	return key{kind, severity, account, subject}
}

func hashOf(text string) string {
	hash := fnv.New64a()
	hash.Write([]byte(text))
	return fmt.Sprintf("%016x", hash.Sum64())
}

// line is an occurrence, or a series of them. Its text and its end, if it has one, are those of the last occurrence.
type line struct {
	key
	ID    string `json:"id"`
	Text  string `json:"text"`
	First moment `json:"first"`
	Last  moment `json:"last"`
	Count int    `json:"count"`
	// Replaces has the IDs of the lines that Count includes. The file may still have them.
	Replaces []string `json:"replaces,omitempty"`
	// After is the last sign of life before a start that follows no orderly stop.
	After *moment `json:"after,omitempty"`

	// Since is the beginning that the status gave a finding when it listed the last occurrence. It is by the cluster's clock.
	Since time.Time `json:"since,omitzero"`

	IsOpen bool    `json:"open,omitempty"`
	End    *moment `json:"end,omitempty"`
	Ending string  `json:"ending,omitempty"` // the text of the end; "" for that of a problem
	// LastText is the text of a problem at its end, if that has changed.
	LastText string `json:"last_text,omitempty"`
	// Earlier is how long the occurrences before the last one have lasted together.
	Earlier time.Duration `json:"earlier,omitempty"`
	// IsFirstLate says that the line may have begun before First, as a finding that the status did not list.
	IsFirstLate bool `json:"first_late,omitempty"`
	// IsEndLate says that the line has ended at some time before End.
	IsEndLate bool `json:"late,omitempty"`
	// Continues marks a change of a loss that has an open line already.
	Continues bool `json:"continues,omitempty"`

	// present is the text of an open problem, and presentAt the moment at which it has got that. They are not
	// written, because an idle node writes nothing, although the age in a text grows.
	present   string
	presentAt moment
	isSeen    bool // the last status has confirmed this open line
	// ofKind and ofKey count the book's lines with this line's kind and key.
	ofKind, ofKey *int

	stored
}

func (l *line) follow(text string, now moment) (hasChanged bool) {
	text = shortened(text, maxTextBytes)
	if text == cmp.Or(l.present, l.Text) {
		return false
	}
	l.present, l.presentAt = text, now
	return true
}

func (l *line) isLoss() bool { return slices.Contains(health.LossKinds, l.Kind) }

// addFurtherLoss gives the present text of an open loss a line of its own, so that its time is written too.
func (b *book) addFurtherLoss(open *line) {
	k := open.key
	k.Subject = hashOf("further " + k.Subject)
	further := b.occurrence(k, "now: "+open.present)
	further.Continues = true
	for _, l := range b.lines { // a new run finds the text that the last run has recorded
		if l.key == k && l.Text == further.Text && compareMoments(l.Last, open.Last) >= 0 {
			return
		}
	}
	b.add(further)
}

type sample struct {
	At   moment `json:"at"`
	Data []byte `json:"data"`
	stored
}

// facts are values of the status whose change is an event, also if it happens between two runs.
type facts struct {
	Values map[string]string `json:"values"`
	stored
}

// stored is the state of a record in the file.
type stored struct {
	slot    int // from 1; 0: none yet
	isSaved bool
}

// book is the journal's content. It has no clock and no lock.
type book struct {
	calendar
	lines   []*line // in the order of First
	kinds   tally[string]
	keys    tally[key]
	samples []*sample
	facts   facts
	marks   marks
	floods  floods
}

func newBook() *book {
	return &book{
		kinds: tally[string]{}, keys: tally[key]{}, floods: floods{},
		calendar: calendar{boots: map[int]*boot{}}, facts: facts{Values: map[string]string{}, stored: stored{isSaved: true}},
	}
}

// occurrence returns a line that begins now.
func (b *book) occurrence(k key, text string) *line {
	hash := fnv.New64a()
	fmt.Fprint(hash, b.bootID, int64(b.now.Up), k)
	return &line{key: k, ID: fmt.Sprintf("%012x", hash.Sum64()>>16), Text: shortened(text, maxTextBytes), First: b.now, Last: b.now, Count: 1}
}

// shortened drops all commands of a text that it cuts, because half a remedy can do harm.
func shortened(text string, bytes int) string {
	const mark = "…"
	if len(text) <= bytes {
		return text
	}
	text, _, hasCommand := strings.Cut(text[:max(bytes-len(mark), 0)], "`")
	if clause := max(strings.LastIndex(text, "; "), strings.LastIndex(text, ": ")); hasCommand && clause > 0 {
		text = text[:clause]
	}
	return strings.ToValidUTF8(text, "") + mark
}

// add takes a new line, and returns the line that holds it from now on.
func (b *book) add(l *line) *line {
	series := b.seriesBefore(l)
	switch {
	case len(series) > 0 && series[0].IsOpen: // it has lasted over a restart
		if !l.IsOpen {
			series[0].takeEnd(l)
		}
		return series[0]
	case len(series) == 0 || (len(series) < separateLines && series[0].Count == 1):
		b.insert(l)
		b.trim()
		return l
	}
	first := series[len(series)-1]
	for _, ended := range series {
		first.Earlier += b.lengthOf(ended)
	}
	for _, later := range series[:len(series)-1] {
		first.Count, first.Replaces = first.Count+later.Count, append(first.Replaces, later.ID)
		b.remove(later)
	}
	first.Count, first.Last, first.Text, first.Since = first.Count+l.Count, l.Last, l.Text, l.Since
	first.takeEnd(l)
	return first
}

func (l *line) takeEnd(from *line) {
	l.IsOpen, l.End, l.IsEndLate, l.isSaved = from.IsOpen, from.End, from.IsEndLate, false
	l.Ending, l.LastText, l.present, l.presentAt = from.Ending, from.LastText, from.present, from.presentAt
}

// lengthOf returns how long the last occurrence has lasted, or 0 if that is unknown.
func (b *book) lengthOf(l *line) time.Duration {
	if l.End == nil || l.IsEndLate {
		return 0
	}
	if length, isKnown := b.between(l.Last, *l.End); isKnown {
		return length
	}
	return 0
}

// seriesBefore returns the lines that a new line repeats or continues, the newest first.
func (b *book) seriesBefore(l *line) (series []*line) {
	if b.keys[l.key] == nil || l.isAboutSilence() {
		return nil
	}
	next := l
	for _, earlier := range slices.Backward(b.lines) {
		if earlier.key != l.key {
			continue
		}
		pause, isKnown := b.between(earlier.Last, next.First)
		if !earlier.IsOpen && (!isKnown || pause > repeatWindow) {
			break
		}
		if series, next = append(series, earlier), earlier; earlier.Count > 1 {
			break
		}
	}
	return series
}

// ending has the text of the end of a link, or the last text of a problem.
type ending struct{ ofLink, ofProblem string }

func (b *book) end(l *line, text ending, isLate bool) {
	l.takeEnd(&line{End: new(b.now), Ending: shortened(text.ofLink, maxTextBytes/4), IsEndLate: isLate})
	if last := shortened(text.ofProblem, maxTextBytes); last != l.Text {
		l.LastText = last
	}
}

func (b *book) insert(l *line) {
	b.lines = append(b.lines, l)
	l.ofKind, l.ofKey = b.kinds.add(l.Kind), b.keys.add(l.key)
}

func (b *book) remove(l *line) {
	b.kinds.remove(l.Kind)
	b.keys.remove(l.key)
	b.lines = slices.DeleteFunc(b.lines, func(other *line) bool { return other == l })
}

func (b *book) addSample(s *sample) {
	b.samples = append(b.samples, s)
	b.trim()
}

// trim keeps the limits. Nothing is removed for its age alone, so a clock that is wrong for a while destroys nothing.
func (b *book) trim() {
	b.samples = slices.Delete(b.samples, 0, max(len(b.samples)-maxSamples, 0))
	for len(b.lines) > maxLines {
		b.remove(b.mostDispensable())
	}
}

// mostDispensable returns an expired line, or else the oldest line of the most frequent subject of the most frequent kind.
func (b *book) mostDispensable() (found *line) {
	most := 0
	var fresh *moment // the last one that was found not to have expired; later ones of its boot need no date
	for _, l := range b.lines {
		if fresh == nil || l.Last.Boot != fresh.Boot || l.Last.Up < fresh.Up {
			if !b.hasExpired(l.Last) {
				fresh = &l.Last
			} else if !l.IsOpen && (l.End == nil || b.hasExpired(*l.End)) {
				return l
			}
		}
		if rank := *l.ofKind*len(b.lines) + *l.ofKey; rank > most {
			found, most = l, rank
		}
	}
	return found
}

func (b *book) hasExpired(m moment) bool { return b.date(m).Before(b.date(b.now).Add(-retention)) }

// events returns the beginnings and ends that have not expired, and are not before since.
func (b *book) events(member string, since time.Time) (all []events.Event) {
	isWanted := func(m moment) bool { return !b.hasExpired(m) && !b.date(m).Before(since) }
	for _, l := range b.lines {
		e := events.Event{Member: member, Kind: l.Kind, Severity: l.Severity, Subject: l.Subject, Account: l.Account, Period: b.periodOf(l)}
		if isWanted(l.Last) || l.IsOpen && l.isSeen {
			all = append(all, b.beginningOf(l, e))
		}
		if l.IsOpen && l.present != "" && !l.isLoss() && isWanted(l.presentAt) {
			still := e
			still.ID, still.Time, still.Continues, still.Text = l.ID+"-still", b.date(l.presentAt), true, "still: "+l.present
			all = append(all, still)
		}
		if l.End != nil && isWanted(*l.End) {
			all = append(all, b.endOf(l, e))
		}
	}
	slices.SortStableFunc(all, func(a, b events.Event) int { return a.Time.Compare(b.Time) })
	return all
}

// periodOf leaves out the time of which the member is not sure.
func (b *book) periodOf(l *line) events.Period {
	until := l.Last
	switch {
	case !l.IsOpen && l.End == nil:
		return events.Period{}
	case l.IsOpen && l.isSeen:
		until = b.now
	case !l.IsOpen && !l.IsEndLate:
		until = *l.End
	}
	return events.Period{From: b.date(l.Last), Until: b.date(until)}
}

func (b *book) beginningOf(l *line, e events.Event) events.Event {
	e.ID, e.Time, e.Text, e.IsOpen = l.ID, b.date(l.First), l.Text+l.sinceSuffix(), l.IsOpen && l.isSeen
	e.Continues = l.Continues
	if l.IsFirstLate {
		e.Text = "now listed: " + e.Text
	}
	if l.Count > 1 {
		e.Count, e.Last = l.Count, b.date(l.Last)
	}
	if l.After != nil {
		e.StoppedAfter = b.date(*l.After)
	}
	return e
}

func (b *book) endOf(l *line, e events.Event) events.Event {
	e.ID, e.Time, e.Ends = fmt.Sprintf("%s-%d", l.ID, l.Count), b.date(*l.End), true
	after := ""
	if d, isKnown := b.between(l.Last, *l.End); isKnown {
		after = ", after "
		if l.IsFirstLate {
			after += "at least "
		}
		after += sitereport.FormatAge(d)
		if l.Severity == health.Finding {
			after += " in the status"
		}
		if l.Count > 1 {
			after += fmt.Sprintf(" (%s in all %d times)", sitereport.FormatAge(l.Earlier+d), l.Count)
		}
	}
	switch {
	case l.IsEndLate:
		e.Text = "no longer reports: " + l.Text
	case l.Severity == health.Finding: // the status may list it late, and for a while after its cause has gone
		e.Text = "no longer listed" + after + ": " + cmp.Or(l.LastText, l.Text) + l.sinceSuffix()
	case l.Ending == "":
		e.Text = "ended" + after + ": " + cmp.Or(l.LastText, l.Text)
	default:
		e.Text = l.Ending + after
	}
	return e
}

// sinceSuffix returns "" unless the line has the beginning of a finding.
func (l *line) sinceSuffix() string {
	if !isSet(l.Since) {
		return ""
	}
	since := l.Since.UTC().Format(time.DateTime)
	if l.Count > 1 {
		return " (the last time since " + since + " UTC)"
	}
	return " (since " + since + " UTC)"
}
