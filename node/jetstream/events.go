package jetstream

import (
	"log/slog"
	"time"

	"holdfast/node/jetstream/internal/consume"
	"holdfast/node/machine"
)

// Applied takes the results of the entry at index, which the machine has just applied, and does not
// keep them. The entry has to be of the term in which this node led last, because another leader's
// entry may have the index of one of this node's batches. The timestamp, which differs in that
// case, is a second safeguard.
func (d *Door) Applied(index uint64, results *machine.Results) {
	if !d.leads() {
		return
	}
	for i := range results.Events {
		if e := &results.Events[i]; d.concerns(e) {
			d.routeEvent(results, i)
		} else if d.options.System {
			d.advisor.LeaderOfNew(e)
		}
	}
	if results.DateCorrected {
		d.publisher.DateCorrected()
		d.consumers.DateCorrected(d.options.Node.Now())
	}
	d.publisher.FollowLevel()
	d.env.Batcher.Applied(index, results)
	d.outbox.Flush() // now, so that later reads wait for the messages
	d.letters.Flush()
}

// Observe follows the changes of any entry, whichever node proposed it. It comes after Applied.
func (d *Door) Observe(results *machine.Results) {
	for i := range results.Events {
		e := &results.Events[i]
		if e.Stream == nil || !d.concerns(e) {
			continue
		}
		d.readers.Observe(e)
		if d.direct.IsOpen() {
			d.direct.Observe(e)
		}
	}
	if results.DateCorrected {
		d.readers.DateCorrected()
	}
}

// concerns reports whether an event is for this Door. An event without a stream is for the first
// Door of the Queue.
func (d *Door) concerns(e *machine.Event) bool {
	if e.Stream == nil {
		return d.env.Batcher.IsFirst()
	}
	return e.Account() == d.env.Account
}

// routeEvent passes an event of the machine to the components that depend on it.
func (d *Door) routeEvent(results *machine.Results, index int) {
	e, now := &results.Events[index], d.options.Node.Now()
	switch e.Kind {
	case machine.EventStored:
		d.publisher.Stored(e.Stream)
		d.consumers.Offer(e.Stream)
		d.sources.OriginStored(e.Stream)
	case machine.EventRepublish:
		d.publisher.Republish(results, index)
	case machine.EventStreamCreated:
		d.publisher.OpenStream(e.Stream, d.consumers.OpenStream(e.Stream))
		d.sources.FollowStream(e)
	case machine.EventStreamUpdated:
		d.publisher.UpdateStream(e.Stream)
		d.consumers.UpdateStream(e.Stream, now)
		d.sources.FollowStream(e)
	case machine.EventStreamDeleted:
		d.readers.Observe(e) // now, so that the advisories of the readers precede that of the stream
		d.publisher.CloseStream(e.Stream)
		d.consumers.CloseStream(e.Stream)
		d.api.CloseStream(e.Stream)
		d.sources.FollowStream(e)
	case machine.EventConsumerCreated:
		d.consumers.Open(e.Consumer, now)
	case machine.EventConsumerPaused:
		d.consumers.PauseChanged(e.Consumer, now)
	case machine.EventConsumerUpdated:
		d.consumers.Update(e.Consumer, now)
	case machine.EventConsumerDeleted:
		d.consumers.Close(e.Consumer)
	case machine.EventTerminated, machine.EventKeysChanged: // the consumer can take another message
		d.consumers.Schedule(e.Consumer)
	case machine.EventKeysGone:
		for _, c := range e.Stream.Consumers() {
			d.consumers.KeysGone(c, e)
		}
	case machine.EventStale:
		d.stale.commands++
		d.stale.lastCommand = e.Text
	case machine.EventUnread:
		d.options.Logger.Error("internal error: a command in the log cannot be decoded and was skipped; please report this bug", "what", e.Text)
	}
	d.letters.Event(e)
	d.advisor.Event(results, index)
}

// staleLog logs the acks and commands that named something deleted, at most once a second.
type staleLog struct {
	loggedAcks  uint64 // the count of stale acks at the last log line
	commands    uint64 // stale commands since the last log line
	lastCommand string // what the last of them named
	next        int64  // nothing is logged before this time
}

func (s *staleLog) log(logger *slog.Logger, consumers *consume.Set, now int64) {
	acks, lastAck := consumers.StaleAcks()
	if acks == s.loggedAcks && s.commands == 0 || now < s.next {
		return
	}
	if count := acks - s.loggedAcks; count > 0 {
		logger.Warn("acknowledgements dropped: their stream or consumer no longer exists", "count", count, "last", string(lastAck))
	}
	if s.commands > 0 {
		logger.Warn("stale references dropped", "count", s.commands, "last", s.lastCommand)
	}
	s.loggedAcks, s.commands, s.next = acks, 0, now+int64(time.Second)
}
