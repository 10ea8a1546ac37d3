package simulation

import (
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/packet"
	"holdfast/node/machine"
)

// hasDevices reports whether the run of a seed has MQTT devices. The small seeds have none, because tests rely on what their
// runs come to.
func hasDevices(seed uint64) bool { return seed > 2000 && seed%10 == 4 }

const plantName = "PLANT"

// plant is a site of MQTT devices. check_devices.go has their promises.
type plant struct {
	world   *world
	sensors []*device // publish numbered readings into the stream
	panels  []*device // subscribe to all readings, with persistent sessions
	viewer  *device   // does so with a clean session
	groups  [][]*device
	beacons []*device // have a retained state, which their wills replace
	monitor *device   // subscribes to those states
	late    *device   // asks for the retained states at the end
	cloud   *cloud    // may be nil
	started bool
	last    int // readings since the faults ended
}

func newPlant(w *world) *plant {
	p := &plant{world: w}
	if w.allowed != nil {
		w.allowed.MaxStreams += 3
	}
	w.keepStream(w.newClient(nil), &server.StreamConfig{Name: plantName})
	add := func(id string, version packet.Version, persistent bool, filter string, qos byte) *device {
		return w.addDevice(&device{id: id, version: version, persistent: persistent, filter: packet.Filter{Filter: filter, QoS: qos}, restless: true})
	}
	const readings = plantName + "/#"
	p.panels = []*device{add("panel3", packet.V311, true, readings, 2), add("panel5", packet.V5, true, readings, 2), add("panel", packet.V5, true, readings, 1)}
	p.viewer = add("viewer", packet.V5, false, readings, 2)
	p.groups = [][]*device{
		{add("exact1", packet.V311, true, "$share/exact/"+readings, 2), add("exact2", packet.V5, true, "$share/exact/"+readings, 2)},
		{add("worker1", packet.V5, true, "$share/work/"+readings, 1), add("worker2", packet.V311, false, "$share/work/"+readings, 1)},
	}
	p.monitor = add("monitor", packet.V5, true, "state/#", 2)
	if hasBridge(w.options.Seed) {
		p.cloud = newCloud(w)
	}
	w.after(second, p.act)
	return p
}

// start adds the publishers, once the stream and all persistent subscriptions exist.
func (p *plant) start() {
	w := p.world
	leader := w.leader()
	if leader == nil || leader.member.Machine().Stream(plantName) == nil {
		return
	}
	for _, d := range w.devices {
		if d.persistent && !d.subscribed {
			return
		}
	}
	p.started = true
	for i, version := range []packet.Version{packet.V311, packet.V5, packet.V311} {
		p.sensors = append(p.sensors, w.addDevice(&device{id: fmt.Sprint("sensor", i), version: version, persistent: true, restless: true}))
		p.beacons = append(p.beacons, w.addBeacon(&device{id: fmt.Sprint("beacon", i), version: version, persistent: i == 0, restless: true}))
	}
}

// addBeacon adds a device that says "online N" on its connection N, and has the will "offline N".
func (w *world) addBeacon(d *device) *device {
	topic := "state/" + d.id
	d.will = func(connection int) *packet.Will {
		return &packet.Will{Topic: topic, Payload: fmt.Append(nil, "offline ", connection), QoS: 2, Retain: true}
	}
	d.online = func(connection int) { d.publish(topic, fmt.Sprint("online ", connection), 2, true) }
	return w.addDevice(d)
}

// lastReadings are published after the faults.
const lastReadings = 10

func (p *plant) act() {
	w := p.world
	w.after(w.often(20*millisecond, 400*millisecond), p.act)
	if !p.started {
		p.start()
		return
	}
	for i, d := range p.sensors {
		qos := []byte{2, 2, 1}[i]
		for n := 1 + w.random.IntN(4); n > 0 && d.isConnected() && len(d.flying) < 16 && p.last < lastReadings; n-- {
			d.publish(fmt.Sprint(plantName, "/", d.id, "/", len(d.sent)), "x", qos, false)
			if w.clients.quiet {
				p.last++
			}
		}
	}
	if w.clients.quiet {
		return
	}
	// The connection ends while its packets are in flight. The broker may learn of that only from the next one.
	d := w.devices[w.random.IntN(len(w.devices))]
	w.after(w.often(0, 8*(w.plan.delay+w.plan.latency)), func() {
		switch {
		case !d.isConnected():
		case w.chance(0.5):
			d.hangUp()
		default:
			d.reconnect()
		}
	})
}

// missing says what a device still waits for.
func (p *plant) missing(state *machine.Machine) string {
	if p.last < lastReadings {
		return "the sensors have not published their last readings"
	}
	for _, d := range p.world.devices {
		if text := d.missing(); text != "" {
			return d.id + " " + text
		}
	}
	registry := state.Account("").MQTT()
	if p.cloud != nil {
		if text := p.cloud.missing(state); text != "" {
			return text
		}
	}
	if registry.Queued() > uint64(len(deadLetters(state))) {
		return fmt.Sprintf("the MQTT sessions have %d queued messages", registry.Queued())
	}
	for _, s := range registry.Sessions() {
		if !s.Connected || (len(s.Window(0)) > 0 && s.Bridge == nil) {
			return fmt.Sprintf("the session of %s has no connection, or an unfinished delivery", s.ClientID)
		}
	}
	if p.late == nil {
		p.late = p.world.addDevice(&device{id: "late", version: packet.V5, filter: packet.Filter{Filter: "state/#", QoS: 1}})
	}
	if len(p.late.got) < len(p.beacons) {
		return "a new subscriber lacks retained messages"
	}
	return ""
}

func (d *device) missing() string {
	switch {
	case !d.isConnected() || !d.socket.isOpen():
		return "has no connection"
	case len(d.flying) > 0:
		return "waits for acknowledgements"
	case d.holding.Len() > 0:
		return "waits for a PUBREL"
	case d.socket.cost != 0:
		return "has packets that the broker has not released"
	}
	for _, s := range d.sockets {
		if s != d.socket && s.isOpen() {
			return fmt.Sprintf("has a second connection, number %d at %s", s.number, s.process.host.name)
		}
	}
	return ""
}
