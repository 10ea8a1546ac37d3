package events

import (
	"cmp"
	"slices"
	"time"
)

// Follower finds the new events in lists that it gets one after the other. An event is new by its ID and its count, and not by its
// time. So a member with a wrong clock, or one that was out of reach, loses none.
type Follower struct {
	// Since applies to the first events that are heard of each member. It is a time of the caller's clock.
	Since time.Time

	counts map[string]map[string]int // by member and ID, in the member's last list
	told   []Event                   // the latest news, which a later list of another member may repeat
}

// toldEvents bounds Follower.told.
const toldEvents = 1000

// News takes a list that is not merged. It returns the new events, merged, in the order of their last occurrences.
func (f *Follower) News(l *List, now time.Time) []Event {
	counts := map[string]map[string]int{}
	var news List
	for _, e := range l.Events {
		if counts[e.Member] == nil {
			counts[e.Member] = map[string]int{}
		}
		counts[e.Member][e.ID] = e.Count
		known, isHeard := f.counts[e.Member]
		count, isKnown := known[e.ID]
		if isHeard && (!isKnown || e.Count > count) || !isHeard && f.isRecent(&e, cmp.Or(l.Clocks[e.Member], now), now) {
			news.Events = append(news.Events, e)
		}
	}
	for member, known := range f.counts {
		if counts[member] == nil {
			counts[member] = known
		}
	}
	f.counts = counts
	sortByNewest(news.Events)
	before := len(f.told)
	for _, e := range news.Events {
		f.tell(e)
	}
	fresh := slices.Clone(f.told[before:])
	f.told = slices.Delete(f.told, 0, max(len(f.told)-toldEvents, 0))
	return fresh
}

// isRecent judges an event by its age on its member's clock. After a boot in 1970, the events of earlier boots lie in the future.
func (f *Follower) isRecent(e *Event, membersNow, now time.Time) bool {
	age := membersNow.Sub(e.Newest())
	return f.Since.IsZero() || age >= -together && age <= now.Sub(f.Since)
}

// tell adds an event to told, unless another member has told it.
func (f *Follower) tell(e Event) {
	for i := len(f.told) - 1; i >= 0; i-- {
		first := &f.told[i]
		if !first.isAboutTheSame(&e) {
			continue
		}
		if !first.wasSeenBy(e.Member) && first.Newest().Sub(e.Newest()).Abs() <= together {
			first.Also = append(first.Also, e.Member)
			return
		}
		break
	}
	f.told = append(f.told, e)
}
