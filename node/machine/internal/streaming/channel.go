package streaming

import (
	"slices"

	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/consumerloss"
	"holdfast/node/machine/internal/msgstore"
)

// Channel is a named sequence of messages, and the groups that read it.
type Channel struct {
	record
	Name string
	Binding
	// Limits are those that the configuration had for the channel when a leader last looked.
	Limits command.StanLimits
	Groups []*Group // ascending by serial

	named   map[GroupName]*Group
	open    int   // subscriptions
	closed  int   // groups without a subscription
	touched int64 // when the channel was last opened, imported into, or left by a subscription

	removals []consumerloss.Removal // see Removals
}

// Binding says where the messages of a channel are.
type Binding struct {
	// Stream is 0 if the stream was deleted while the channel had subscriptions. They wait for the next stream.
	Stream command.Incarnation
	// Filter is empty if the channel owns the stream, and has all of its messages. Otherwise the
	// channel has the messages of this subject.
	Filter string

	messages *msgstore.Store
}

// OwnsStream reports whether the channel has a stream that was created for it.
func (b *Binding) OwnsStream() bool { return b.Stream != 0 && b.Filter == "" }

// Admit checks that a channel of that name exists or may be created.
func (r *Registry) Admit(request *command.StanChannel) Refusal {
	switch {
	case r.channels[request.Name] != nil:
	case r.folded[foldCase(request.Name)] != nil:
		return OtherCase
	case request.MaxChannels > 0 && len(r.channels) >= request.MaxChannels:
		return TooManyChannels
	}
	return 0
}

// bind gives a stream to an admitted channel that has none, and creates the channel if necessary.
func (r *Registry) bind(clock Clock, request *command.StanChannel, binding Binding) {
	c := r.channels[request.Name]
	if c == nil {
		c = &Channel{record: record{Serial: clock.serial()}, Name: request.Name}
	}
	c.Binding, c.Limits, c.touched = binding, request.Limits, clock.Now
	r.addChannel(c)
	r.touch(c)
}

func (r *Registry) addChannel(c *Channel) {
	r.channels[c.Name], r.folded[foldCase(c.Name)] = c, c
	if c.Stream != 0 {
		r.byStream[c.Stream] = append(r.byStream[c.Stream], c)
		key := streamFilter{c.Stream, c.Filter}
		r.byFilter[key] = append(r.byFilter[key], c)
	}
}

// Unbind follows the deletion of a stream. Its channels go with it, and so do their closed durables.
// A channel with subscriptions stays, because their clients would never subscribe again. They
// continue with the first message of the channel's next stream.
func (r *Registry) Unbind(stream command.Incarnation) {
	for _, c := range slices.Clone(r.byStream[stream]) {
		r.unbind(c)
	}
}

// unbind separates a channel from its stream, and deletes it unless it has subscriptions.
func (r *Registry) unbind(c *Channel) {
	if c.Stream != 0 {
		if r.byStream[c.Stream] = without(r.byStream[c.Stream], c); len(r.byStream[c.Stream]) == 0 {
			delete(r.byStream, c.Stream)
		}
		key := streamFilter{c.Stream, c.Filter}
		r.byFilter[key] = without(r.byFilter[key], c)
		if len(r.byFilter[key]) == 0 {
			delete(r.byFilter, key)
		}
	}
	c.Binding = Binding{}
	for _, g := range slices.Clone(c.Groups) {
		if len(g.Subscriptions) == 0 {
			r.removeGroup(g)
		} else {
			g.rewind()
			r.touch(g)
		}
	}
	if c.open > 0 {
		r.touch(c)
		return
	}
	delete(r.channels, c.Name)
	delete(r.folded, foldCase(c.Name))
	r.forget(c)
}

// HasSubscriptions reports whether a subscription of the channel is open.
func (c *Channel) HasSubscriptions() bool { return c.open > 0 }

// SubscriptionCount returns the number of open subscriptions and closed durables.
func (c *Channel) SubscriptionCount() int { return c.open + c.closed }

// Extent describes the messages of a channel.
type Extent struct{ Msgs, Bytes, First, Last uint64 }

// Extent returns the channel's numbers. For a channel that shares its stream, Bytes is an estimate.
func (c *Channel) Extent() Extent {
	m := c.messages
	switch {
	case m == nil:
		return Extent{}
	case c.Filter == "":
		return Extent{Msgs: m.Count(), Bytes: m.Bytes(), First: m.FirstSeq(), Last: m.LastSeq()}
	}
	id, known := m.Subjects().Literal(c.Filter)
	if !known {
		return Extent{}
	}
	count := uint64(m.Subjects().Count(id))
	return Extent{Msgs: count, Bytes: m.Bytes() / m.Count() * count, First: m.FirstOfSubject(id), Last: m.LastOfSubject(id)}
}

// startPosition returns the sequence after which a new group begins.
func (c *Channel) startPosition(now int64, request *command.StanSubscribe) uint64 {
	m := c.messages
	first := m.LastSeq() + 1
	switch request.Start {
	case command.StartLast:
		if extent := c.Extent(); extent.Msgs > 0 {
			first = extent.Last
		}
	case command.StartTimeAgo:
		if seq, ok := m.Index().SequenceAt(now - int64(request.Ago)); ok {
			first = seq
		}
	case command.StartSequence:
		first = min(request.Sequence, first)
	case command.StartFirst:
		first = 0
	}
	return max(first, m.FirstSeq(), 1) - 1
}

func (c *Channel) measure() int64 { return ChannelBytes + textBytes(c.Name, c.Name, c.Filter) }
