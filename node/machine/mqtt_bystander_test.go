package machine

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
)

// maxEntrySteps is the work that one entry may do, whatever the size of the fleet. A step takes well below a microsecond.
const maxEntrySteps = 300_000

// site has a bystander and a fleet. The bystander is a stream, a connected device, and an absent session with a backlog.
// It uses other topics than the fleet, so it must notice nothing of what the fleet does.
type site struct {
	*mqttWorld
	random  *rand.Rand
	devices int
	limits  mqttlog.Limits
	backlog int
	heap    int64 // before the fleet came
	saved   savedPairs
	twin    *Machine // nil until the first restart
}

func TestAFleetDoesNotHarmABystander(t *testing.T) {
	sizes := []int{100, 100, 100, 1000} // by seed
	if testing.Short() {
		sizes = sizes[:1]
	}
	for number, fleet := range fleets {
		for seed, devices := range sizes {
			t.Run(fmt.Sprintf("%s/%d devices/seed %d", fleet.name, devices, seed), func(t *testing.T) {
				s := newSite(t, fleet.level, devices, rand.New(rand.NewPCG(uint64(seed), uint64(number))))
				fleet.act(s)
				s.restart()
				s.endFleet()
				s.checkBystander()
			})
		}
	}
}

func newSite(t *testing.T, level byte, devices int, random *rand.Rand) *site {
	s := &site{mqttWorld: &mqttWorld{world: newWorldAt(t, level)}, random: random, devices: devices, backlog: 20 * devices, saved: savedPairs{}}
	if level < feature.RepeatedLists { // there, the longest queue loses first
		s.backlog = 100
	}
	s.machine = New(Options{})
	s.limits = sharedLimits(1<<30, 1<<30, uint64(devices)*12<<10)
	s.open(s.limits)
	s.apply()
	s.stream("JOBS")
	s.stalled("panel", 4, "panel")

	from := s.join("historian")
	switch random.IntN(3) {
	case 0:
		s.subscribeWith(from, "plant.>", mqttlog.Rights("").Deny("plant.secret"))
	case 1:
		s.subscribe(from, "plant.>", "*.alarm")
	default: // some fleets have this filter too
		s.subscribeWith(from, "cmd.>", mqttlog.Rights("").Allow("cmd.historian").Deny(">"))
	}
	s.crash(from)
	s.commit()
	s.repeat(s.backlog, func(int) { // it gets one of the two
		s.send("plant.reading")
		s.send("cmd.historian")
	})
	s.heap = liveHeapBytes()
	return s
}

func liveHeapBytes() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// commit applies the batch, and checks its work. A restored member has no caches, so it is checked too.
func (s *site) commit() {
	s.t.Helper()
	s.apply()
	s.checkSteps(s.machine)
	if s.twin != nil {
		if err := s.twin.Apply(s.index, s.entries[s.index], new(Results)); err != nil {
			s.t.Fatal(err)
		}
		s.checkSteps(s.twin)
		expect(s.t, "the summary of the restored member", s.twin.Summary(), s.machine.Summary())
	}
	clear(s.entries)
}

func (s *site) checkSteps(m *Machine) {
	s.t.Helper()
	steps := peek(m.mqtt, "steps")
	if steps.Int() > maxEntrySteps {
		s.t.Fatalf("entry %d has taken %d steps", s.index, steps.Int())
	}
	steps.SetInt(0)
}

// repeat adds commands, in entries of a usual size.
func (s *site) repeat(times int, add func(i int)) {
	s.t.Helper()
	for i := range times {
		add(i)
		if i%50 == 49 || i == times-1 {
			s.commit()
		}
	}
}

// catchUp applies the ticks that the machine asks for.
func (s *site) catchUp() {
	for due := s.machine.NextExpiry(); due != 0 && due <= s.now; due = s.machine.NextExpiry() {
		s.commit()
	}
}

// restart replaces the twin. It checks the RAM of both members against their estimates, by which a node keeps its limit.
func (s *site) restart() {
	const slackBytes = 1 << 20
	s.twin = nil
	allowed := 2*s.machine.Memory() + slackBytes
	running := liveHeapBytes()
	s.twin = s.saved.restartWith(s.world, Options{})
	restored := liveHeapBytes()
	peek(s.twin.mqtt, "steps").SetInt(0)
	if running-s.heap > allowed || restored-running > allowed {
		s.t.Fatalf("the state takes %d bytes, and %d after a restart, but %d are allowed", running-s.heap, restored-running, allowed)
	}
	expect(s.t, "the queues are within their memory", s.registry().Usage().Queues <= s.limits.Memory, true)
}

func (s *site) join(clientID string) mqttlog.Connection {
	return s.connect(mqttlog.Command{ClientID: clientID, Expiry: mqttlog.NeverExpires, Window: 1024})
}

// crash ends a connection that has got its whole window.
func (s *site) crash(from mqttlog.Connection) {
	s.batch.MQTT(&mqttlog.Command{Kind: mqttlog.Detach, From: from, Expiry: mqttlog.NeverExpires, Sent: 1 << 40})
}

// subscribeWith asks for the retained messages too.
func (w *mqttWorld) subscribeWith(from mqttlog.Connection, pattern string, rights mqttlog.Rights) {
	options := mqttlog.Subscription{Pattern: pattern, QoS: 1}
	w.batch.MQTT(&mqttlog.Command{Kind: mqttlog.Subscribe, Flags: mqttlog.Replay, From: from, Subscription: options, Rights: rights})
}

func (s *site) send(subject string) { s.devicePublish(mqttlog.Command{QoS: 1}, subject, "x", 0) }

// fetch acknowledges all that a connected client gets, and counts it.
func (s *site) fetch(clientID string) (messages int) {
	session := s.registry().Session(clientID)
	for len(session.Window(0)) > 0 || session.Waiting() > 0 {
		if len(session.Window(0)) == 0 && s.machine.NextExpiry() == 0 {
			s.t.Fatalf("%s waits for ever", clientID)
		}
		acks := mqttlog.Command{Kind: mqttlog.Acks, From: session.Holder}
		for _, d := range session.Window(0) {
			acks.Acks = append(acks.Acks, mqttlog.Ack{Connection: session.Holder.Number, Delivery: d.Number})
			if d.HasMessage() {
				messages++
			}
		}
		s.batch.MQTT(&acks)
		s.commit()
	}
	return messages
}

func (s *site) endFleet() {
	fleet := s.registry().Sessions()[2:]
	for i, session := range fleet {
		s.batch.MQTT(&mqttlog.Command{Kind: mqttlog.EndSession, ClientID: session.ClientID})
		if i%10 == 0 || i == len(fleet)-1 {
			s.commit()
		}
	}
}

func (s *site) checkBystander() {
	s.send("jobs.new")
	s.send("panel")
	s.join("historian")
	s.commit()
	expect(s.t, "the messages of the stream", s.machine.Stream("JOBS").State().Msgs, 1)
	expect(s.t, "the messages of the connected device", s.fetch("panel"), 1)
	expect(s.t, "the backlog", s.fetch("historian"), s.backlog)
	s.catchUp()
	expect(s.t, "the memory of the empty queues", s.registry().Usage().Queues, 0)
	expect(s.t, "the digest of the restored member", s.twin.Digest(), s.machine.Digest())
}
