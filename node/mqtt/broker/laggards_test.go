package broker

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/mqtt/broker/device"
	"holdfast/node/serving/frontend"
)

const largeBytes = 256 << 10

// stall connects a client that subscribes to its ID, and whose socket takes nothing.
func (r *rig) stall(id string) *client {
	c := r.connect(id, nil).listen(id, 1)
	c.hasNoSpace = true
	return c
}

// burst gives the subscribers of a topic messages whose payloads begin with their number. They pass no log, which spares the test's RAM.
func (r *rig) burst(topic string, qos byte, messages, bytes int) {
	h := r.broker.host
	for i := range messages {
		payload := fmt.Appendf(nil, "%06d%s", i, strings.Repeat(" ", bytes))
		h.queueFor(h.matcher.match(topic, arrival{qos: qos, queuedQoS: qos}), h.pass(&device.Message{Subject: topic, Payload: payload}, "", ""))
	}
}

// fillAll lets so many stalled devices get more than the queues of all connections take.
func (r *rig) fillAll(devices int, qos byte, messageBytes int) (stalled []*client) {
	for i := range devices {
		stalled = append(stalled, r.stall(fmt.Sprint("stalled", i)))
		r.clients = nil // the rig visits them in each round
	}
	for i := range devices {
		r.burst(fmt.Sprint("stalled", i), qos, maxAllLiveBytes/devices/messageBytes+2, messageBytes)
	}
	return stalled
}

// catchUp lets a stalled client read, and returns the number of its messages.
func (c *client) catchUp() int {
	c.hasNoSpace = false
	c.drain()
	c.acknowledgeAll()
	messages := len(c.received)
	c.received = nil
	return messages
}

func TestStalledDevicesCostAPromptSubscriberNothing(t *testing.T) {
	for _, c := range []struct {
		name                  string
		devices, messageBytes int
		stalledQoS, promptQoS byte
		stall                 time.Duration
		isHeapFull            bool
	}{
		{"four", 4, largeBytes, 1, 1, 3 * time.Second, false},
		{"a full heap", 4, largeBytes, 1, 1, 3 * time.Second, true},
		{"a stall that has just begun", 4, largeBytes, 1, 1, time.Second / 5, false},
		{"QoS 0", 4, largeBytes, 0, 0, 3 * time.Second, false},
		{"QoS 0 beside QoS 1", 4, largeBytes, 1, 0, 3 * time.Second, false},
		{"a fleet", 6500, 2000, 1, 1, 3 * time.Second, false},
		{"a fleet with QoS 0", 6500, 2000, 0, 0, 3 * time.Second, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t)
			r.broker.IsHeapFull = func() bool { return c.isHeapFull }
			r.fillAll(c.devices, c.stalledQoS, c.messageBytes)
			r.pass(c.stall)
			prompt, before := r.stall("prompt"), r.broker.host.liveBytes
			r.burst("prompt", c.promptQoS, 1000, 8<<10)
			if held := r.broker.host.liveBytes; held > before+2*fairLiveBytes {
				t.Errorf("the queues have grown from %d to %d bytes", before, held)
			}
			expect(t, "the prompt subscriber's messages", prompt.catchUp(), 1000)
		})
	}
}

func TestSmallAndYoungerBacklogsStayWhileALargeOldOneCanPay(t *testing.T) {
	r := newRig(t)
	small, onSlowLine, prompt := r.stall("small"), r.stall("slow-line"), r.stall("prompt")
	r.burst("small", 1, 3, largeBytes)
	r.pass(time.Minute)
	r.fillAll(16, 1, largeBytes)
	r.pass(20 * time.Second)
	r.burst("slow-line", 1, 20, largeBytes) // it becomes the largest backlog
	r.pass(5 * time.Second)
	r.burst("slow-line", 1, 20, largeBytes)
	r.burst("prompt", 1, 40, largeBytes)
	expect(t, "the messages", fmt.Sprint(small.catchUp(), onSlowLine.catchUp(), prompt.catchUp()), "3 40 40")
}

func TestALaggardGivesUpQoS0BeforeAcknowledgedMessages(t *testing.T) {
	for qos := range byte(2) {
		r := newRig(t)
		r.fillAll(4, 0, largeBytes)
		for i := range 4 {
			r.burst(fmt.Sprint("stalled", i), 1, 15, largeBytes)
		}
		r.pass(3 * time.Second)
		prompt := r.stall("prompt")
		r.burst("prompt", qos, 40, largeBytes)
		expect(t, "the prompt subscriber's messages", prompt.catchUp(), 40)
		r.pass(2 * time.Second)
		expect(t, "the acknowledged messages that are lost", r.lost(mqttlog.SlowClient), 0)
	}
}

func TestQoS0CausesNoFirstLossOfAnAcknowledgedMessage(t *testing.T) {
	r := newRig(t)
	var paused []*client
	for i := range 5 {
		paused = append(paused, r.stall(fmt.Sprint("paused", i)))
		r.burst(fmt.Sprint("paused", i), 1, 45, largeBytes)
	}
	r.pass(3 * time.Second)
	r.stall("dashboard")
	r.burst("dashboard", 0, 40, largeBytes)
	for _, c := range paused {
		expect(t, "the messages of a paused device", c.catchUp(), 45)
	}
}

func TestAFleetKeepsAFreshBroadcastWithinItsFairShares(t *testing.T) {
	const devices, messages = 3000, 200
	r := newRig(t)
	for i := range devices {
		r.connect(fmt.Sprint("device", i), nil).listen("all", 1).hasNoSpace = true
		r.clients = nil
	}
	r.burst("all", 1, messages, 10)
	expect(t, "the queues are full", r.broker.host.liveBytes > maxAllLiveBytes, true)
	r.pass(time.Second)
	r.stall("backend")
	r.burst("backend", 1, 10, largeBytes)
	for i := range devices {
		expect(t, "the messages of a device", len(r.broker.host.byID[fmt.Sprint("device", i)].outbound.queue), messages)
	}
}

// The rule: each message arrives in order or is counted for its client, and the queues stay within their bounds.
func TestEachMessageForASlowClientArrivesOrIsCounted(t *testing.T) {
	for seed := range uint64(3) {
		r, random := newRig(t), rand.New(rand.NewPCG(seed, 0))
		h := r.broker.host
		clients := make([]*client, 9)
		var sent, got [2]uint64 // by QoS
		for i := range clients {
			clients[i] = r.connect(fmt.Sprint("c", i), withWindow(2, 0)).listen(fmt.Sprint("c", i, "/#"), 1).listen("all/#", 1)
			clients[i].hasNoSpace = random.IntN(3) > 0 // the others read, and send no acks
		}
		read := func(c *client) {
			c.hasNoSpace = false
			c.drain()
			c.acknowledgeAll()
			last := map[string]string{}
			for _, p := range c.received {
				if p.Type == packet.Publish {
					got[p.QoS]++
					expect(t, "the order on "+p.Topic, string(p.Payload[:6]) > last[p.Topic], true)
					last[p.Topic] = string(p.Payload[:6])
				}
			}
			c.received, c.hasNoSpace = nil, random.IntN(2) == 0
		}
		for step := range 120 {
			i, qos, messages, bytes := random.IntN(len(clients)), byte(random.IntN(2)), random.IntN(40), random.IntN(2*largeBytes)
			switch random.IntN(20) {
			case 0:
				read(clients[i])
			case 1:
				clients[i].send(subscribePacket(1, "unused")) // a replay enters the queue
			case 2, 3:
				r.burst(fmt.Sprint("all.", step), qos, messages, bytes/8)
				sent[qos] += uint64(messages * len(clients))
			default:
				r.burst(fmt.Sprint("c", i, ".", step), qos, messages, bytes)
				sent[qos] += uint64(messages)
			}
			if allowed := maxAllLiveBytes + 2*len(clients)*(fairLiveBytes+2*largeBytes); h.liveBytes > allowed {
				t.Fatalf("with seed %d, the queues hold %d bytes", seed, h.liveBytes)
			}
			r.pass(time.Duration(random.IntN(20)) * frontend.TickInterval)
		}
		var missed uint64
		for i, c := range clients {
			read(c)
			missed += h.byID[fmt.Sprint("c", i)].traffic.Missed
		}
		r.pass(time.Minute)
		expect(t, "the bytes that still wait", h.liveBytes, 0)
		expect(t, "the messages with QoS 0", got[0]+missed, sent[0])
		expect(t, "the total of the missed messages", r.broker.Totals().Missed, missed)
		expect(t, "the messages with QoS 1", got[1]+r.lost(mqttlog.SlowClient), sent[1])
	}
}

func TestASubscriberIsSlowUntilItHasCaughtUpAndAPeriodHasPassed(t *testing.T) {
	const period = 2 * time.Second
	r := newRig(t)
	slow := func() string {
		var all []string
		for p := range SlowSubscribersOf(r.broker, period) {
			all = append(all, fmt.Sprint(p.ClientID, " ", p.Traffic.Missed))
		}
		slices.Sort(all)
		return strings.Join(all, ", ")
	}
	stays, leaves := r.stall("stays"), r.stall("leaves")
	r.stall("other")
	r.burst("other", 0, 40, largeBytes)
	r.burst("stays", 0, 50, largeBytes)
	r.burst("leaves", 0, 60, largeBytes)
	leaves.leave()
	expect(t, "the slow subscribers", slow(), "leaves 12, stays 2")
	r.pass(2 * period)
	expect(t, "after the period", slow(), "stays 2")
	expect(t, "its messages", stays.catchUp(), 48)
	expect(t, "after it has caught up", slow(), "")
}
