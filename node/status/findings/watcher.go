package findings

import (
	"maps"
	"slices"
	"time"
)

const day = 24 * time.Hour

// Sample is what one member sees at one moment.
type Sample struct {
	Elapsed time.Duration // on a monotonic clock
	Date    time.Time     // of the log

	Consumers  []Consumer
	Ledgers    []ConsumerLosses // the losses that no present consumer has
	MQTT       []*MQTT
	Lowered    map[string]LoweredLimits // by account
	Sites      []SiteUse
	Space      Space
	Memory     Memory
	LastBackup time.Time // zero if none is known
	// BackupTimer is that of this member's machine.
	BackupTimer     BackupTimer
	Archives        []Archive
	MisspeltStreams []MisspeltStream
	// StoppedMirrors and Skips are empty unless this member leads.
	StoppedMirrors []Mirror
	Skips          []Skip
	// RefusedInboxes has the users whose clients were lately refused the default inbox prefix at this member.
	RefusedInboxes []string
	// LargeClients endanger the memory of this member.
	LargeClients []LargeClient
	Congestion   Congestion
	// HasOverflowed says that a link to the NATS server has dropped a message within OverflowPeriod.
	HasOverflowed bool
	// FailingDevices are those of this member, the oldest first.
	FailingDevices []FailingDevice
	// SlowSubscribers miss messages with QoS 0 at this member. A client may be listed twice.
	SlowSubscribers []MQTTClient
	// LimitedClients have lost messages at this member within DropPeriod, the earliest first.
	LimitedClients []LimitedClient
	Displacements  []Displacement // of all members
	// UserIDPorts has the ports of this member with use_username_as_clientid, by account.
	UserIDPorts map[string][]string
}

// Watcher follows the samples of one member. It keeps a few numbers for each consumer that has work or a loss.
type Watcher struct {
	member string
	after  time.Duration

	tracks   map[consumerKey]*track
	space    spaceHistory
	memory   condition
	backups  backups
	inboxes  condition
	clients  condition
	logins   condition
	shared   sharedIDs
	limited  limitedAccounts
	slow     slowSubscribers
	sites    siteLimits
	mirrors  stoppedMirrors
	skips    skippingStreams
	misspelt misspeltStreams
	origin   time.Time // the date at which Elapsed was 0
}

// NewWatcher returns the Watcher of a member. A consumer's problem becomes a finding once it has lasted for after.
func NewWatcher(member string, after time.Duration) *Watcher {
	return &Watcher{member: member, after: after, tracks: map[consumerKey]*track{}}
}

// dateSlack is how far the date may drift before the starts of findings follow it. Without it they would
// change with each sample.
const dateSlack = 5 * time.Second

// Observe takes the next sample, and returns the present findings. The member must serve, and its state must be current.
func (w *Watcher) Observe(s *Sample) List {
	if origin := s.Date.Add(-s.Elapsed); origin.Sub(w.origin).Abs() > dateSlack {
		w.origin = origin
	}
	all := newListing(listedOfKind)
	var losses ByConsumer
	add := func(f Finding, began time.Duration) *Finding {
		if f.Since.IsZero() {
			f.Since = w.origin.Add(began).Truncate(time.Second).UTC()
		}
		if f.Kind == LostMessages {
			losses = append(losses, f)
		}
		return all.add(f)
	}
	for i := range s.Consumers {
		c := &s.Consumers[i]
		t := w.tracks[c.key()]
		if t == nil && !c.idle() {
			t = &track{}
			w.tracks[c.key()] = t
		}
		if t != nil {
			t.observe(c, s.Elapsed, w.after, add)
		}
	}
	maps.DeleteFunc(w.tracks, func(_ consumerKey, t *track) bool { return t.seenAt != s.Elapsed || t.idle })
	for i := range s.Ledgers {
		s.Ledgers[i].observe(w.after, add)
	}
	for _, account := range s.MQTT {
		account.lowered = s.Lowered[account.Account]
		account.observe(add)
	}
	w.space.observe(s.Space, s.Elapsed, w.member, add)
	w.observeMemory(s, add)
	w.backups.observe(s, w.member, add)
	w.observeArchives(s, add)
	w.observeInboxes(s, add)
	w.observeClients(s, add)
	w.observeLogins(s, add)
	w.shared = w.shared.observe(s, add)
	w.limited = w.limited.observe(s, w.member, add)
	w.slow = w.slow.observe(s, w.member, add)
	w.sites.observe(s, add)
	w.mirrors.observe(s, add)
	w.skips.observe(s, add)
	w.misspelt.observe(s, w.after, add)
	list := all.list()
	slices.SortFunc(losses, compareConsumers)
	list.Losses = losses
	return list
}

// Interrupt takes the place of a sample while the member does not serve. No worker can do anything meanwhile,
// so the problems that are no findings yet must begin again.
func (w *Watcher) Interrupt() {
	for _, t := range w.tracks {
		t.interrupt()
	}
}

// report takes a finding and the Elapsed at which it began, unless it has its Since. It returns the result of
// listing.add.
type report func(f Finding, began time.Duration) *Finding

// condition measures for how long something has been true in every sample.
type condition struct {
	holds  bool
	raised bool // it has lasted long enough
	began  time.Duration
}

// lasts takes the next sample, and reports whether the condition has held for a length of time.
func (c *condition) lasts(holds bool, now, length time.Duration) bool {
	if !holds || !c.holds {
		*c = condition{holds: holds, began: now}
	}
	c.raised = holds && now-c.began >= length
	return c.raised
}

// interrupt makes the condition begin again, unless it is raised.
func (c *condition) interrupt() { c.holds = c.raised }
