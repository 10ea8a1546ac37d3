package source

import (
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/wire"
)

// comparison finds out whether an origin with an unknown identity has a mirror's last message, as it does
// after `nats backup restore`. The fetcher asks for one consumer that starts at that message's date, and for
// one that starts a nanosecond later. The origin has the message if it lies between them. Nothing subscribes
// to these consumers, so no message crosses the link or leaves a work queue, and they expire. A stopped mirror
// compares at each retry, because the origin may be a mirror that is still catching up.
type comparison struct {
	step     comparisonStep
	identity string // from the first response
}

type comparisonStep uint8

const (
	notComparing comparisonStep = iota
	askingAtLast
	askingAfterLast
)

// compareOrigin stops a mirror whose origin has an unknown identity, unless a comparison lets it continue.
func (f *fetcher) compareOrigin(now int64) {
	if _, _, stamp := f.stream.Mirrored(); stamp == 0 {
		f.stopMirror(errRecreated)
		f.retryRemote()
		return
	}
	f.comparison = comparison{step: askingAtLast}
	f.endRemote()
	f.requestConsumer(now)
}

// comparisonRequest builds the request of the current step.
func (f *fetcher) comparisonRequest() *server.CreateConsumerRequest {
	_, _, stamp := f.stream.Mirrored()
	at := time.Unix(0, stamp+int64(f.comparison.step-askingAtLast)).UTC()
	request := f.sourcingRequest()
	config := &request.Config
	config.Name, config.Sourcing = "JS_MIRROR_"+wire.RandomName(f.set.Random, 8), false
	config.DeliverPolicy, config.OptStartSeq, config.OptStartTime = server.DeliverByStartTime, 0, &at
	return request
}

// compare takes the response of the current step. Its consumer starts behind the sequence before.
func (f *fetcher) compare(header []byte, before uint64, now int64) {
	c, identity := &f.comparison, wire.IdentityIn(header)
	switch _, seq, _ := f.stream.Mirrored(); {
	case c.step == askingAtLast && before+1 == seq:
		c.step, c.identity = askingAfterLast, identity
	case c.step == askingAfterLast && before >= f.stream.LastSeq() && identity == c.identity && identity != "":
		*c = comparison{}
		f.followOrigin(identity)
	default:
		f.failComparison()
		f.retryRemote()
		return
	}
	f.endRemote()
	f.requestConsumer(now)
}

// failComparison stops a mirror if it is comparing. Its next request is an ordinary one again.
func (f *fetcher) failComparison() {
	if f.comparison.step != notComparing {
		f.comparison = comparison{}
		f.stopMirror(errRecreated)
	}
}
