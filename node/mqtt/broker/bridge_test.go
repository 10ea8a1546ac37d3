package broker

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/bridge"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/machine"
	"holdfast/node/mqtt/internal/bridging"
	"holdfast/node/serving/frontend"
	"holdfast/test/servers/farbroker"
)

// bridgeRig has a bridge that sends up/# and both/#, and takes down/# and both/#. At the far side, they are below site/.
type bridgeRig struct {
	*rig
	hasPeers bool // the cluster has further members
	far      farbroker.Broker
	settings bridge.Settings
	sensor   *client
	wire     *wire

	isDown       bool
	bytesPerTick int // towards the far side
	lastRestore  uint64
}

// wire is a bridge.Socket.
type wire struct {
	conn   farbroker.Conn
	report func(bridge.Event)
	up     []byte
	down   []bridge.Event
	hangs  bool
}

func (w *wire) Send(packets []byte) { w.up = append(w.up, packets...) }
func (w *wire) Close()              { w.hangs = true }

func newBridgeRig(t *testing.T) *bridgeRig { return withBridge(newRig(t)) }

func withBridge(site *rig) *bridgeRig {
	r := &bridgeRig{rig: site, settings: bridge.Defaults("cloud"), bytesPerTick: 1 << 30}
	r.broker.Gateways.Activate = func() {}
	r.broker.Bridges = BridgeOptions{
		LastRestore: func() uint64 { return r.lastRestore }, IsAlone: func() bool { return !r.hasPeers }, MaxPayload: func() int { return 1 << 16 },
	}
	r.broker.bridges = r.broker.newBridges(nil)
	r.broker.bridges.Lead()
	r.settings.Addresses = []string{"far"}
	r.settings.Out = []mqttlog.Route{{Pattern: "up.>", To: "site/", QoS: 1}, {Pattern: "both.>", To: "site/", QoS: 1}}
	r.settings.In = []mqttlog.Route{{Pattern: "site.down.>", From: "site/", QoS: 1}, {Pattern: "site.both.>", From: "site/", QoS: 1}}
	r.settings.Dial = r.dialFar
	r.reload()
	r.sensor = r.connect("sensor", nil)
	return r
}

func (r *bridgeRig) dialFar(_ string, report func(bridge.Event)) bridge.Socket {
	w := &wire{report: report, down: []bridge.Event{{}}}
	if r.isDown {
		w.down[0].Err = errors.New("no route")
	}
	w.conn.Broker = &r.far
	w.conn.Write = func(data []byte) { w.down = append(w.down, bridge.Event{Data: data}) }
	w.conn.Close = func() { w.down = append(w.down, bridge.Event{Err: io.EOF}) }
	r.wire = w
	return w
}

func (r *bridgeRig) reload() {
	r.settings.Digest[0]++
	r.broker.SetBridges([]*bridge.Settings{new(r.settings)})
	r.settle()
}

// elect begins the tenure of a member that has started with some settings.
func (r *bridgeRig) elect(all ...*bridge.Settings) {
	r.broker.Follow()
	r.broker.bridges = r.broker.newBridges(all)
	r.broker.Lead()
	r.run(time.Second)
}

func (r *bridgeRig) run(d time.Duration) {
	for range d / frontend.TickInterval {
		r.pass(frontend.TickInterval)
		w := r.wire
		if w == nil || w.hangs {
			continue
		}
		events, count := w.down, min(len(w.up), r.bytesPerTick)
		w.down = nil
		w.conn.Read(w.up[:count], time.Duration(r.broker.ticks)*frontend.TickInterval)
		w.up = w.up[count:]
		for _, e := range events {
			w.report(e)
		}
	}
}

// publish takes messages as TOPIC=PAYLOAD.
func (r *bridgeRig) publish(messages ...string) {
	for _, message := range messages {
		topic, payload, _ := strings.Cut(message, "=")
		r.sensor.pass(publishPacket(topic, payload, 1, nil))
	}
	r.settle()
}

func numbered(format string, count int) (all []string) {
	for i := range count {
		all = append(all, fmt.Sprintf(format, i))
	}
	return all
}

// expectFar checks and forgets what has crossed.
func (r *bridgeRig) expectFar(want ...string) {
	r.t.Helper()
	got := r.far.Firsts()
	if !slices.EqualFunc(got, want, func(got, want string) bool { return got == "site/"+want }) || len(r.far.Faults) > 0 {
		r.t.Fatalf("%d of %d have crossed: %.300s\nfaults: %q\n%+v", len(got), len(want), fmt.Sprint(got), r.far.Faults, r.status())
	}
	r.far.Got = nil
}

func (r *bridgeRig) status() bridge.Status { return r.broker.BridgeStatus()[0] }

func (r *bridgeRig) expectProblem(text string) {
	r.t.Helper()
	if got := strings.Join(r.status().Problems, "\n"); !strings.Contains(got, text) || (text == "") != (got == "") {
		r.t.Fatalf("the problems are %q, want %q", got, text)
	}
}

func (r *bridgeRig) refuse(text string, v farbroker.Verdict) {
	r.far.Judge = func(p *packet.Packet) farbroker.Verdict {
		if strings.Contains(p.Topic+"="+string(p.Payload), text) {
			return v
		}
		return farbroker.Verdict{}
	}
}

func (r *bridgeRig) order(action mqttlog.BridgeAction) {
	err := r.broker.OrderBridge("cloud", mqttlog.BridgeStep{Action: action, Number: 1 << 60}, func(error) {})
	expect(r.t, "the error", err, nil)
	r.run(maxRedialTime)
}

const maxRedialTime = 32 * time.Second

func (r *bridgeRig) limit(change func(*mqttlog.Limits)) {
	limits := r.broker.Limits()
	change(&limits)
	r.broker.Limits = func() mqttlog.Limits { return limits }
	r.broker.SettingsChanged(limits)
	r.settle()
}

func TestTheBacklogOfABridgeHasNoLimitOfASessionAndAnOutageWritesNothing(t *testing.T) {
	r := newBridgeRig(t)
	r.isDown = true
	r.limit(func(l *mqttlog.Limits) { l.SessionMessages, l.AbsenceSeconds = 10, 1 })
	all := numbered("up/a=%d", 70_000) // more than there are packet IDs
	for part := range slices.Chunk(all, 1000) {
		r.publish(part...)
	}
	entries := len(r.entries)
	r.run(2 * time.Minute)
	expect(t, "the entries", len(r.entries), entries)
	if s := r.status(); s.Reason != "no route" || s.Backlog != 70_000 || s.OldestSeconds < 120 || s.SpaceSeconds == nil {
		t.Fatalf("%+v", s)
	}
	r.isDown = false
	r.run(time.Minute)
	expect(t, "the messages with their repetitions", len(r.far.Got), len(all))
	r.expectFar(all...)
	expect(t, "the queued messages", r.broker.registry().Queued(), 0)
}

func TestOneBadMessageBlocksNoOtherAndIsKept(t *testing.T) {
	for name, v := range map[string]farbroker.Verdict{
		"invalid": {Reason: packet.PayloadFormatInvalid}, "quota": {Reason: packet.QuotaExceeded},
		"hang-up": {HangsUp: true}, "disconnect": {HangsUp: true, Reason: packet.PacketTooLarge},
		"as Mosquitto":       {Reason: packet.PacketTooLarge, IsLast: true},
		"invalid disconnect": {HangsUp: true, Reason: packet.PacketIDInUse},
	} {
		t.Run(name, func(t *testing.T) {
			r := newBridgeRig(t)
			r.refuse("bad", v)
			r.publish("up/a=1", "up/a=bad", "up/a=bad too", "up/b=2")
			r.run(time.Minute)
			r.expectFar("up/a=1", "up/b=2")
			for _, later := range []string{"up/a=3", "up/a=4"} {
				r.publish(later)
				r.run(5 * time.Minute)
				r.expectFar(later)
			}
			r.far.Judge = nil
			r.elect(&r.settings)
			r.expectProblem("has dead letters (2)")
			letters, _ := r.broker.Letters(r.broker.registry().Bridges()[0], 0)
			expect(t, "the letter", letters[0].Topic+"="+string(letters[0].Payload), "up/a=bad")
			r.order(mqttlog.ResendLetters)
			r.expectFar("up/a=bad", "up/a=bad too")
			r.expectProblem("")
		})
	}
}

func TestARefusedTopicWaitsInOrderWhileOthersPass(t *testing.T) {
	for name, v := range map[string]farbroker.Verdict{
		"policy": {Reason: packet.NotAuthorized}, "quota": {Reason: packet.QuotaExceeded}, "hang-up": {HangsUp: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newBridgeRig(t)
			r.refuse("up/a", v)
			held := numbered("up/a=%d", 8*bridging.FirstWindow)
			r.publish(held...)
			r.publish("up/b=x")
			r.run(5 * time.Minute)
			r.expectFar("up/b=x")
			r.expectProblem(`refuses topics such as "up/a"`)
			r.far.Judge = nil
			r.run(5 * time.Minute)
			if name != "policy" && string(r.far.Got[0].Payload) != "0" { // a witness has overtaken the refused ones
				witness := "up/a=" + string(r.far.Got[0].Payload)
				held = append([]string{witness}, slices.DeleteFunc(held, func(m string) bool { return m == witness })...)
			}
			r.expectFar(held...)
			r.expectProblem("")
		})
	}
}

func TestManyTopicsWhoseRefusalsEndTheLineStarveNoOther(t *testing.T) {
	r := newBridgeRig(t)
	r.refuse("denied", farbroker.Verdict{Reason: packet.NotAuthorized, IsLast: true})
	r.publish(numbered("up/denied%d=x", 40)...)
	others := numbered("up/a=%d", 100)
	r.publish(others...)
	r.run(5 * time.Minute)
	r.expectFar(others...)
	expect(t, "the backlog", r.status().Backlog, 40)
}

func TestAWrongPolicyNeverEmptiesTheQueue(t *testing.T) {
	for _, reason := range []packet.Reason{packet.NotAuthorized, packet.TopicNameInvalid} {
		r := newBridgeRig(t)
		r.limit(func(l *mqttlog.Limits) { l.Memory = 512 << 10 })
		r.refuse("up", farbroker.Verdict{Reason: reason})
		all := numbered("up/a=%d", 10_000)
		r.publish(all...)
		r.run(time.Minute)
		r.expectProblem("all topics wait")
		r.far.Judge = nil
		r.order(mqttlog.ResendLetters)
		r.run(time.Minute)
		r.expectFar(all...)
	}
}

func TestABridgeLosesLastAndCountsIt(t *testing.T) {
	r := newBridgeRig(t)
	r.isDown = true
	r.limit(func(l *mqttlog.Limits) { l.Bytes = 100_000 })
	r.connect("laptop", expiresAfter(1000)).listen("other", 1).drop(packet.Error{})
	r.publish(numbered("other=%0100d", 100)...)
	r.publish(numbered("up/a=%0100d", 550)...)
	if r.status().Backlog != 550 || r.lost(mqttlog.FullQueue) == 0 {
		t.Fatalf("%d are lost, and the bridge has %+v", r.lost(mqttlog.FullQueue), r.status())
	}
	r.publish(numbered("up/a=%0100d", 450)...)
	expect(t, "the waiting and the counted messages", r.status().Backlog+uint64(r.lost(mqttlog.FullQueue)), 1100)
	r.expectProblem("more than half")
}

func TestABridgeObeysTheLimitsOfClouds(t *testing.T) {
	for name, limits := range map[string]farbroker.Limits{"AWS": farbroker.AWS, "Event Grid": farbroker.EventGrid, "slow": {InFlight: 3}} {
		t.Run(name, func(t *testing.T) {
			r := newBridgeRig(t)
			r.far.Limits = limits
			r.settings.PerSecond = limits.PerSecond * 9 / 10
			r.settings.InFlightBytes = 64 << 10
			r.reload()
			all := slices.Concat(numbered("up/a=%d", 800), numbered("up/a=%040000d", 10))
			if limits.PacketBytes > 0 { // it is too large only with its prefix
				r.publish("up/a=" + strings.Repeat("x", limits.PacketBytes-14))
			}
			r.publish(all...)
			r.run(12 * time.Second)
			r.expectFar(all...)
			r.order(mqttlog.DiscardLetters)
			expect(t, "the queued messages", r.broker.registry().Queued(), 0)
		})
	}
}

func TestANodeDoesNotRestWhileTheRateOfABridgeHoldsMessagesBack(t *testing.T) {
	r := newBridgeRig(t)
	r.settings.PerSecond = 90
	r.reload()
	r.run(5 * time.Second)
	needsTicks := func() bool { return r.broker.HasDeadline(0) }
	expect(t, "an idle bridge needs each tick", needsTicks(), false)
	all := numbered("up/a=%d", 200)
	r.publish(all...)
	for range time.Second / frontend.TickInterval {
		r.run(frontend.TickInterval)
		expect(t, "a paced bridge needs each tick", needsTicks(), true)
	}
	r.run(3 * time.Second)
	r.expectFar(all...)
	expect(t, "a drained bridge needs each tick", needsTicks(), false)
}

func TestABridgeRepeatsWhatGetsNoResponse(t *testing.T) {
	r := newBridgeRig(t)
	r.refuse("=1", farbroker.Verdict{IsSilent: true})
	r.publish("up/a=1", "up/a=2")
	r.run(time.Second)
	r.far.Judge = nil
	r.run(maxRedialTime)
	r.expectFar("up/a=2", "up/a=1")

	r.wire.hangs = true
	r.publish("up/a=3", "up/b=4")
	r.run(maxRedialTime)
	r.expectFar("up/a=3", "up/b=4")

	r.wire.hangs = true // while it is idle
	r.run(time.Minute + maxRedialTime)
	expect(t, "the connections", len(r.far.Logins), 4)
}

func TestABridgeThatKeepsLosingItsLineIsNotHealthy(t *testing.T) {
	r := newBridgeRig(t)
	for range 5 {
		r.publish("up/a=1")
		r.run(2 * time.Second)
		r.far.HangUp()
	}
	r.run(time.Second)
	r.expectProblem("keeps losing its connection")
	r.run(time.Minute)
	r.expectProblem("")
}

func TestABridgeFillsASlowLineAndStaysConnected(t *testing.T) {
	r := newBridgeRig(t)
	r.bytesPerTick = 160 // 64 kbit/s
	r.settings.KeepAlive, r.settings.AckTimeout = 5*time.Second, 5*time.Second
	r.reload()
	all := append(numbered("up/a=%0100d", 5000), fmt.Sprintf("up/a=%0220000d", 0)) // 800,000 bytes, or 100 s
	r.publish(all...)
	r.run(105 * time.Second)
	r.expectFar(all...)
	expect(t, "the connections", len(r.far.Logins), 1)
}

func TestMessagesCrossWithTheirPropertiesAndWithoutAnEcho(t *testing.T) {
	r := newBridgeRig(t)
	panel := r.connect("panel", nil).listen("both/#", 1)
	r.sensor.send(withRetain(publishPacket("up/state", "early", 0, nil)))
	r.run(time.Second)
	properties := &packet.Properties{ContentType: new("text"), User: []packet.UserProperty{{Name: "k", Value: "v"}}}
	r.far.Command(packet.Packet{Topic: "site/both/a", Payload: []byte("far"), Retain: true, Properties: properties})
	r.run(time.Second)
	r.sensor.send(withRetain(publishPacket("both/b", "near", 2, properties)), publishPacket("up", "live", 0, nil))
	r.run(time.Second)
	for _, got := range []*packet.Properties{panel.received[0].Properties, r.far.Got[1].Properties} {
		expect(t, "the properties", fmt.Sprint(*got.ContentType, got.User), "text[{k v}]")
	}
	panel.expect("both/a=far, both/b=near")
	expect(t, "the retain flags", r.far.Got[0].Retain && r.far.Got[1].Retain, true)
	r.expectFar("up/state=early", "both/b=near", "up=live")

	r.elect(&r.settings)
	r.expectFar()
	r.far.HasSession = false
	r.elect(&r.settings)
	r.run(2 * time.Second)
	r.expectFar("up/state=early", "both/b=near")
	expect(t, "the filters", len(r.far.Filters), 2)
}

func TestABridgeSubscribesAgainIfItHasMissedTheNewsOfAnEmptySession(t *testing.T) {
	r := newBridgeRig(t)
	r.run(time.Second)
	r.far.HasSession = false
	r.far.HangUp()
	for len(r.far.Logins) == 1 {
		r.run(frontend.TickInterval)
	}
	r.far.RefusesFilter = true
	r.elect(&r.settings)
	r.expectProblem("cannot change its subscription")
	r.far.RefusesFilter = false
	r.run(5 * time.Second)
	expect(t, "the filters", len(r.far.Filters), 2)
	r.expectProblem("")
}

func TestAnIncomingMessageIsAcknowledgedOnceItIsStoredOrCounted(t *testing.T) {
	r := newBridgeRig(t)
	config := server.StreamConfig{
		Name: "S", Subjects: []string{"down.>"}, Storage: server.FileStorage, Replicas: 1,
		MaxMsgs: 1, Discard: server.DiscardNew, MaxMsgSize: 100, MaxConsumers: -1, MaxBytes: -1, MaxMsgsPer: -1,
	}
	r.commit(func(b *machine.Batch) { b.CreateStream(&config) })
	panel := r.connect("panel", nil).listen("#", 1)
	for _, size := range []int{200, 100_000, 1_000_000} {
		r.far.Command(packet.Packet{Topic: "site/down/large", Payload: make([]byte, size)})
	}
	for _, topic := range []string{"$JS/API/STREAM/DELETE/S", "site/up/a", "site/down/\x01", "site/down/1", "site/down/2", "site/both/3"} {
		r.far.Command(packet.Packet{Topic: topic})
	}
	r.run(20 * time.Second)
	panel.expect("down/1=")
	expect(t, "the unacknowledged messages", len(r.far.Pending), 2)
	expect(t, "the counted messages", r.lost(mqttlog.Unstorable), 6)
	r.expectProblem("cannot store an incoming message")
	r.publish("up/a=1")
	r.run(time.Second)
	r.expectFar("up/a=1")

	const flood = 400 // more than the bridge keeps in RAM
	for range flood {
		r.far.Command(packet.Packet{Topic: "site/both/flood", Payload: make([]byte, 60_000)})
	}
	r.run(time.Second)
	r.commit(func(b *machine.Batch) { b.DeleteStream(r.broker.account.Stream("S").Incarnation()) })
	r.run(20 * time.Second)
	expect(t, "the unacknowledged messages", len(r.far.Pending), 0)
	expect(t, "the order", panel.received[1].Topic+" "+panel.received[2].Topic, "down/2 both/3")
	expect(t, "the messages", len(panel.received), 3+flood)
}

func TestOnlyAnEditTakesATopicFromABridge(t *testing.T) {
	r := newBridgeRig(t)
	r.hasPeers = true
	r.run(time.Second)
	r.elect()
	r.expectProblem("is not in the leader's files")
	r.publish("up/a=1")
	r.settings.Out, r.settings.In = r.settings.Out[1:], r.settings.In[1:]
	r.isDown = true
	r.elect(&r.settings)
	r.expectProblem("holdfast bridges apply cloud")
	r.publish("up/a=2")
	r.order(mqttlog.DefineBridge)
	r.publish("up/a=3")
	r.isDown = false
	r.run(maxRedialTime)
	r.expectFar("up/a=1", "up/a=2")
	r.expectProblem("")
	expect(t, "the filters", fmt.Sprint(r.far.Filters), "[site/both/#]")
	expect(t, "the client ID", r.far.Logins[1].ClientID, r.far.Logins[0].ClientID)
}

func TestABridgeWaitsAfterARestoreAndNoDeviceGetsItsSession(t *testing.T) {
	r := newBridgeRig(t)
	r.lastRestore = 7
	r.publish("up/a=1")
	r.dial(packet.Login{Version: packet.V5, ClientID: "$bridge/cloud", CleanStart: true}, nil).expect("CONNACK 0x85, closed")
	r.run(time.Minute)
	expect(t, "the line", r.wire, nil)
	r.expectProblem("holdfast bridges resume cloud")
	r.order(mqttlog.ResumeBridge)
	r.expectFar("up/a=1")
}

func TestARefusedRetainedMessageDoesNotReplaceALaterOne(t *testing.T) {
	for _, reason := range []packet.Reason{packet.QuotaExceeded, packet.PayloadFormatInvalid} {
		r := newBridgeRig(t)
		r.refuse("old", farbroker.Verdict{Reason: reason})
		r.sensor.send(withRetain(publishPacket("up/a", "old", 1, nil)), withRetain(publishPacket("up/a", "new", 1, nil)))
		r.run(time.Second)
		r.far.Judge = nil
		r.elect(&r.settings)
		r.order(mqttlog.ResendLetters)
		retained := slices.DeleteFunc(slices.Clone(r.far.Got), func(p packet.Packet) bool { return !p.Retain })
		expect(t, "the retained value", string(retained[len(retained)-1].Payload), "new")
		r.expectFar("up/a=new", "up/a=old")
	}
}

func FuzzFarSideOfABridge(f *testing.F) {
	f.Add(packet.Append(nil, packet.V5, new(publishPacket("site/down/a", "x", 2, nil))))
	f.Add([]byte{0x40, 3, 0, 1, 0x95, 0x32, 3, 0xff, 0xff, 0, 0xe0, 1, 0x87})
	f.Fuzz(func(t *testing.T, data []byte) {
		r := newBridgeRig(t)
		r.refuse("up", farbroker.Verdict{IsSilent: true})
		r.publish("up/a=1", "up/a=2")
		r.run(time.Second / 2)
		r.wire.report(bridge.Event{Data: data})
		r.run(2 * time.Second)
	})
}

func TestAWildcardOfABridgeReachesNoInboxAndNoSiteLink(t *testing.T) {
	r := newBridgeRig(t)
	r.settings.Internal = []string{"discover."}
	r.settings.Out = []mqttlog.Route{{Pattern: ">", To: "site/", QoS: 1}, {Pattern: "_REPLY.named", To: "site/", QoS: 1}}
	r.settings.In = []mqttlog.Route{{Pattern: "site.>", From: "site/", QoS: 1}}
	r.reload()
	r.run(time.Second)
	internal := []string{"_REPLY/admin/1", "_SITE/north/1", "$SRV/PING", "discover/north"}
	for _, topic := range internal {
		r.publish(topic + "=secret")
		r.sensor.send(publishPacket(topic, "live", 0, nil))
		r.far.Command(packet.Packet{Topic: "site/" + topic})
	}
	r.publish("up/a=1", "_REPLY/named=2")
	r.run(20 * time.Second)
	r.expectFar("up/a=1", "_REPLY/named=2")
	expect(t, "the refused commands", r.lost(mqttlog.Unstorable), uint64(len(internal)))
}

func TestABridgeWhoseMessagesAreIgnoredIsNotHealthy(t *testing.T) {
	r := newBridgeRig(t)
	r.refuse("up", farbroker.Verdict{IsSilent: true})
	r.publish("up/a=1")
	r.run(2 * maxRedialTime)
	r.expectProblem("has got no acknowledgement")
	r.far.Judge = nil
	r.run(maxRedialTime)
	r.expectFar("up/a=1")
	r.expectProblem("")
}

func TestABridgeForgetsARefusedChangeThatItNoLongerNeeds(t *testing.T) {
	r := newBridgeRig(t)
	r.run(time.Second)
	r.far.RefusesFilter = true
	r.settings.In = nil
	r.reload()
	r.run(time.Second)
	r.expectProblem("cannot change its subscription")
	r.far.HasSession = false
	r.far.HangUp()
	r.run(5 * time.Second)
	r.expectProblem("")
}

func TestANodeStopsAtAnyStageOfItsBridge(t *testing.T) {
	for ticks := range time.Duration(10) {
		r := newBridgeRig(t)
		r.publish("up/a=1")
		r.far.Command(packet.Packet{Topic: "site/down/a"})
		r.run(ticks * frontend.TickInterval)
		r.broker.Stop()
		r.run(5 * time.Second)
		expect(t, "busy or connected", r.broker.Busy() || r.status().Connected, false)
	}
}

func TestAnEditDoesNotHideTheOutageOfABridge(t *testing.T) {
	r := newBridgeRig(t)
	r.isDown = true
	r.run(time.Minute)
	r.reload()
	expect(t, "a minute down", r.status().DownSeconds >= 60, true)
}

func TestABridgeKeepsItsClientIDWhenItsBacklogIsDeleted(t *testing.T) {
	r := newBridgeRig(t)
	r.settings.RemoteID = "first"
	r.reload()
	r.settings.RemoteID = ""
	r.elect(&r.settings)
	r.broker.DeleteSession(mqttlog.BridgeSession("cloud"), func(error) {})
	r.run(2 * time.Second)
	expect(t, "the client ID", r.status().ClientID, "first")
}

func TestDeletingItsSessionDoesNotHideTheOutageOfABridge(t *testing.T) {
	r := newBridgeRig(t)
	r.isDown = true
	r.run(time.Minute)
	r.broker.DeleteSession(mqttlog.BridgeSession("cloud"), func(error) {})
	r.run(2 * time.Second)
	expect(t, "a minute down", r.status().DownSeconds >= 60, true)
}
