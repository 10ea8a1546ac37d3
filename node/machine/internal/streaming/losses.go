package streaming

import (
	"cmp"
	"slices"

	"holdfast/internal/losscause"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/consumerloss"
	"holdfast/node/machine/internal/idset"
	"holdfast/node/machine/internal/inflight"
)

// Removals collects the messages that have left channels, so that one visit to each group counts all its losses of
// an entry. The caller must Settle before a group changes, and at the end of each entry. The zero value is empty.
type Removals struct {
	channels []shrunkChannel
}

type shrunkChannel struct {
	*Channel
	registry *Registry
}

// Add notes the removal of a message with that subject from a stream.
func (rs *Removals) Add(r *Registry, stream command.Incarnation, subject string, removal consumerloss.Removal) {
	for _, filter := range [...]string{"", subject} {
		for _, c := range r.byFilter[streamFilter{stream, filter}] {
			if len(c.removals) == 0 {
				rs.channels = append(rs.channels, shrunkChannel{c, r})
			}
			c.removals = append(c.removals, removal)
		}
	}
}

// Settle counts the collected removals at the groups that had not acknowledged them.
func (rs *Removals) Settle(at consumerloss.Moment) {
	for _, c := range rs.channels {
		slices.SortFunc(c.removals, func(a, b consumerloss.Removal) int {
			return cmp.Or(cmp.Compare(a.Cause, b.Cause), cmp.Compare(a.Seq, b.Seq))
		})
		for left := c.removals; len(left) > 0; {
			end := 1
			for end < len(left) && left[end].Cause == left[0].Cause {
				end++
			}
			for _, g := range c.Groups {
				c.registry.countLoss(at, g, left[0].Cause, g.openAmong(left[:end]))
			}
			left = left[end:]
		}
		c.removals = nil
	}
	clear(rs.channels)
	rs.channels = rs.channels[:0]
}

// openAmong returns those of the ascending removals that the group has not acknowledged.
func (g *Group) openAmong(removals []consumerloss.Removal) (open consumerloss.Messages) {
	find := func(seq uint64) (int, bool) {
		return slices.BinarySearchFunc(removals, seq, func(r consumerloss.Removal, seq uint64) int { return cmp.Compare(r.Seq, seq) })
	}
	last := removals[len(removals)-1]
	for p := g.pending.After(removals[0].Seq - 1); p != nil && p.Seq <= last.Seq; p = g.pending.After(p.Seq) {
		if _, removed := find(p.Seq); removed {
			open.IncludeDelivered(p.Seq)
		}
	}
	if at, _ := find(g.LastSent + 1); at < len(removals) {
		open.Include(consumerloss.Range{First: removals[at].Seq, Last: last.Seq, Count: uint64(len(removals) - at)})
		open.New = last.Timestamp >= int64(g.Serial)
	}
	return open
}

// LoseAll counts the unacknowledged messages of all groups in a stream, before all its messages are removed.
func (r *Registry) LoseAll(at consumerloss.Moment, stream command.Incarnation, cause losscause.Cause) {
	for _, c := range r.byStream[stream] {
		var ids *idset.Set
		if !c.OwnsStream() {
			ids = c.messages.Matching([]string{c.Filter})
		}
		for _, g := range c.Groups {
			var open consumerloss.Messages
			g.pending.Each(func(p *inflight.Delivery) {
				if c.messages.Index().Has(p.Seq) {
					open.IncludeDelivered(p.Seq)
				}
			})
			first := max(g.LastSent+1, c.messages.FirstSeq())
			open.Include(consumerloss.Range{First: first, Last: c.messages.LastSeq(), Count: c.messages.CountFrom(first, ids)})
			r.countLoss(at, g, cause, open)
		}
	}
}

func (r *Registry) countLoss(at consumerloss.Moment, g *Group, cause losscause.Cause, lost consumerloss.Messages) {
	if lost.Count > 0 {
		g.losses.Add(at, cause, lost)
		r.touch(g)
	}
}

// OpenLosses returns a copy of the group's losses that have not ended at a moment.
func OpenLosses(g *Group, at consumerloss.Moment) []consumerloss.Loss { return g.losses.Open(at) }
