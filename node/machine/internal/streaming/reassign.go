package streaming

import (
	"slices"

	"holdfast/node/machine/internal/command"
)

// Reassign hands the channels of a stream, with their durables, to the Registry of another account, which
// must have no channels of these names. Open subscriptions are closed, because their clients stay behind.
func (r *Registry) Reassign(clock Clock, stream command.Incarnation, to *Registry) {
	for _, c := range r.byStream[stream] {
		for _, g := range slices.Clone(c.Groups) {
			for _, s := range slices.Clone(g.Subscriptions) {
				r.leave(clock, s, true)
			}
		}
		delete(r.channels, c.Name)
		delete(r.folded, foldCase(c.Name))
		delete(r.byFilter, streamFilter{stream, c.Filter})
		to.addChannel(c)
		r.handOver(c, to)
		for _, g := range c.Groups {
			r.handOver(g, to)
		}
	}
	delete(r.byStream, stream)
}

// handOver lets the other Registry write an object to the next checkpoint, because its value names the account.
func (r *Registry) handOver(o object, to *Registry) {
	if b := o.bookkeeping(); b.listed {
		r.changed, b.listed = without(r.changed, o), false
	}
	to.list(o)
}
