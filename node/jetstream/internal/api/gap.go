package api

import (
	"cmp"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/consumerfilter"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// missing returns the sequences that the receiver wants and cannot get from its consumer, or 0 twice. ResetTo
// is where the consumer continues after a reset, or 0 if it is new.
func (rc *receiver) missing(c *machine.Consumer, resetTo uint64) (first, last uint64) {
	s := c.Stream()
	last = c.Confirmed()
	if _, kept := s.Message(last); kept {
		last = min(last, max(resetTo, 1)-1)
	}
	// A new receiver does not miss what was removed before its time. With a filter, it may not have wanted
	// any of the removed messages.
	if rc.startsOver || (rc.next > 1 && wantsAll(c)) {
		last = max(last, wire.RemovedUpTo(s))
	}
	first = max(rc.next, s.Config().FirstSeq)
	if rc.next == 0 || first > last {
		return 0, 0
	}
	return first, last
}

// lost returns the sequences that the receiver wants, and that its consumer or the one before has lost, or 0 twice.
// Unlike missing, it knows which subjects the removed messages had. Deliveries tell of the losses that lie further on.
func (rc *receiver) lost(c *machine.Consumer, resetTo uint64) (first, last uint64) {
	if rc.next == 0 {
		return 0, 0
	}
	return wire.LostBy(cmp.Or(rc.earlier, c)).Between(rc.next-1, max(resetTo, c.Stream().State().FirstSeq), false)
}

// wantsAll reports whether a consumer's filters cover every message that its stream can have.
func wantsAll(c *machine.Consumer) bool {
	filters, stream := consumerfilter.Of(c.Config()), c.Stream().Config()
	if len(filters) == 0 {
		return true
	}
	subjects := stream.Subjects
	if stream.Mirror != nil || len(stream.Sources) > 0 || stream.SubjectTransform != nil {
		subjects = []string{">"}
	}
	return !slices.ContainsFunc(subjects, func(subject string) bool {
		return !slices.ContainsFunc(filters, func(filter string) bool { return server.SubjectMatchesFilter(subject, filter) })
	})
}

func (a *Service) reportGap(rc *receiver, s *machine.Stream, first, last uint64) {
	a.ReportGap(machine.Gap{Stream: s.Name(), AtOrigin: true, Peer: rc.name, Identity: rc.identity, First: first, Last: last})
}
