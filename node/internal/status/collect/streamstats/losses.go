package streamstats

import (
	"cmp"
	"iter"
	"slices"
	"strings"
	"time"

	"holdfast/node/internal/status/findings"
	"holdfast/node/machine"
)

// ListLosses returns the losses of all consumers and groups of NATS Streaming, in no order. It must run on the
// loop. It leaves out the Direct consumers of sources and mirrors, which linger after their receiver has replaced them.
func ListLosses(m *machine.Machine, clock Clock) (all []findings.ConsumerLosses) {
	now, _ := clock()
	for c := range m.EachConsumer() {
		if losses := c.Losses(now); len(losses) > 0 {
			all = append(all, findings.ConsumerLosses{
				Account: accountName(c.Stream()), Stream: c.Stream().Name(), Consumer: c.Name(), Losses: describeLosses(losses, clock, 0),
			})
		}
	}
	for g := range eachGroup(m) {
		if row := g.read(clock); len(row.Losses) > 0 {
			all = append(all, findings.ConsumerLosses{Account: row.Account, Stream: row.Stream, Consumer: row.Name, Losses: row.Losses})
		}
	}
	return all
}

// CompareLosses puts the consumers with unintended losses first, and orders the others by name.
func CompareLosses(a, b *findings.ConsumerLosses) int {
	return cmp.Or(UnintendedFirst(a.Losses, b.Losses), cmp.Compare(a.Account, b.Account), cmp.Compare(a.Stream, b.Stream), cmp.Compare(a.Consumer, b.Consumer))
}

// UnintendedFirst compares the losses of two consumers.
func UnintendedFirst(a, b []findings.Loss) int {
	switch first := findings.Unintended(a); {
	case first == findings.Unintended(b):
		return 0
	case first:
		return -1
	}
	return 1
}

// describeLosses converts the losses of a consumer whose last delivery has that timestamp.
func describeLosses(losses []machine.ConsumerLoss, clock Clock, lastDelivery int64) (described []findings.Loss) {
	if len(losses) == 0 {
		return nil
	}
	now, today := clock()
	date := func(timestamp int64) time.Time { return time.Unix(0, timestamp+today-now).UTC() }
	for _, l := range losses {
		loss := findings.Loss{
			Cause: l.Cause.String(), Intended: l.Cause.Intended(), Messages: l.Count, Delivered: l.Delivered,
			Since: date(l.Began), Latest: date(l.Latest), Index: l.Index,
			Ago: time.Duration(max(now-l.Latest, 0)), Inherited: l.Cause.IsLimit() && l.Delivered == 0 && !l.New, ReadOn: lastDelivery >= l.Began,
		}
		for _, r := range l.Ranges {
			loss.Sequences = append(loss.Sequences, findings.LossRange{First: r.First, Last: r.Last, Messages: r.Count})
		}
		described = append(described, loss)
	}
	return described
}

// group is a group of NATS Streaming.
type group struct {
	*machine.StanGroup
	machine *machine.Machine
	stream  *machine.Stream
}

func eachGroup(m *machine.Machine) iter.Seq[group] {
	return func(yield func(group) bool) {
		for s, g := range m.EachStanGroup() {
			if !yield(group{g, m, s}) {
				return
			}
		}
	}
}

// read describes a group as a consumer that has nothing but its losses.
func (g group) read(clock Clock) findings.Consumer {
	now, _ := clock()
	losses := g.machine.StanLosses(g.StanGroup, now)
	if len(losses) == 0 {
		return findings.Consumer{}
	}
	row := findings.Consumer{
		Account: accountName(g.stream), Stream: g.stream.Name(), Name: g.name(), ID: g.Serial, StreamID: uint64(g.stream.Incarnation()),
		Age: time.Duration(now - int64(g.Serial)), Ephemeral: g.Name.Durable == "", Losses: describeLosses(losses, clock, 0),
	}
	if len(g.Subscriptions) > 0 || !g.HasUndelivered() { // a group does not count its deliveries
		row.Deliveries = 1
	}
	return row
}

// name joins the group's names with dots, which no consumer of JetStream has in its name.
func (g group) name() string {
	client := g.Name.ClientID
	if g.Name.Durable == "" && g.Name.Queue == "" {
		client = g.Subscriptions[0].ClientID
	}
	parts := []string{"stan", client, g.Name.Queue, g.Name.Durable}
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), ".")
}
