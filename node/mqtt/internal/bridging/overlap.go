package bridging

import (
	"bytes"
	"hash/crc32"
	"slices"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/packet"
	"holdfast/internal/mqtt/topictree"
)

// A far side may send a message once for each filter that matches it (MQTT 5, section 3.3.4). Equal messages prove nothing,
// because a command may be repeated. So the bridge has two means against such duplicates:
//
//   - It leaves out a filter that another one covers, unless the far side refuses that other one.
//   - Filters that overlap in part get subscription identifiers. A message is a duplicate if it equals the one before it, and
//     has come through another filter.

// overlaps describes the incoming filters of one line.
type overlaps struct {
	wider map[string][]string // the patterns that cover a pattern, with at least its QoS
	ids   map[string]uint32   // the subscription identifiers, by pattern
}

func findOverlaps(routes []mqttlog.Route, hasIDs bool) overlaps {
	o := overlaps{wider: map[string][]string{}, ids: map[string]uint32{}}
	var needed []mqttlog.Route
	for _, r := range routes {
		for _, other := range routes {
			if covers(other, r) {
				o.wider[r.Pattern] = append(o.wider[r.Pattern], other.Pattern)
			}
		}
		if o.wider[r.Pattern] == nil {
			needed = append(needed, r)
		}
	}
	for _, r := range needed {
		overlapsIt := func(other mqttlog.Route) bool { return other != r && topictree.Overlap(other.Pattern, r.Pattern) }
		if hasIDs && slices.ContainsFunc(needed, overlapsIt) {
			o.ids[r.Pattern] = subscriptionID(r.Pattern)
		}
	}
	return o
}

func covers(wide, narrow mqttlog.Route) bool {
	if wide.Pattern == narrow.Pattern || wide.QoS < narrow.QoS {
		return false
	}
	isHidden := natsmap.IsWild(wide.Pattern) && natsmap.IsHidden(narrow.Pattern) // the far side may be Holdfast
	return !isHidden && topictree.Covers(wide.Pattern, narrow.Pattern)
}

// subscriptionID depends only on the pattern, because the far side's queue may have messages from before an edit.
func subscriptionID(pattern string) uint32 {
	const highest = 1<<28 - 1 // MQTT 5, section 3.8.2.1.2
	return crc32.ChecksumIEEE([]byte(pattern))%highest + 1
}

// isCovered reports whether another filter brings all messages of a route.
func (f *farSubscriber) isCovered(r mqttlog.Route) bool {
	return slices.ContainsFunc(f.overlaps.wider[r.Pattern], func(pattern string) bool { return !f.hasFailed(pattern) })
}

// hasWiderFilter reports whether the far side has a filter that covers a route. That filter has brought its retained values.
func (f *farSubscriber) hasWiderFilter(r mqttlog.Route) bool {
	return slices.ContainsFunc(f.far.Filters, func(wide mqttlog.Route) bool { return wide.QoS < mqttlog.Unconfirmed && covers(wide, r) })
}

// wanted returns the filters that the far side should have.
func (f *farSubscriber) wanted() []mqttlog.Route {
	return slices.DeleteFunc(slices.Clone(f.line.session.Bridge.In), f.isCovered)
}

// lastArrival is the last incoming message, if it had the identifier of a present filter.
type lastArrival struct {
	message packet.Packet
	ids     []uint32 // of the filters through which it has come so far
}

// isDuplicate must see each incoming message. It takes the subscription identifiers out of that message.
func (in *inbound) isDuplicate(p *packet.Packet) bool {
	ids, last := in.line.subscriber.overlaps.takeIDs(p), in.last
	in.last = lastArrival{}
	if len(ids) == 0 {
		return false
	}
	isEqual := p.Topic == last.message.Topic && p.Retain == last.message.Retain && bytes.Equal(p.Payload, last.message.Payload)
	isOfSameFilter := slices.ContainsFunc(ids, func(id uint32) bool { return slices.Contains(last.ids, id) })
	// A message with QoS 0 reaches no absent subscriber, so it cannot stand in for one with QoS 1.
	if !isEqual || isOfSameFilter || p.QoS > last.message.QoS {
		in.last = lastArrival{message: *p, ids: ids}
		return false
	}
	in.last = lastArrival{message: last.message, ids: append(last.ids, ids...)}
	return true
}

// takeIDs removes the subscription identifiers of a message, and returns those of the present filters.
func (o *overlaps) takeIDs(p *packet.Packet) (known []uint32) {
	if p.Properties == nil {
		return nil
	}
	for _, id := range o.ids {
		if slices.Contains(p.Properties.SubscriptionIDs, id) {
			known = append(known, id)
		}
	}
	p.Properties.SubscriptionIDs = nil
	return known
}
