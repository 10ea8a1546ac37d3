package readers

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/consumerfilter"
	"holdfast/node/jetstream/internal/consume"
	"holdfast/node/machine"
)

// A request for sequence 1 may replace a watcher of nats.go that has got no message, or it may mean what it says. To skip
// messages is worse than to repeat them. So the leader gives it the start of another consumer only soon after a fault,
// and only with one of these signs:
//
//   - The request overlaps with the one to delete that consumer. nats.go sends both at once, whereas an application that
//     stops a watcher waits for the response. The leader delays the deletion a little, so that the two cannot miss each other.
//   - That consumer is older than the fault, and nobody listens to it. nats.go does not repeat a deletion that was lost.
//   - An earlier request has got that start, and nobody listens to its inbox. nats.go has given that request up.
//
// So a start serves one listener at a time.

// faultTicks is how long a fault is recent. nats.go needs up to 20 s to notice a silence, and tries again every 10 s.
const faultTicks = 30 * ticksPerSecond

// succession is what the leader knows of the end of a consumer that keeps its start.
type succession struct {
	deleted bool   // a client has asked to delete the consumer
	heir    string // the inbox of the last request that has got the start
	settled bool   // the client has deleted the heir, so it had got the response
	changed uint64 // tick
}

// noteFault records that this member has lost a link, or has seen the leader change.
func (rs *Service) noteFault() { rs.disturbed, rs.calmAt = rs.Time(), rs.ticks+faultTicks }

func (rs *Service) noteLeader() {
	if leader := rs.node.Leader(); leader != rs.leader {
		rs.leader = leader
		rs.noteFault()
	}
}

// followsFault reports whether a fault is recent.
func (rs *Service) followsFault() bool {
	if rs.node == nil {
		return false
	}
	rs.noteLeader() // a new leader may get a request before its next tick
	return rs.ticks < rs.calmAt
}

// NoteDeletion records a client's request to delete a consumer of the log. It reports whether a request to replace
// the consumer may be in flight. The caller then delays the deletion.
func (rs *Service) NoteDeletion(c *machine.Consumer) bool {
	if !isWatcher(c.Config()) || !consume.KeepsStart(c.Config()) {
		return false
	}
	for other, known := range rs.successions { // the order of the map has no effect
		if known.heir == c.Config().DeliverSubject {
			known.settled = true
			rs.successions[other] = known
		}
	}
	if !rs.followsFault() {
		return false
	}
	known := rs.successions[c]
	known.deleted, known.changed = true, rs.ticks
	rs.successions[c] = known
	return true
}

// expireSuccessions forgets the consumers that are gone, once their clients have had the time to try again.
func (rs *Service) expireSuccessions() {
	if rs.ticks%ticksPerSecond != 0 {
		return
	}
	maps.DeleteFunc(rs.successions, func(c *machine.Consumer, known succession) bool {
		return rs.ticks-known.changed > faultTicks && !rs.exists(c)
	})
}

func (rs *Service) exists(c *machine.Consumer) bool {
	return rs.streamOf(c.Stream().Incarnation()) != nil && c.Stream().Consumer(c.Name()) == c
}

// candidates returns the consumers whose start a request may get, in the order of their creation.
func (rs *Service) candidates(s *machine.Stream, sender client, filters []string) []*machine.Consumer {
	all := s.Consumers()
	for c, known := range rs.successions {
		if known.heir != "" && c.Stream() == s && !rs.exists(c) {
			all = append(all, c)
		}
	}
	all = slices.DeleteFunc(all, func(c *machine.Consumer) bool {
		config := c.Config()
		return !consume.KeepsStart(config) || !sender.owns(config.DeliverSubject) || !slices.Equal(consumerfilter.Of(config), filters)
	})
	slices.SortFunc(all, func(a, b *machine.Consumer) int { return cmp.Compare(a.Incarnation(), b.Incarnation()) })
	return all
}

// precedes reports whether a candidate shows one of the signs of a predecessor.
func (rs *Service) precedes(c *machine.Consumer, restart *Restart) bool {
	switch known := rs.successions[c]; {
	case known.heir != "":
		return known.heir == restart.inbox || (!known.settled && !rs.Bus.Interest(known.heir))
	case known.deleted:
		return true
	}
	return c.Created().Before(rs.disturbed) && !rs.Bus.Interest(c.Config().DeliverSubject)
}

// InDoubt reports whether a consumer may yet turn out to be the predecessor of a Blank restart. The request to delete it
// may still come, and the news that its client listens may be stale.
func (rs *Service) InDoubt(restart *Restart) bool {
	found := false
	for _, c := range restart.candidates {
		precedes := rs.precedes(c, restart)
		if !precedes && c.Created().Before(rs.disturbed) && rs.successions[c].heir == "" {
			return true // it may have another start
		}
		found = found || precedes
	}
	return !found
}

// start is where a client has begun to watch.
type start struct {
	consumer *machine.Consumer
	seq      uint64
	used     bool // a message was sent, so the client probably has a position
}

func startOf(c *machine.Consumer) start {
	s, firstNew, used := c.Stream(), c.LastGiven()+1, c.NextSeq() > 1
	if used {
		firstNew = s.SequenceAt(c.Created().UnixNano())
	}
	return start{consumer: c, seq: firstWanted(s, c.Config(), firstNew), used: used}
}

var errSeveralStarts = errors.New("this client has lost several watchers of the same subjects that began at different sequences; create the watcher again")

// FindStart gives the configuration of a Blank restart the start of its predecessor, if there is one. Of several, the
// latest start counts, unless another would have other messages and has delivered none.
func (rs *Service) FindStart(restart *Restart, s *machine.Stream, config *server.ConsumerConfig) *server.ApiError {
	var starts []start
	for _, c := range restart.candidates {
		if c.Stream() != s || !rs.precedes(c, restart) {
			continue
		}
		if rs.successions[c].heir == restart.inbox { // the request is served again
			config.OptStartSeq = startOf(c).seq
			return nil
		}
		starts = append(starts, startOf(c))
	}
	if len(starts) == 0 {
		return nil
	}
	latest := slices.MaxFunc(starts, func(a, b start) int { return cmp.Compare(a.seq, b.seq) })
	filters := consumerfilter.Of(config)
	for _, one := range starts {
		if !one.used && one.seq != latest.seq && s.Pending(one.seq, filters...) != s.Pending(latest.seq, filters...) {
			return server.NewJSConsumerCreateError(errSeveralStarts)
		}
	}
	config.OptStartSeq = latest.seq
	rs.successions[latest.consumer] = succession{heir: restart.inbox, changed: rs.ticks}
	return nil
}
