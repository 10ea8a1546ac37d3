package simulation

import (
	"fmt"
	"slices"
	"strings"

	"holdfast/node/machine"
)

// check compares what the devices have sent and got with the stream, at the end of a run.
func (p *plant) check(state *machine.Machine) {
	stream := state.Stream(plantName)
	var stored []string // topics, each of one reading
	for seq := uint64(1); seq <= stream.LastSeq(); seq++ {
		stored = append(stored, strings.ReplaceAll(stream.SubjectOf(seq), ".", "/"))
	}
	for _, d := range p.sensors {
		p.checkStored(d, stored)
	}
	for _, d := range p.panels {
		if got, want := firsts(p.topicsOf(d)), firsts(stored); !slices.Equal(got, want) {
			p.world.fail("%s has other readings than the stream: %s", d.id, difference(got, want))
		}
	}
	for _, members := range p.groups {
		got, want := slices.Sorted(slices.Values(firsts(p.topicsOf(members...)))), slices.Sorted(slices.Values(firsts(stored)))
		if !slices.Equal(got, want) {
			p.world.fail("the group of %s has other readings than the stream: %s", members[0].id, difference(got, want))
		}
	}
	p.checkViewer(stored)
	if p.cloud != nil {
		p.cloud.check(state, stored)
	}
	for _, d := range p.beacons {
		p.checkWills(d)
	}
	for _, c := range state.Account("").MQTT().Counts() {
		if !c.Cause.IsRefusal() {
			p.world.fail("a loss is counted although no queue was full: %+v", c)
		}
	}
}

// checkStored: the stream has the acknowledged readings in their order. With QoS 2 it has each once, and no refused one.
func (p *plant) checkStored(d *device, stored []string) {
	var want []string
	doubtful := map[string]bool{}
	for _, r := range d.sent {
		times := count(stored, r.Topic)
		if (r.acknowledged && times == 0) || (r.QoS == 2 && times > 1) || (r.QoS == 2 && r.refused && times > 0) {
			p.world.fail("the stream has %s %d times (QoS %d, acknowledged: %v)", r.Topic, times, r.QoS, r.acknowledged)
		}
		doubtful[r.Topic] = r.doubtful
		if times > 0 && !r.doubtful {
			p.world.checks.acked++
			want = append(want, r.Topic)
		}
	}
	got := slices.DeleteFunc(firsts(stored), func(topic string) bool { return !strings.Contains(topic, d.id) || doubtful[topic] })
	if !slices.Equal(got, want) {
		p.world.fail("the stream has the readings of %s out of order: %s", d.id, difference(got, want))
	}
}

// topicsOf returns the topics that devices have got. None may have come twice with QoS 2.
func (p *plant) topicsOf(devices ...*device) (topics []string) {
	seen := map[string]bool{}
	for _, d := range devices {
		for _, a := range d.got {
			if a.qos == 2 && seen[a.topic] {
				p.world.fail("%s gets %s a second time with QoS 2", d.id, a.topic)
			}
			seen[a.topic] = true
			topics = append(topics, a.topic)
		}
	}
	return topics
}

// checkViewer: each connection with a clean session gets a part of the stream without a gap.
func (p *plant) checkViewer(stored []string) {
	byConnection := make([]string, len(p.viewer.sockets)+1)
	for _, a := range p.viewer.got {
		byConnection[a.connection] += a.topic + " "
	}
	all := strings.Join(stored, " ") + " "
	for connection, got := range byConnection {
		if !strings.Contains(all, got) {
			p.world.fail("connection %d of the viewer gets readings that are not consecutive: %s", connection, got)
		}
	}
}

// checkWills: each connection that has ended has one will, unless it was admitted without a leader.
// No state of a connection follows its will, or a state of a later connection. The last state is retained.
func (p *plant) checkWills(d *device) {
	w, topic := p.world, "state/"+d.id
	var states []string
	newest := 0
	for _, a := range p.monitor.got {
		if a.topic != topic {
			continue
		}
		var state string
		var connection int
		_, _ = fmt.Sscan(a.payload, &state, &connection) // addBeacon has written it
		if state == "online" && a.qos == 0 {
			continue // the broker could not store it, so the device may repeat it
		}
		if slices.Contains(states, a.payload) {
			w.fail("%s is %q twice", d.id, a.payload)
		}
		// A persistent session repeats its message on a later connection. A CONNECT that the device has given up may still arrive.
		isOrdered := d.sockets[connection-1].accepted && (state == "offline" || !d.persistent)
		if isOrdered && (connection < newest || slices.Contains(states, fmt.Sprint("offline ", connection))) {
			w.fail("%s is %q after %q", d.id, a.payload, states)
		}
		if state == "online" {
			newest = max(newest, connection)
		}
		states = append(states, a.payload)
	}
	for _, s := range d.sockets {
		hasWill := slices.Contains(states, fmt.Sprint("offline ", s.number))
		if s.isLocal && s == d.socket {
			w.fail("%s still has the connection that it got without a leader", d.id)
		}
		if s.accepted && !s.isLocal && hasWill == (s == d.socket) {
			w.fail("%s has connection %d now, and the will of connection %d is published: %v", d.id, d.socket.number, s.number, hasWill)
		}
	}
	retained := p.late.got[slices.IndexFunc(p.late.got, func(a arrival) bool { return a.topic == topic })].payload
	if last := states[len(states)-1]; retained != last {
		w.fail("%s was %q last, but %q is retained", d.id, last, retained)
	}
	if last := d.sent[len(d.sent)-1]; last.acknowledged && retained != string(last.Payload) {
		w.fail("%s has said %q last, but %q is retained", d.id, last.Payload, retained)
	}
}

func count(list []string, text string) (n int) {
	for _, one := range list {
		if one == text {
			n++
		}
	}
	return n
}

// firsts returns a list without its repetitions.
func firsts(list []string) []string {
	seen := map[string]bool{}
	return slices.DeleteFunc(slices.Clone(list), func(text string) bool {
		defer func() { seen[text] = true }()
		return seen[text]
	})
}

// difference shows where two lists begin to differ.
func difference(got, want []string) string {
	at := 0
	for at < min(len(got), len(want)) && got[at] == want[at] {
		at++
	}
	return fmt.Sprintf("from place %d on %v instead of %v", at, got[at:min(at+4, len(got))], want[at:min(at+4, len(want))])
}
