package api

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/consumerfilter"
	"holdfast/internal/sites/sitelink"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// refilteredKey is in the metadata of a durable consumer whose source has changed its filters. Its value is the sequence up
// to which the stream had removed all messages then. The former filters have decided which of these were wanted.
const refilteredKey = "_holdfast.refiltered"

// keepRefiltering sets refilteredKey in the new configuration of the receiver's durable consumer. A receiver that is behind
// its own acks was restored, and may lack any removed message.
func (rc *receiver) keepRefiltering(s *machine.Stream, config *server.ConsumerConfig) {
	if rc.earlier == nil || config.Metadata == nil || max(rc.last, rc.ahead) < rc.earlier.Confirmed() {
		return
	}
	if rc.refilters && rc.holdfast {
		config.Metadata[refilteredKey] = strconv.FormatUint(wire.RemovedUpTo(s), 10)
	} else if upTo := rc.earlier.Config().Metadata[refilteredKey]; upTo != "" {
		config.Metadata[refilteredKey] = upTo
	}
}

// firstWanted returns the first sequence that the receiver wants, or 0 if its request does not say.
func (rc *receiver) firstWanted(s *machine.Stream) uint64 {
	return max(rc.next, wire.FirstWanted(s, rc.contact))
}

// asksAgain reports whether the receiver is the mirror of an invited site, and has named a history that the stream does not share.
// That mirror may know a better position, so only its next request shows what it lacks.
func (rc *receiver) asksAgain(c *machine.Consumer) bool { return rc.startsOver && deliversToSite(c) }

func deliversToSite(c *machine.Consumer) bool {
	link, isInvited := sitelink.CopyOf(c.Stream().Name(), c.Name(), c.Config().DeliverSubject)
	return isInvited && link.Direction == sitelink.ToSite
}

// missing returns the sequences that the receiver wants and cannot get from its consumer, or 0 twice. ResetTo
// is where the consumer continues after a reset, or 0 if it is new.
func (rc *receiver) missing(c *machine.Consumer, resetTo uint64) (first, last uint64) {
	s := c.Stream()
	if sitelink.IsBucket(s.Name()) && deliversToSite(c) { // the site gets the values that have replaced the others
		return 0, 0
	}
	last = c.Confirmed()
	if _, kept := s.Message(last); kept {
		last = min(last, max(resetTo, 1)-1)
	}
	// A new receiver does not miss what was removed before its time. With a filter, it may not have wanted
	// any of the removed messages.
	next, returns := rc.firstWanted(s), rc.next > 1 || rc.contact.Next > 0
	refiltered, _ := wire.ParseNumber([]byte(c.Config().Metadata[refilteredKey]))
	wantedAll := wire.CoversStream(consumerfilter.Of(c.Config()), s) && wire.RemovedUpTo(s) > refiltered
	if rc.startsOver || (returns && wantedAll) {
		last = max(last, wire.RemovedUpTo(s))
	}
	first = max(next, s.Config().FirstSeq)
	if s.Config().Retention != server.LimitsPolicy && !rc.startsOver { // the receiver's own acks have removed these
		first = max(first, rc.ahead+1)
	}
	if next == 0 || first > last {
		return 0, 0
	}
	return first, last
}

// lost returns the sequences that the receiver wants, and that its consumer or the one before has lost, or 0 twice.
// Unlike missing, it knows which subjects the removed messages had. Deliveries tell of the losses that lie further on.
func (rc *receiver) lost(c *machine.Consumer, resetTo uint64) (first, last uint64) {
	next := rc.firstWanted(c.Stream())
	if next == 0 {
		return 0, 0
	}
	return wire.LostBy(cmp.Or(rc.earlier, c)).Between(next-1, max(resetTo, c.Stream().State().FirstSeq), false)
}

// lostBefore returns the sequences that the receiver wants, and that were lost before its new direct consumer existed, or 0
// twice. No delivery tells of them. It also renews the watch that finds them at the receiver's next request.
func (rc *receiver) lostBefore(c *machine.Consumer) (first, last uint64) {
	if rc.consumer == "" {
		return 0, 0
	}
	s, returns := c.Stream(), rc.returns && !rc.startsOver
	wants, _ := machine.Covering(consumerfilter.Of(c.Config()))
	watch, next := s.RenewWatch(rc.consumer, wants, returns), rc.firstWanted(s)
	if next == 0 || !returns {
		return 0, 0
	}
	if rc.earlier != nil { // its count is replicated, and covers the time of other leaders
		first, last = wire.LostBy(rc.earlier).Between(next-1, s.LastSeq()+1, false)
	}
	from, to := watch.From(next)
	return wire.JoinRanges(first, last, from, to)
}

// reached returns the highest sequence that an invited site has acknowledged, or 0 for any other receiver.
func reached(c *machine.Consumer) uint64 {
	if !deliversToSite(c) {
		return 0
	}
	return c.Confirmed()
}

// hasNothingBeyond reports whether the consumer's confirmed sequence covers all that the receiver has ever got of the stream's
// messages. A founding may have lost the acks of the messages before it. A branch has lost acks too, and nobody knows up to where.
func (rc *receiver) hasNothingBeyond(c *machine.Consumer, confirmed uint64) bool {
	s := c.Stream()
	if rc.branch() != "" || !c.KeepsConfirmed() {
		return false
	}
	if confirmed >= s.Inherited() {
		return true
	}
	filters := consumerfilter.Of(c.Config())
	if len(filters) == 0 {
		filters = []string{""}
	}
	return !slices.ContainsFunc(filters, func(filter string) bool {
		next, exists := s.Next(confirmed+1, filter)
		return exists && next.Seq <= s.Inherited()
	})
}

func (a *Service) reportGap(rc *receiver, s *machine.Stream, first, last, reached uint64) {
	gap := machine.Gap{Stream: s.Name(), AtOrigin: true, Peer: rc.name, Identity: rc.identity, First: first, Last: last}
	a.ReportGapOfSite(gap, reached)
}
