package findings

import (
	"cmp"
	"slices"
	"time"

	"holdfast/internal/health"
)

// The kinds of findings.
const (
	LostMessages    = "lost_messages"
	SkippedMessages = "skipped_messages"
	RefusedMessages = "refused_messages"
	WillLose        = "will_lose_messages"
	DiskFilling     = "disk_filling"
	MemoryFilling   = "memory_filling"
	LowMemory       = "low_memory"
	ClientMemory    = "client_memory"
	MaxAckPending   = "max_ack_pending"
	SmallPulls      = "small_pulls"
	NoWorker        = "no_worker"
	Redelivering    = "redelivering"
	DeadLetters     = "dead_letters"
	RefusedInbox    = "refused_inbox"
	SiteLimit       = "site_limit"
	StoppedMirror   = "stopped_mirror"
	ArchiveBehind   = "archive_behind"
	FailedBackup    = "failed_backup"
	OldBackup       = "old_backup"

	MQTTLost         = "mqtt_lost_messages"
	MQTTRefused      = "mqtt_refused"
	MQTTFailedLogins = "mqtt_failed_logins"
	MQTTQueueFilling = "mqtt_queue_filling"
	MQTTLeftBehind   = "mqtt_left_messages"
	MQTTStranded     = "mqtt_stranded_messages"
)

// Kinds has the most urgent kind first.
var Kinds = func() (names []string) {
	for _, kind := range health.FindingKinds {
		names = append(names, kind.Name)
	}
	return names
}()

// Finding is a problem of the application or of its upkeep, which does not keep the cluster from serving.
// It has no payload of any message, and only its Remedy may name a topic. The Cause of SilentSubjects names subjects.
type Finding struct {
	Kind string `json:"kind"`
	// Account, Stream and Consumer are "" unless the finding is about a consumer; that of a stream has the first two.
	// Ephemeral is true if that consumer has no durable name.
	Account   string `json:"account,omitempty"`
	Stream    string `json:"stream,omitempty"`
	Consumer  string `json:"consumer,omitempty"`
	Ephemeral bool   `json:"ephemeral,omitempty"`
	// Removed is true if the consumer no longer exists. Clearable is true if the finding ends when its counts are cleared.
	Removed   bool `json:"removed,omitempty"`
	Clearable bool `json:"clearable,omitempty"`
	// Member is "" unless the finding is about the disk, the backup or the clients of that member.
	Member string `json:"member,omitempty"`
	// Site is "" unless the finding is about a site of this hub. Account is then that of the site.
	Site string `json:"site,omitempty"`
	// Reason is "" unless the finding is about the MQTT clients of Account with that cause of losses or refusals.
	Reason string `json:"reason,omitempty"`
	// Client is "" unless the finding is about the MQTT devices of Account with that client ID.
	Client string `json:"client,omitempty"`
	// Cause is a sentence that stands alone, with the names in it.
	Cause  string `json:"cause"`
	Remedy string `json:"remedy"`
	// Since is when a member first saw the problem, or the time of the first loss that the log has counted.
	Since time.Time `json:"since"`
}

// listedOfKind bounds the findings of one kind in a List, so that no kind displaces another.
const listedOfKind = 20

// List has the oldest findings of each kind, in the order of Kinds. Counts has the number of all findings by
// kind, also of those that are not listed. A List is not changed once it is returned.
type List struct {
	Findings []Finding      `json:"findings,omitempty"`
	Counts   map[string]int `json:"counts,omitempty"`
	// Losses has all findings of the kind LostMessages, listed or not, so that no bound hides the loss of a consumer.
	// Only the result of Watcher.Observe has them.
	Losses ByConsumer `json:"-"`
}

// listing builds a List. Its memory is bounded however many findings it takes.
type listing struct {
	most   int // of one kind
	byKind map[string][]Finding
	counts map[string]int
}

func newListing(most int) *listing {
	return &listing{most: most, byKind: map[string][]Finding{}, counts: map[string]int{}}
}

// add counts a finding. It returns the listed copy, which is valid until the next call, or nil if there are
// enough older findings of that kind.
func (l *listing) add(f Finding) *Finding {
	l.counts[f.Kind]++
	listed := l.byKind[f.Kind]
	if len(listed) == l.most && compareAge(f, listed[l.most-1]) >= 0 {
		return nil
	}
	listed = listed[:min(len(listed), l.most-1)]
	place, _ := slices.BinarySearchFunc(listed, f, compareAge)
	l.byKind[f.Kind] = slices.Insert(listed, place, f)
	return &l.byKind[f.Kind][place]
}

func compareAge(a, b Finding) int {
	return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Account, b.Account), cmp.Compare(a.Stream, b.Stream),
		cmp.Compare(a.Consumer, b.Consumer), cmp.Compare(a.Member, b.Member), cmp.Compare(a.Site, b.Site), cmp.Compare(a.Reason, b.Reason),
		cmp.Compare(a.Client, b.Client))
}

func (l *listing) list() List {
	list := List{Findings: []Finding{}, Counts: l.counts}
	for _, kind := range Kinds {
		list.Findings = append(list.Findings, l.byKind[kind]...)
	}
	return list
}

// Shortened returns the list with at most so many findings of each kind, and with the same counts.
func (l List) Shortened(most int) List {
	if len(l.Findings) == 0 {
		return List{}
	}
	short := newListing(most)
	for _, f := range l.Findings {
		short.add(f)
	}
	return List{Findings: short.list().Findings, Counts: l.Counts}
}

// Merge returns the findings of several members. Of two findings about the same thing it keeps the one that
// began first, because that member has seen more. It drops the kinds of later releases.
func Merge(lists ...List) List {
	type identity struct{ kind, account, stream, consumer, member, site, reason, client string }
	first := map[identity]Finding{}
	for _, l := range lists {
		for _, f := range l.Findings {
			id := identity{f.Kind, f.Account, f.Stream, f.Consumer, f.Member, f.Site, f.Reason, f.Client}
			other, known := first[id]
			if slices.Contains(Kinds, f.Kind) && (!known || f.Since.Before(other.Since)) {
				first[id] = f
			}
		}
	}
	merged := newListing(listedOfKind)
	for _, f := range first {
		merged.add(f)
	}
	for kind := range merged.counts {
		for _, l := range lists {
			merged.counts[kind] = max(merged.counts[kind], l.Counts[kind])
		}
	}
	return merged.list()
}
