package source

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/sitelink"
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

// admit returns the header to store for a delivery. It refuses a subject that the hub does not collect from the site.
// The fetcher then stays before that message, because its ack would let the site drop it.
func (f *fetcher) admit(subject, header []byte) (marked []byte, ok bool) {
	link, invited := sitelink.CopyOfSource(f.source)
	if !invited || link.Direction != sitelink.ToHub {
		return header, true
	}
	if !isCollected(string(subject), f.stream.Config().Metadata[link.FilterKey()]) {
		f.err = f.setupFailed(fmt.Errorf("site %s sends the subject %.100q, which the hub does not collect from it; give the site its current invitation", link.Site, subject))
		f.retryRemote()
		return nil, false
	}
	marked = wire.AppendCollected(nil, header, link.Site, strings.HasPrefix(link.Stream, bucketPrefix))
	if f.stream.Config().AllowMsgCounter { // the hub computes the step from the value in the payload
		marked = wire.AppendLine(marked, server.JSMessageIncr, "0")
	}
	return append(marked, wire.CRLF...), true
}

// isCollected reports whether a stream can store a subject, and whether the value of a FilterKey covers it.
func isCollected(subject, filter string) bool {
	accepted := filter == ""
	for allowed := range strings.FieldsSeq(filter) {
		accepted = accepted || server.SubjectMatchesFilter(subject, allowed)
	}
	return accepted && subject != "" && len(subject) <= machine.MaxSubject
}
