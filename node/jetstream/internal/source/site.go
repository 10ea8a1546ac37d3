package source

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/sites/sitelink"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// A fetcher between a hub and an invited site keeps to the subjects that the hub permits that site. At the hub it
// trusts nothing that the site sends.

// resetBody returns the payload of the request that resets a named consumer. A hub that is nats-server ignores
// wire.NextSequence, and would give a site that has lost its store only the messages that it never had.
func (f *fetcher) resetBody() []byte {
	if link, ok := sitelink.CopyOfSource(f.source); !ok || link.Direction != sitelink.ToSite {
		return nil
	}
	body, _ := json.Marshal(server.JSApiConsumerResetRequest{Seq: f.next}) // a number always encodes
	return body
}

// site is an invited site as its hub collects from it. Its daily limit covers all its fetchers. The streams count the
// bytes in the replicated state, so no reconnect, leader or restart begins a day anew.
type site struct {
	name     string
	fetchers []*fetcher
}

// joinSite gives a fetcher of the hub its site.
func (f *fetcher) joinSite() {
	link, invited := sitelink.CopyOfSource(f.source)
	if !invited || link.Direction != sitelink.ToHub {
		return
	}
	f.site = f.set.sites[link.Site]
	if f.site == nil {
		f.site = &site{name: link.Site}
		f.set.sites[link.Site] = f.site
	}
	f.site.fetchers = append(f.site.fetchers, f)
}

func (f *fetcher) leaveSite() {
	if f.site == nil {
		return
	}
	f.site.fetchers = slices.DeleteFunc(f.site.fetchers, func(other *fetcher) bool { return other == f })
	if len(f.site.fetchers) == 0 {
		delete(f.set.sites, f.site.name)
	}
}

// waitsForNextDay reports whether the fetcher's site has reached its limit, with the messages in flight. The
// message that crosses the limit is still stored, so that none is too large for it.
func (f *fetcher) waitsForNextDay(now int64) bool {
	limit, used := f.dailyLimit(), int64(0)
	if limit == 0 {
		f.atLimit = false
		return false
	}
	for _, other := range f.site.fetchers {
		stored, _ := other.stream.CopiedToday(other.name, now)
		used += int64(stored) + int64(other.bytes-other.inFlight*other.overhead())
	}
	waits := used >= limit
	if waits && !f.atLimit {
		f.set.Logger.Warn("a site has reached its max_bytes_per_day; its messages wait there until the next day", "site", f.site.name, "stream", f.stream.Name(), "limit", limit)
	}
	f.atLimit = waits
	return waits
}

// dailyLimit returns the limit of the fetcher's site in bytes, or 0 if none is in force.
func (f *fetcher) dailyLimit() int64 {
	if f.site == nil {
		return 0
	}
	return sitelink.DailyLimit(f.stream.Config().Metadata, f.site.name)
}

// admit refuses a subject that the hub does not collect from the site. The fetcher then stays before that message,
// because its ack would let the site drop it.
func (f *fetcher) admit(subject []byte) bool {
	if f.site == nil {
		return true
	}
	link := sitelink.Copy{Site: f.site.name, Stream: f.source.Name}
	if !isCollected(string(subject), f.stream.Config().Metadata[link.FilterKey()]) {
		f.err = f.setupFailed(fmt.Errorf("site %s sends the subject %.100q, which the hub does not collect from it; give the site its current invitation", link.Site, subject))
		f.retryRemote()
		return false
	}
	return true
}

// collectedHeader returns the header of a message as a hub stores it. The date is the origin's.
func (f *fetcher) collectedHeader(header, payload []byte, date int64) []byte {
	if f.site == nil {
		return header
	}
	marked := wire.AppendCollected(nil, header, wire.Collected{
		Site: f.site.name, Date: date, OfBucket: strings.HasPrefix(f.source.Name, bucketPrefix), IsEmpty: len(payload) == 0,
	})
	if f.stream.Config().AllowMsgCounter { // the hub computes the step from the value in the payload
		marked = wire.AppendLine(marked, server.JSMessageIncr, "0")
	}
	return append(marked, wire.CRLF...)
}

// isCollected reports whether a stream can store a subject, and whether the value of a FilterKey covers it.
func isCollected(subject, filter string) bool {
	accepted := filter == ""
	for allowed := range strings.FieldsSeq(filter) {
		accepted = accepted || server.SubjectMatchesFilter(subject, allowed)
	}
	return accepted && subject != "" && len(subject) <= machine.MaxSubject
}
