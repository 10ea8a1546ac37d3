package bridging

import (
	"math"
	"slices"

	"holdfast/internal/mqtt/bridge"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
	"holdfast/internal/mqtt/topictree"
)

// farSubscriber keeps the subscriptions at the far side like the routes in the log. It has one request in flight.
//
// A request may have several filters, and a far side may refuse or end it as a whole. So only a filter that fails alone counts as refused.
type farSubscriber struct {
	line         *line
	far          mqttlog.FarSession // as the log has it, or is about to
	inherited    []mqttlog.Route    // the filters at the CONNACK
	isSettled    bool
	holdsBacklog bool            // the far side would drop a response to it, for lack of a filter
	answeredFor  map[string]bool // the patterns whose request has succeeded on this line
	downgraded   string          // a filter for which the far side has granted only QoS 0
	overlaps     overlaps
	narrowed     []string // the patterns whose replay is no news, and cannot be turned off
	farReplay

	requested []mqttlog.Route // in the request in flight
	receipt   receipt
	isPaced   bool // the next request waits only for the pace
}

// subscribeID is a packet ID that the sender leaves out.
const subscribeID = math.MaxUint16

func (f *farSubscriber) begin(connAck *packet.Packet) {
	l, old := f.line, f.far
	l.sender.values.begin(l, connAck.SessionPresent, old.Address)
	if !connAck.SessionPresent && len(old.Filters) > 0 && !l.settings.CleanSession {
		f.reportLostSession()
	}
	f.answeredFor = map[string]bool{}
	f.inherited = old.Filters
	f.far = mqttlog.FarSession{Address: l.address}
	if connAck.SessionPresent {
		f.far.Filters = slices.Clone(old.Filters)
	}
	if old.InDoubt || old.Address != l.address {
		for i := range f.far.Filters {
			f.far.Filters[i].QoS = max(f.far.Filters[i].QoS, mqttlog.Unconfirmed)
		}
	}
	f.beginReplay(connAck)
	f.note()
	f.proceed()
}

func (f *farSubscriber) reportLostSession() {
	l := f.line
	l.site.Logger.Warn("the far side has lost the session of an MQTT bridge, with any messages for this site", "bridge", l.settings.Name)
	keepsMessages := slices.ContainsFunc(l.session.Bridge.In, func(r mqttlog.Route) bool { return r.QoS > 0 })
	// Another address may be another broker, and the session may still wait at the first.
	if keepsMessages && l.settings.SessionSeconds > 0 && f.far.Address == l.address {
		l.dialer.lostUntil = l.site.ticks + findingTicks
	}
}

func (f *farSubscriber) note() {
	f.line.dialer.write(mqttlog.BridgeStep{Action: mqttlog.NoteFarSession, Far: f.far})
}

func (f *farSubscriber) isInFlight() bool { return len(f.requested) > 0 }

func (f *farSubscriber) isRequesting() bool { return f.isInFlight() || f.isPaced }

func (f *farSubscriber) hasFailed(pattern string) bool {
	return f.line.dialer.refusedFilters[pattern].failures > 0
}

func (f *farSubscriber) tick() {
	if f.isInFlight() && f.line.isOverdue(f.receipt, 0) {
		f.failRequest("it does not respond")
		f.line.hangUp("the far side has not responded to a subscription")
		return
	}
	if !f.isInFlight() && !f.isSettled {
		f.proceed()
	}
	f.tickReplay()
}

// resubscribes reports whether each line subscribes again. A far side can call a session present, and still lack a filter.
func (f *farSubscriber) resubscribes() bool {
	return f.line.settings.Version == packet.V5 || f.line.fetches()
}

// isSubscribed reports whether the far side sends the messages of a route already.
func (f *farSubscriber) isSubscribed(r mqttlog.Route) bool {
	return mqttlog.FindRoute(f.far.Filters, r.Pattern) >= 0 || f.hasWiderFilter(r)
}

// changes returns the requests that this line still has to make.
func (f *farSubscriber) changes() (subscribe, unsubscribe []mqttlog.Route) {
	wanted := f.wanted()
	for _, route := range wanted {
		at := mqttlog.FindRoute(f.far.Filters, route.Pattern)
		isTrusted := at >= 0 && f.far.Filters[at].QoS == route.QoS && !f.resubscribes()
		if !isTrusted && !f.answeredFor[route.Pattern] {
			subscribe = append(subscribe, route)
		}
	}
	for _, route := range f.far.Filters {
		if mqttlog.FindRoute(wanted, route.Pattern) < 0 {
			unsubscribe = append(unsubscribe, route)
		}
	}
	return subscribe, unsubscribe
}

func (f *farSubscriber) proceed() {
	d := f.line.dialer
	subscribe, unsubscribe := f.changes()
	f.isSettled = len(subscribe)+len(unsubscribe) == 0
	if f.isSettled { // a refused change may have become needless
		clear(d.refusedFilters)
	}
	unsubscribe = slices.DeleteFunc(unsubscribe, func(r mqttlog.Route) bool { return f.awaitsSuccessor(r, subscribe) })
	subscribe = slices.DeleteFunc(subscribe, f.mustWait)
	f.holdBacklogFor(subscribe)
	kind, routes := packet.Subscribe, f.nextRequest(subscribe)
	if len(routes) == 0 {
		kind, routes = packet.Unsubscribe, f.nextRequest(unsubscribe)
	}
	f.isPaced = len(routes) > 0 && !d.pace.mayRequest(d.site.ticks)
	if len(routes) > 0 && !f.isPaced {
		f.request(kind, routes)
	}
}

// awaitsSuccessor reports whether an old filter has to stay, because the far side still lacks a new one for some of its topics.
func (f *farSubscriber) awaitsSuccessor(old mqttlog.Route, subscribe []mqttlog.Route) bool {
	return slices.ContainsFunc(subscribe, func(r mqttlog.Route) bool {
		return !f.hasFailed(r.Pattern) && topictree.Overlap(r.Pattern, old.Pattern)
	})
}

// nextRequest picks the filters of one packet.
func (f *farSubscriber) nextRequest(routes []mqttlog.Route) (picked []mqttlog.Route) {
	d := f.line.dialer
	for _, r := range routes {
		// A packet has only one subscription identifier.
		goesAlone := f.hasFailed(r.Pattern) || d.suspectFilters[r.Pattern] || f.overlaps.ids[r.Pattern] != 0
		switch {
		case d.site.ticks < d.refusedFilters[r.Pattern].dueAt:
		case goesAlone && len(picked) == 0:
			return []mqttlog.Route{r}
		case !goesAlone && len(picked) < maxFiltersPerRequest:
			picked = append(picked, r)
		}
	}
	return picked
}

// holdBacklogFor takes the filters that the line is about to request. The backlog waits for none that has failed before.
func (f *farSubscriber) holdBacklogFor(requests []mqttlog.Route) {
	wasHeld := f.holdsBacklog
	f.holdsBacklog = slices.ContainsFunc(requests, func(r mqttlog.Route) bool {
		return !f.isSubscribed(r) && !f.hasFailed(r.Pattern)
	})
	if wasHeld && !f.holdsBacklog {
		f.line.sender.wake()
	}
}

func (f *farSubscriber) request(kind packet.Type, routes []mqttlog.Route) {
	p := packet.Packet{Type: kind, ID: subscribeID}
	for _, route := range routes {
		p.Filters = append(p.Filters, f.filterOf(route))
	}
	if id := f.overlaps.ids[routes[0].Pattern]; id != 0 && kind == packet.Subscribe {
		p.Properties = &packet.Properties{SubscriptionIDs: []uint32{id}}
	}
	f.requested = routes
	f.receipt = f.line.send(&p)
}

func (f *farSubscriber) filterOf(route mqttlog.Route) packet.Filter {
	filter := packet.Filter{Filter: bridge.Filter(route), QoS: route.QoS}
	if f.line.settings.Version == packet.V5 {
		filter.NoLocal = true
		filter.RetainAsPublished = true
	}
	switch {
	case f.line.fetches(), f.mayHaveForgotten(route):
	case f.hasWiderFilter(route):
		filter.RetainHandling = packet.SendNoRetained
	default:
		filter.RetainHandling = packet.SendRetainedIfNew
	}
	return filter
}

// mayHaveForgotten reports whether a restore may have taken the retained values of a route from the site. The far session can also
// have a filter that is newer than the backup.
func (f *farSubscriber) mayHaveForgotten(route mqttlog.Route) bool {
	isRestored := func(r mqttlog.Route) bool { return r.QoS == mqttlog.Restored }
	if at := mqttlog.FindRoute(f.far.Filters, route.Pattern); at >= 0 {
		return isRestored(f.far.Filters[at])
	}
	return slices.ContainsFunc(f.inherited, isRestored)
}

// endRequest returns the filters of the request in flight, if there is one.
func (f *farSubscriber) endRequest() []mqttlog.Route {
	routes := f.requested
	f.requested = nil
	if len(routes) > 0 {
		f.line.dialer.pace.endRequest(f.line.site.ticks)
	}
	return routes
}

func (f *farSubscriber) answered(p *packet.Packet) {
	if !f.isInFlight() || p.ID != subscribeID {
		return
	}
	f.line.confirm(f.receipt)
	routes, before := f.endRequest(), f.far.Filters
	f.far.Filters = slices.Clone(before)
	var subscribed []string
	for i, route := range routes {
		switch {
		case i < len(p.Reasons) && p.Reasons[i].Failed():
			f.refused(route, len(routes), p.Reasons[i].String())
		case p.Type == packet.UnsubAck: // it has no reason codes below MQTT 5
			f.removed(route)
		case i < len(p.Reasons):
			f.granted(route, byte(p.Reasons[i]))
			subscribed = append(subscribed, route.Pattern)
		default:
			f.refused(route, len(routes), "its response leaves the filter out")
		}
	}
	if len(subscribed) > 0 {
		f.expectReplay(subscribed)
	}
	if !slices.Equal(f.far.Filters, before) {
		f.note()
	}
	f.proceed()
}

func (f *farSubscriber) granted(route mqttlog.Route, qos byte) {
	f.forgetFailures(route)
	f.answeredFor[route.Pattern] = true
	if f.line.losesRetainFlags() && !f.line.fetches() && f.hasWiderFilter(route) {
		f.narrowed = append(f.narrowed, route.Pattern)
	}
	if route.QoS > 0 && qos == 0 {
		route.QoS = 0 // so each line asks again
		f.downgraded = bridge.Filter(route)
	}
	if at := mqttlog.FindRoute(f.far.Filters, route.Pattern); at >= 0 {
		f.far.Filters[at] = route
	} else {
		f.far.Filters = append(f.far.Filters, route)
	}
}

func (f *farSubscriber) removed(route mqttlog.Route) {
	f.forgetFailures(route)
	delete(f.answeredFor, route.Pattern)
	f.far.Filters = slices.DeleteFunc(f.far.Filters, func(r mqttlog.Route) bool { return r.Pattern == route.Pattern })
}

func (f *farSubscriber) forgetFailures(route mqttlog.Route) {
	delete(f.line.dialer.refusedFilters, route.Pattern)
	delete(f.line.dialer.suspectFilters, route.Pattern)
}

// failRequest precedes the end of a line that the request in flight may have caused.
func (f *farSubscriber) failRequest(why string) {
	routes := f.endRequest()
	for _, route := range routes {
		f.refused(route, len(routes), why)
	}
}

// refused takes the number of filters in the request.
func (f *farSubscriber) refused(route mqttlog.Route, filters int, why string) {
	d := f.line.dialer
	if d.refusedFilters == nil {
		d.refusedFilters = map[string]retry{}
		d.suspectFilters = map[string]bool{}
	}
	if filters > 1 {
		d.suspectFilters[route.Pattern] = true
		return
	}
	r := d.refusedFilters[route.Pattern]
	r.fail(d.site.ticks, why)
	d.refusedFilters[route.Pattern] = r
}
