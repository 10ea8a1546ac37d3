package broker

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/topictree"
	"holdfast/node/internal/serving/broker/device"
)

// Health checks and dashboards read Mosquitto's topics below $SYS/broker. Each host makes them for its own connections at the
// listeners of mqtt.include. They look like retained messages with QoS 0, but neither the log nor NATS has them.

// loadMinutes are the periods of the moving averages.
var loadMinutes = [...]int{1, 5, 15}

type system struct {
	source      device.System     // nil before the first such connection
	values      map[string]string // by subject; nil while the topics are off
	loads       map[string]load
	sampledAt   int // the uptime in seconds
	mostClients int
}

type load struct {
	total     uint64
	perMinute [len(loadMinutes)]float64
}

// tickSystem sends the values that have changed, if the interval has passed.
func (h *host) tickSystem() {
	s := &h.system
	if s.source == nil {
		return
	}
	s.mostClients = max(s.mostClients, len(h.byID))
	traffic := s.source.Sample()
	if traffic.IntervalSeconds == 0 {
		s.values = nil
		return
	}
	if s.values != nil && traffic.UptimeSeconds-s.sampledAt < traffic.IntervalSeconds {
		return
	}
	old := s.values
	s.values = map[string]string{}
	s.noteTraffic(&traffic)
	h.noteClients()
	for _, subject := range slices.Sorted(maps.Keys(s.values)) {
		if value := s.values[subject]; value != old[subject] {
			receivers := h.matcher.match(subject, arrival{retain: true})
			receivers = slices.DeleteFunc(receivers, func(r receiver) bool { return r.conn.link.Login().File == nil })
			h.queueFor(receivers, &message{subject: subject, payload: []byte(value)})
		}
	}
}

func (s *system) set(value any, topics ...string) {
	for _, topic := range topics {
		subject, _ := natsmap.Subject("$SYS/broker/" + topic) // these topics are valid
		s.values[subject] = fmt.Sprint(value)
	}
}

func (s *system) noteTraffic(t *device.Traffic) {
	minutes := float64(max(t.UptimeSeconds-s.sampledAt, 1)) / 60
	s.sampledAt = t.UptimeSeconds
	s.set("holdfast version "+t.Version, "version")
	s.set(fmt.Sprintf("%d seconds", t.UptimeSeconds), "uptime")
	s.average("connections", t.Logins, minutes)
	for direction, flow := range map[string]device.Flow{"received": t.Received, "sent": t.Sent} {
		s.set(flow.Bytes, "bytes/"+direction)
		s.set(flow.Packets, "messages/"+direction)
		s.set(flow.Publishes, "publish/messages/"+direction)
		s.average("bytes/"+direction, flow.Bytes, minutes)
		s.average("messages/"+direction, flow.Packets, minutes)
		s.average("publish/"+direction, flow.Publishes, minutes)
	}
}

// average takes a total, and the time since its last sample.
func (s *system) average(name string, total uint64, minutes float64) {
	if s.loads == nil {
		s.loads = map[string]load{}
	}
	l := s.loads[name]
	rate := float64(total-l.total) / minutes
	for i, period := range loadMinutes {
		l.perMinute[i] = rate + (l.perMinute[i]-rate)*math.Exp(-minutes/float64(period))
		s.set(fmt.Sprintf("%.2f", l.perMinute[i]), fmt.Sprintf("load/%s/%dmin", name, period))
	}
	l.total = total
	s.loads[name] = l
}

// noteClients counts the connections of this host, and the stored state of the whole cluster.
func (h *host) noteClients() {
	var absent, subscriptions, retained int
	var queued uint64
	for _, c := range h.byID {
		subscriptions += len(c.subscriptions)
	}
	if r := h.registry(); r != nil {
		retained, queued = r.RetainedCount(), r.Queued()
		for session := range r.EachSession() {
			if !session.Connected {
				absent++
				subscriptions += len(session.Subscriptions)
			}
		}
	}
	s := &h.system
	s.set(len(h.byID), "clients/connected", "clients/active")
	s.set(absent, "clients/disconnected", "clients/inactive")
	s.set(len(h.byID)+absent, "clients/total")
	s.set(s.mostClients, "clients/maximum")
	s.set(subscriptions, "subscriptions/count")
	s.set(retained, "retained messages/count")
	s.set(queued+uint64(retained), "messages/stored", "store/messages/count")
}

// replaySystem queues the present values for a new subscription. They wait behind its replay, and so behind the SUBACK.
func (h *host) replaySystem(c *conn, options *mqttlog.Subscription) {
	if c.link.Login().File == nil || !strings.HasPrefix(options.Pattern, "$SYS.") {
		return
	}
	h.tickSystem()
	for _, subject := range slices.Sorted(maps.Keys(h.system.values)) {
		if topictree.Overlap(options.Pattern, subject) {
			out := outgoing{message: &message{subject: subject, payload: []byte(h.system.values[subject])}}
			out.Add(options, 0, out.Retain)
			out.Retain = true
			h.queue(c, out)
		}
	}
}
