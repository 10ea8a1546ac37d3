package mqtt

import (
	"maps"
	"slices"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/ram"
	"holdfast/protocol"
)

// keyFeed has the incarnation of a stream.
const keyFeed = 38

// Feed is the state of a stream whose sources or mirror give their messages to MQTT clients. A device must not get old commands,
// so each source first passes over its history: the messages that its origin had before the source began to feed.
type Feed struct {
	saved
	since int64 // the log's time of the setting
	// historyEnds has the sources by name, and a mirror as "". The time is 0 once a source has fed a message. From then on, no
	// wrong clock can make it pass over another.
	historyEnds map[string]int64
}

func (*Feed) kind() byte { return keyFeed }

// SetFeed follows the configuration of a stream that feeds. HasCopied has all its sources. A new one that has copied
// messages continues an earlier one under other filters.
func (all *Accounts) SetFeed(stream command.Incarnation, hasCopied map[string]bool) {
	f := all.feeds[stream]
	if f == nil {
		f = &Feed{saved: saved{serial: uint64(stream)}, since: all.now}
		ram.SetIn(&all.feeds, stream, f)
	}
	ends := map[string]int64{}
	for source, continues := range hasCopied {
		switch end, isKnown := f.historyEnds[source]; {
		case isKnown:
			ends[source] = end
		case continues:
			ends[source] = f.since
		default:
			ends[source] = all.now
		}
	}
	f.historyEnds = ends
	all.touch(f)
}

// EndFeed follows a stream that is deleted, or does not feed.
func (all *Accounts) EndFeed(stream command.Incarnation) {
	if f := all.feeds[stream]; f != nil {
		delete(all.feeds, stream)
		all.forget(f)
	}
}

// FeedingStreams returns the streams that feed, in ascending order.
func (all *Accounts) FeedingStreams() []command.Incarnation {
	return slices.Sorted(maps.Keys(all.feeds))
}

// HistoryEnd returns the log's time up to which the messages of a source are history, or 0 if none is any more.
func (all *Accounts) HistoryEnd(stream command.Incarnation, source string) (end int64, feeds bool) {
	if f := all.feeds[stream]; f != nil {
		end, feeds = f.historyEnds[source]
	}
	return end, feeds
}

// EndHistory follows a message that a source has fed.
func (all *Accounts) EndHistory(stream command.Incarnation, source string) {
	if f := all.feeds[stream]; f != nil && f.historyEnds[source] != 0 {
		f.historyEnds[source] = 0
		all.touch(f)
	}
}

// CountHeld counts a message that a stream has stored, and that its hold has kept from the clients.
func (r *Registry) CountHeld(stream string) {
	r.countReported([]mqttlog.Reported{{Cause: mqttlog.BeforeRestore, Detail: "a message of the stream " + stream, Messages: 1}})
}

func (f *Feed) encode() []byte {
	dst := appendNumbers(nil, uint64(f.since), uint64(len(f.historyEnds)))
	for _, source := range slices.Sorted(maps.Keys(f.historyEnds)) {
		dst = appendNumbers(appendTexts(dst, source), uint64(f.historyEnds[source]))
	}
	return dst
}

func (all *Accounts) restoreFeed(serial uint64, in *protocol.Reader) *Feed {
	f := &Feed{saved: saved{serial: serial}, since: int64(in.Uvarint()), historyEnds: map[string]int64{}}
	each(in, func() {
		source := command.ReadText(in)
		f.historyEnds[source] = int64(in.Uvarint())
	})
	if all.streams.Messages(command.Incarnation(serial)) == nil {
		in.Fail()
	}
	ram.SetIn(&all.feeds, command.Incarnation(serial), f)
	return f
}
