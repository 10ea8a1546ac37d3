package simulation

import (
	"slices"
	"time"

	"holdfast/internal/mqtt/natsmap"
	"holdfast/node/mqtt/broker"
	mqttdevice "holdfast/node/mqtt/broker/device"
)

// router is the attachment of a member's broker to NATS. Routes have their own delays, so QoS 0 may overtake the log or lag
// behind it. Shared subscriptions get no QoS 0 here.
type router struct {
	process *process
	// patterns are the interests that make the broker a subscriber. forQueues are those of a leader.
	patterns, forQueues []string
	delay               int64 // is added to every way to this member
	sendDelay           int64 // is added to the way from this member to a subscriber at another
	interestDelay       int64 // passes before the other members know of a change in patterns
	// subscriber is a NATS client of this member that gets all messages of devices. It may be nil.
	subscriber func(*mqttdevice.Message)
	// lastArrival is the time at which all routed messages have reached those clients.
	lastArrival int64
}

const queuesGroup = "/" // device.ForQueues

func (p *process) mqttOptions() *broker.Setup {
	if !p.host.world.plan.devices {
		return nil
	}
	p.router = &router{process: p}
	return &broker.Setup{
		Router: func(string) mqttdevice.Router { return p.router }, Bridges: p.bridges,
		RetainDelay: func() time.Duration { return p.host.retainDelay },
	}
}

func (r *router) Inbox() string { return "_INBOX.devices." }
func (r *router) GuardDevices() {}

// Simulated clusters exchange no retained messages.
func (r *router) ListenToPeers(bool) {}
func (r *router) HasPeers() bool     { return false }

func (r *router) RetainAtPeers(m *mqttdevice.Message, _ byte) {
	r.process.host.world.fail("the broker sends %s to peers, but none listens", m.Subject)
}

// HasSubscriber counts a linked cluster as a subscriber, because Route sends it everything.
func (r *router) HasSubscriber(subject string) bool {
	w := r.process.host.world
	matches := func(pattern string) bool { return covers(pattern, subject) }
	return w.farDevices != nil || slices.ContainsFunc(w.hosts, func(h *host) bool {
		return h.process != nil && (h.process.router.subscriber != nil || slices.ContainsFunc(h.process.router.patterns, matches))
	})
}

func (r *router) Borders() mqttdevice.Borders {
	return mqttdevice.Borders{HasCopies: r.process.host.world.farDevices != nil}
}

func (r *router) Listen(pattern, group string, listens bool) {
	list := &r.patterns
	if group == queuesGroup {
		list = &r.forQueues
	} else if group != "" {
		return
	}
	change := func() {
		*list = slices.DeleteFunc(*list, func(other string) bool { return other == pattern })
		if listens {
			*list = append(*list, pattern)
		}
	}
	if r.interestDelay == 0 {
		change()
		return
	}
	r.process.host.world.after(r.interestDelay, change)
}

func (r *router) Route(m *mqttdevice.Message) {
	from := r.process.host
	w := from.world
	r.routeToSubscribers(m)
	for _, h := range w.hosts {
		if h != from && h.process != nil && !m.Logged && w.network.reaches(from.number, h.number) {
			h.process.router.carry(from.number, *m)
		}
	}
	if w.farDevices == nil {
		return
	}
	plain := mqttdevice.Message{Subject: m.Subject, Header: m.Header, Payload: m.Payload, IsOutside: true}
	copied := plain
	copied.Subject = natsmap.CopyPrefix + m.Subject
	for _, h := range w.farDevices() {
		if h.process != nil {
			h.process.router.carry(overLeafLink, plain)
			h.process.router.carry(overLeafLink, copied)
		}
	}
}

func (r *router) routeToSubscribers(m *mqttdevice.Message) {
	from := r.process.host
	w := from.world
	for _, h := range w.hosts {
		switch {
		case h.process == nil || h.process.router.subscriber == nil:
		case h == from:
			r.subscriber(m)
		case w.network.reaches(from.number, h.number):
			to := h.process.router
			at := w.nats.arrival(toBroker, from.number, h.number) + r.sendDelay + to.delay
			r.lastArrival = max(r.lastArrival, at)
			w.at(at, func() { to.subscriber(m) })
		}
	}
}

// Flush waits until the routed messages have reached the subscribers.
func (r *router) Flush() (waits bool) {
	p, w := r.process, r.process.host.world
	w.at(max(w.now, r.lastArrival)+millisecond, func() {
		p.put(mailMessage, func() { p.member.HandleDevice("", &mqttdevice.Input{Kind: mqttdevice.Drained}) })
	})
	return true
}

// overLeafLink stands for the number of a host in another cluster.
const overLeafLink = -1

// carry brings a message from a host, behind its earlier ones.
func (r *router) carry(from int, m mqttdevice.Message) {
	p, w := r.process, r.process.host.world
	send := func(group string) {
		in := mqttdevice.Input{Kind: mqttdevice.Heard, Group: group, Message: &m}
		w.at(w.nats.arrival(toBroker, from, p.host.number)+r.delay, func() {
			p.put(mailMessage, func() { p.member.HandleDevice("", &in) })
		})
	}
	matches := func(pattern string) bool {
		return covers(pattern, m.Subject) && !(natsmap.IsWild(pattern) && natsmap.IsHidden(m.Subject))
	}
	if slices.ContainsFunc(r.patterns, matches) {
		send("")
		return
	}
	if qos, _ := natsmap.QoS(m.Header); qos > 0 && slices.ContainsFunc(r.forQueues, matches) {
		send(queuesGroup)
	}
}
