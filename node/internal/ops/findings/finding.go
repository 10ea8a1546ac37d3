package findings

import (
	"cmp"
	"slices"
	"time"
)

// The kinds of findings.
const (
	LostMessages  = "lost_messages"
	WillLose      = "will_lose_messages"
	DiskFilling   = "disk_filling"
	MemoryFilling = "memory_filling"
	MaxAckPending = "max_ack_pending"
	NoWorker      = "no_worker"
	Redelivering  = "redelivering"
	DeadLetters   = "dead_letters"
	OldBackup     = "old_backup"
)

// Kinds has the most urgent kind first.
var Kinds = []string{LostMessages, WillLose, DiskFilling, MemoryFilling, MaxAckPending, NoWorker, Redelivering, DeadLetters, OldBackup}

// Finding is a problem of the application or of its upkeep, which does not keep the cluster from serving.
// It has no subject and no payload.
type Finding struct {
	Kind string `json:"kind"`
	// Account, Stream and Consumer are "" unless the finding is about a consumer. Ephemeral is true if that
	// consumer has no durable name.
	Account   string `json:"account,omitempty"`
	Stream    string `json:"stream,omitempty"`
	Consumer  string `json:"consumer,omitempty"`
	Ephemeral bool   `json:"ephemeral,omitempty"`
	// Member is "" unless the finding is about the disk of that member.
	Member string `json:"member,omitempty"`
	// Cause is a sentence that stands alone, with the names in it.
	Cause  string `json:"cause"`
	Remedy string `json:"remedy"`
	// Since is when a member first saw the problem.
	Since time.Time `json:"since"`
}

// listedOfKind bounds the findings of one kind in a List, so that no kind displaces another.
const listedOfKind = 20

// List has the oldest findings of each kind, in the order of Kinds. Counts has the number of all findings by
// kind, also of those that are not listed. A List is not changed once it is returned.
type List struct {
	Findings []Finding      `json:"findings,omitempty"`
	Counts   map[string]int `json:"counts,omitempty"`
}

func compareObjects(a, b *Finding) int {
	return cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(a.Stream, b.Stream), cmp.Compare(a.Consumer, b.Consumer), cmp.Compare(a.Member, b.Member))
}

// newList sorts the findings, which it takes over, and lists at most so many of each kind.
func newList(all []Finding, most int) List {
	slices.SortFunc(all, func(a, b Finding) int {
		if a.Kind != b.Kind {
			return slices.Index(Kinds, a.Kind) - slices.Index(Kinds, b.Kind)
		}
		return cmp.Or(a.Since.Compare(b.Since), compareObjects(&a, &b))
	})
	list := List{Findings: []Finding{}, Counts: map[string]int{}}
	for _, f := range all {
		list.Counts[f.Kind]++
		if list.Counts[f.Kind] <= most {
			list.Findings = append(list.Findings, f)
		}
	}
	return list
}

// Shortened returns the list with at most so many findings of each kind, and with the same counts.
func (l List) Shortened(most int) List {
	if len(l.Findings) == 0 {
		return List{}
	}
	return List{Findings: newList(slices.Clone(l.Findings), most).Findings, Counts: l.Counts}
}

// Merge returns the findings of several members. Of two findings about the same thing it keeps the one that
// began first, because that member has seen more. It drops the kinds of later releases.
func Merge(lists ...List) List {
	type identity struct{ kind, account, stream, consumer, member string }
	var all []Finding
	places := map[identity]int{}
	for _, l := range lists {
		for _, f := range l.Findings {
			id := identity{f.Kind, f.Account, f.Stream, f.Consumer, f.Member}
			place, known := places[id]
			switch {
			case !known && slices.Contains(Kinds, f.Kind):
				places[id], all = len(all), append(all, f)
			case known && f.Since.Before(all[place].Since):
				all[place] = f
			}
		}
	}
	merged := newList(all, listedOfKind)
	for kind := range merged.Counts {
		for _, l := range lists {
			merged.Counts[kind] = max(merged.Counts[kind], l.Counts[kind])
		}
	}
	return merged
}
