package journal

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/health"
	"holdfast/internal/sites/sitereport"
	"holdfast/node/status/events"
	"holdfast/node/status/nodestatus"
	"holdfast/wal"
)

// MaxSampleBytes bounds the data of a sample.
const MaxSampleBytes = 400

const (
	// watchInterval is the pause between two looks at the status, and between two writes.
	watchInterval = time.Second
	// longPause is the time without a look that counts as an outage. After that time, the status says so too.
	longPause = nodestatus.StallTimeout
	// retryPause follows a failed write.
	retryPause = time.Minute
	// closeTimeout is how long a stop waits for the file's disk.
	closeTimeout = 2 * time.Second
)

// Sample is a measurement, which the journal does not interpret.
type Sample struct {
	Time time.Time
	Data []byte
}

// Options are what a Journal needs.
type Options struct {
	Member string
	Clock  func() Reading
	Status func() *nodestatus.Status // nil while the node has none
	// FindingsAfter is how long a problem may take to show in the status.
	FindingsAfter time.Duration
	// WarningsAfter is how long a warning must last to be recorded as one. A deployment or a first start raises shorter ones.
	WarningsAfter time.Duration
	Logger        *slog.Logger
}

// Journal is safe for concurrent use. No lock is held while the disk works.
type Journal struct {
	options   Options
	mayStore  atomic.Bool
	writeSoon chan struct{}
	closing   chan struct{}
	closed    chan struct{} // nil before Open

	mu        sync.Mutex
	book      *book
	watcher   watcher
	isWatched bool
	start     *line
	stop      *line // nil before Close, and after a crash
	isClosing bool

	isLoaded bool
	place    Place  // zero: none
	unread   string // the path of another place that has events
	keys     wal.Keys
	ledger   ledger
	failure  error // why there is no place, or of the last write
	retryAt  time.Duration
}

// New returns a journal in RAM, whose first event is the start.
func New(options Options) *Journal {
	j := &Journal{options: options, book: newBook(), isWatched: true, writeSoon: make(chan struct{}, 1), closing: make(chan struct{}),
		watcher: watcher{settleTime: 2 * options.FindingsAfter, warningsAfter: options.WarningsAfter}}
	j.book.advance(options.Clock())
	j.start = j.book.add(j.book.occurrence(key{Kind: events.Start}, "started"))
	return j
}

// lock also reads the clock.
func (j *Journal) lock() {
	j.mu.Lock()
	if j.book.advance(j.options.Clock()) {
		j.start.isSaved = false // any record takes the new date to the file
	}
}

// Open begins to watch the status, and to keep the journal in the first place that can be written. It does not wait.
// The caller must hold the lock of the store's directory until Close returns.
func (j *Journal) Open(places func() []Place, keys wal.Keys) {
	j.closed = make(chan struct{})
	go func() {
		ticker := time.NewTicker(watchInterval)
		defer ticker.Stop()
		for last := j.options.Clock().Up; ; {
			select {
			case <-ticker.C:
				last = j.notePause(last)
				j.watch()
				j.wakeWriter()
			case <-j.closing:
				return
			}
		}
	}()
	go func() {
		defer close(j.closed)
		j.load(places(), keys)
		for {
			j.save()
			select {
			case <-j.writeSoon:
			case <-j.closing:
				j.save()
				return
			}
		}
	}()
}

// notePause takes the time of the last tick, and returns the present one.
func (j *Journal) notePause(last time.Duration) time.Duration {
	now := j.options.Clock().Up
	if now-last < longPause {
		return now
	}
	since := last + watchInterval // the node may have run until this tick was due
	j.Add(events.Paused, "runs again, after its process or its machine was paused for "+sitereport.FormatAge((now-since).Round(time.Second)))
	j.lock()
	defer j.mu.Unlock()
	if j.isWatched {
		j.watcher.observePause(j.book, since)
	}
	return now
}

func (j *Journal) wakeWriter() {
	select {
	case j.writeSoon <- struct{}{}:
	default:
	}
}

// AllowStore lets the journal write in the store's directory. Call it once no earlier release can open that directory.
func (j *Journal) AllowStore() {
	if !j.mayStore.Swap(true) {
		j.wakeWriter()
	}
}

func (j *Journal) watch() {
	status := j.options.Status()
	j.lock()
	defer j.mu.Unlock()
	if status != nil && j.isWatched {
		j.watcher.observe(j.book, status)
		if j.isLoaded {
			compareFacts(j.book, status)
		}
	}
}

// EndWatch looks at the status for the last time. The steps of a planned stop are no events.
func (j *Journal) EndWatch() {
	j.watch()
	j.mu.Lock()
	defer j.mu.Unlock()
	j.isWatched = false
}

// stopTexts quote no error, because an error may quote a password.
var stopTexts = map[string]string{
	events.Stop:           "stopped in an orderly way",
	events.StopAfterError: "stopped because of an error; its log has the cause",
}

// Close records a stop of that kind, and waits briefly for the file. After the kind "", the next start reports a crash.
// Only the first call counts.
func (j *Journal) Close(kind string) {
	j.lock()
	if !j.isClosing {
		j.isClosing, j.isWatched, j.retryAt = true, false, 0
		if kind != "" {
			j.stop = j.book.add(j.book.occurrence(key{Kind: kind}, stopTexts[kind]))
		}
		close(j.closing)
		defer j.awaitWriter()
	}
	j.mu.Unlock()
}

func (j *Journal) awaitWriter() {
	if j.closed != nil {
		select {
		case <-j.closed:
		case <-time.After(closeTimeout):
		}
	}
}

// load puts the content of the file before that of this run.
func (j *Journal) load(places []Place, keys wal.Keys) {
	var found content
	var place Place
	failure := errors.New("it has neither a record nor a store on a disk; set record_dir")
	for _, p := range places {
		if found, failure = p.read(keys); failure == nil {
			place = p
			break
		}
		j.options.Logger.Warn("cannot keep the events in a file", "file", p.Path, "error", failure)
	}
	b, ledger, last := load(found, j.options.Clock())
	unread := slices.IndexFunc(places, func(p Place) bool { return p != place && p.hasRecentEvents(j.options.Clock().Date) })

	j.lock()
	defer j.mu.Unlock()
	if unread >= 0 {
		j.unread = places[unread].Path
	}
	b.advance(j.options.Clock())
	start, stop := j.start, j.stop
	for _, l := range j.book.lines {
		l.First.Boot, l.Last.Boot, l.presentAt.Boot = b.now.Boot, b.now.Boot, b.now.Boot
		if l.End != nil {
			l.End.Boot = b.now.Boot
		}
		switch l {
		case start:
			describeStart(l, last, b.bootID)
			j.start = b.add(l)
		case stop:
			j.stop = b.add(l)
		default:
			b.add(l)
		}
	}
	for _, s := range j.book.samples {
		s.At.Boot = b.now.Boot
		b.addSample(s)
	}
	j.book, j.ledger, j.place, j.keys, j.failure, j.isLoaded = b, ledger, place, keys, failure, true
}

func (j *Journal) waitsForStore() bool { return j.place.IsInStore && !j.mayStore.Load() }

// save writes the records that have changed, as far as the credit allows.
func (j *Journal) save() {
	var slots map[int][]byte
	var states []*stored
	j.lock()
	before := j.ledger
	// A file that is in the store already does no further harm, and must not keep an old encryption.
	if j.place.Path != "" && (!j.waitsForStore() || j.ledger.slots > 0) && j.book.now.Up >= j.retryAt {
		slots, states = j.ledger.prepare(j.book, j.stop, j.keys.Current)
	}
	j.mu.Unlock()
	if len(slots) == 0 {
		return
	}
	had, hasWritten, err := j.place.write(slots)
	if err != nil && j.failure == nil { // only this goroutine changes it
		j.options.Logger.Warn("cannot keep the events in a file", "file", j.place.Path, "error", err)
	}

	j.lock()
	defer j.mu.Unlock()
	j.ledger.mustRewrite = false
	if !hasWritten {
		j.ledger = before // a full or read-only disk costs no credit
	}
	if j.failure = err; err != nil {
		for _, state := range states {
			state.isSaved = false
		}
		j.retryAt = j.book.now.Up + retryPause
		return
	}
	if had < j.ledger.slots { // somebody has removed or cut the file
		for r := range j.book.records {
			if state := r.state(); state.slot > had && slots[state.slot] == nil {
				state.isSaved = false
			}
		}
	}
	j.ledger.slots = min(had, maxSlots)
	for number := range slots {
		j.ledger.slots = max(j.ledger.slots, number)
	}
}

// Add records an event that the status does not show. The text follows the member's name.
func (j *Journal) Add(kind, text string) {
	j.lock()
	defer j.mu.Unlock()
	j.book.add(j.book.occurrence(key{Kind: kind}, text))
}

// AddAbout is Add for an event with a subject. Only events with the same subject count as repetitions. No event of
// another member stands for it. The account is "" unless the event is about that account alone.
func (j *Journal) AddAbout(kind, account, subject, text string) {
	j.lock()
	defer j.mu.Unlock()
	j.book.add(j.book.occurrence(keyOf(kind, "", account, j.options.Member+" "+subject), text))
}

// Warn is Add for a failure.
func (j *Journal) Warn(kind, text string) {
	j.lock()
	defer j.mu.Unlock()
	j.book.add(j.book.occurrence(key{Kind: kind, Severity: health.Warning}, text))
}

// Events returns the events of the last 30 days whose Time or Last is not before since, the oldest first.
func (j *Journal) Events(since time.Time) []events.Event {
	j.lock()
	defer j.mu.Unlock()
	return j.book.events(j.options.Member, since)
}

// Note returns "", or a sentence that says why the events may be incomplete.
func (j *Journal) Note() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	name := j.options.Member
	switch {
	case !j.isLoaded:
		return name + " has not read its earlier events yet"
	case j.failure != nil:
		return fmt.Sprintf("%s keeps its events only in RAM: %v", name, j.failure)
	case j.waitsForStore() && j.ledger.slots == 0:
		return name + " keeps its events only in RAM until it has joined a cluster whose upgrade is finalized"
	case j.unread != "":
		return fmt.Sprintf("the events that %s has kept in %s are not listed, because it now keeps them in %s", name, j.unread, j.place.Path)
	case j.place.IsVolatile:
		return fmt.Sprintf("a boot may erase the events of %s in %s; set record_dir to a directory on a disk", name, j.place.Path)
	}
	return ""
}

// AddSample keeps data of at most MaxSampleBytes. The journal has space for a sample in each quarter of an hour.
func (j *Journal) AddSample(data []byte) {
	j.lock()
	defer j.mu.Unlock()
	if len(data) <= MaxSampleBytes {
		j.book.addSample(&sample{At: j.book.now, Data: slices.Clone(data)})
	}
}

// Samples returns the samples of the last 30 days, the oldest first. The caller must not change their data.
func (j *Journal) Samples() (all []Sample) {
	j.lock()
	defer j.mu.Unlock()
	for _, s := range j.book.samples {
		if !j.book.hasExpired(s.At) {
			all = append(all, Sample{j.book.date(s.At), s.Data})
		}
	}
	slices.SortStableFunc(all, func(a, b Sample) int { return a.Time.Compare(b.Time) })
	return all
}
