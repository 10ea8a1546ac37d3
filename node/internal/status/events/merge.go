package events

import (
	"cmp"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"time"
)

// together is how far apart two members may date the same event. Beyond that, both are shown.
const together = time.Minute

// ParseQuery reads the parameters since, last and known of a request.
func ParseQuery(form url.Values) (q Query, err error) {
	if text := form.Get("since"); text != "" {
		if q.Since, err = time.Parse(time.RFC3339Nano, text); err != nil {
			return q, errors.New("the parameter since must be a time such as 2026-05-01T12:00:00Z")
		}
	}
	if text := form.Get("last"); text != "" {
		if q.Last, err = strconv.Atoi(text); err != nil || q.Last < 0 {
			return q, errors.New("the parameter last must be a number of events, or 0 for all")
		}
	}
	q.Known = form["known"]
	return q, nil
}

// Select returns the list of one member for the query. It reuses all.
func (q Query) Select(all []Event) List {
	all = slices.DeleteFunc(all, func(e Event) bool { return !e.IsOpen && e.Newest().Before(q.Since) })
	if q.Last > 0 && len(all) > q.Last {
		sortByNewest(all)
		all = all[len(all)-q.Last:]
	}
	hash := fnv.New64a()
	for i := range all {
		fmt.Fprintln(hash, all[i].Member, all[i].ID, all[i].Count, all[i].IsOpen)
	}
	digest := strconv.FormatUint(hash.Sum64(), 16)
	if len(all) == 0 || slices.Contains(q.Known, digest) {
		all = []Event{}
	}
	return List{Events: all, Digests: []string{digest}}
}

// Add adds the list of another member.
func (l *List) Add(other *List) {
	l.Events = append(l.Events, other.Events...)
	l.Notes = append(l.Notes, other.Notes...)
	if l.Clocks == nil {
		l.Clocks = map[string]time.Time{}
	}
	maps.Copy(l.Clocks, other.Clocks)
	l.Digests = append(l.Digests, other.Digests...)
	sortByNewest(l.Events)
}

// Merged returns the list with one entry for each event that several members have recorded.
func (l List) Merged() List {
	merged := []Event{}
	for _, e := range l.Events {
		if first := findSame(merged, &e); first != nil {
			first.Also = append(first.Also, e.Member)
		} else {
			merged = append(merged, e)
		}
	}
	l.Events, l.Digests = merged, nil
	return l
}

// findSame returns the entry in which other members describe e, or nil. The entries are in the order of time, and none is after e.
func findSame(earlier []Event, e *Event) *Event {
	for i := len(earlier) - 1; i >= 0 && e.Newest().Sub(earlier[i].Newest()) <= together; i-- {
		if first := &earlier[i]; first.isAboutTheSame(e) && first.Count == e.Count && !first.wasSeenBy(e.Member) {
			return first
		}
	}
	return nil
}

func sortByNewest(all []Event) {
	slices.SortStableFunc(all, func(a, b Event) int { return a.Newest().Compare(b.Newest()) })
}

func (e *Event) wasSeenBy(member string) bool {
	return e.Member == member || slices.Contains(e.Also, member)
}

// isAboutTheSame is false for events that have neither a problem nor a subject. Those are about their own member, like a start.
func (e *Event) isAboutTheSame(other *Event) bool {
	isShared := cmp.Or(string(e.Severity), e.Subject) != ""
	return isShared && e.Kind == other.Kind && e.Severity == other.Severity && e.Ends == other.Ends && e.Continues == other.Continues &&
		e.Subject == other.Subject && e.Account == other.Account
}
