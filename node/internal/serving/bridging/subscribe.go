package bridging

import (
	"math"
	"slices"

	"holdfast/internal/mqtt/bridge"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
)

// farSubscriber keeps the subscriptions at the far side like the routes in the log. It changes one filter at a time, and
// leaves the confirmed ones alone, because a SUBSCRIBE makes the far side repeat its retained commands.
type farSubscriber struct {
	line      *line
	far       mqttlog.FarSession // as the log has it, or is about to
	inherited []mqttlog.Route    // the filters at the CONNACK
	isSettled bool
	farReplay

	id      uint16 // of the request in flight, or 0
	route   mqttlog.Route
	receipt receipt
}

// subscribeID is a packet ID that the sender leaves out.
const subscribeID = math.MaxUint16

func (f *farSubscriber) begin(connAck *packet.Packet) {
	l, old := f.line, f.far
	if !connAck.SessionPresent && old.Address != "" {
		l.dialer.write(mqttlog.BridgeStep{Action: mqttlog.ReplayRetained})
	}
	if !connAck.SessionPresent && len(old.Filters) > 0 && !l.settings.CleanSession {
		l.site.Logger.Warn("the far side has lost the session of an MQTT bridge, with any messages for this site", "bridge", l.settings.Name)
	}
	f.beginReplay(connAck)
	f.inherited = old.Filters
	f.far = mqttlog.FarSession{Address: l.address}
	if connAck.SessionPresent {
		f.far.Filters = slices.Clone(old.Filters)
	}
	if old.InDoubt || old.Address != l.address {
		for i := range f.far.Filters {
			f.far.Filters[i].QoS = mqttlog.Unconfirmed
		}
	}
	f.note()
	f.proceed()
}

func (f *farSubscriber) note() {
	f.line.dialer.write(mqttlog.BridgeStep{Action: mqttlog.NoteFarSession, Far: f.far})
}

func (f *farSubscriber) tick() {
	if f.id != 0 && f.line.isOverdue(f.receipt, 0) {
		f.refused("it does not respond")
		f.line.hangUp("the far side has not responded to a subscription")
		return
	}
	if f.id == 0 && !f.isSettled {
		f.proceed()
	}
	if f.line.dialer.mayEcho && !f.awaitsReplay() && !f.lacksEchoingFilter() {
		f.line.dialer.mayEcho = false
	}
}

func (f *farSubscriber) proceed() {
	l, wanted := f.line, f.line.session.Bridge.In
	f.isSettled = true
	for i, route := range slices.Concat(wanted, f.far.Filters) {
		at := mqttlog.FindRoute(f.far.Filters, route.Pattern)
		request := packet.Subscribe
		switch {
		case mqttlog.FindRoute(wanted, route.Pattern) < 0:
			request = packet.Unsubscribe
		case i >= len(wanted), at >= 0 && f.far.Filters[at].QoS == route.QoS:
			continue
		}
		f.isSettled = false
		if l.site.ticks < l.dialer.refusedFilters[route.Pattern].dueAt {
			continue
		}
		filter := packet.Filter{Filter: bridge.Filter(route), QoS: route.QoS}
		if l.settings.Version == packet.V5 {
			filter.NoLocal = true
			filter.RetainAsPublished = true
			filter.RetainHandling = packet.SendRetainedIfNew
		}
		f.id = subscribeID
		f.route = route
		f.receipt = l.send(&packet.Packet{Type: request, ID: f.id, Filters: []packet.Filter{filter}})
		return
	}
	if f.isSettled { // a refused change may have become needless
		clear(l.dialer.refusedFilters)
	}
}

func (f *farSubscriber) answered(p *packet.Packet) {
	if f.id == 0 || p.ID != f.id {
		return
	}
	f.line.confirm(f.receipt)
	if len(p.Reasons) > 0 && p.Reasons[0].Failed() {
		f.refused(p.Reasons[0].String())
		return
	}
	f.id = 0
	delete(f.line.dialer.refusedFilters, f.route.Pattern)
	f.far.Filters = slices.DeleteFunc(f.far.Filters, func(r mqttlog.Route) bool { return r.Pattern == f.route.Pattern })
	if p.Type == packet.SubAck {
		f.far.Filters = append(f.far.Filters, f.route)
	}
	f.extendReplay()
	f.note()
	f.proceed()
}

func (f *farSubscriber) refused(why string) {
	d := f.line.dialer
	if d.refusedFilters == nil {
		d.refusedFilters = map[string]retry{}
	}
	r := d.refusedFilters[f.route.Pattern]
	r.fail(d.site.ticks, why)
	d.refusedFilters[f.route.Pattern] = r
	f.id = 0
}
