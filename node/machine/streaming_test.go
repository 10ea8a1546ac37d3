package machine

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/stan/stanmap"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/streaming"
	"holdfast/protocol"
	"holdfast/test/tier"
)

func addOpen(b *Batch, name string, limits StanLimits) int {
	config, _ := NormalizeStream(&server.StreamConfig{
		Name: stanmap.StreamName(name), Subjects: []string{name}, Metadata: map[string]string{stanmap.ChannelKey: name},
		MaxMsgs: limits.MaxMsgs, MaxBytes: limits.MaxBytes,
	}, Limits{}, false)
	return b.StanOpen(&StanOpen{Name: name, Subject: name, MaxChannels: 4, Limits: limits}, config)
}

// addStreamingCommands adds every command of NATS Streaming, for the channel a.1.
func addStreamingCommands(b *Batch) {
	b.StanConnect(&StanConnect{ClientID: "c", ConnID: "n", HeartbeatInbox: "h", Replaces: 1})
	b.StanPing("n")
	addOpen(b, "a.1", StanLimits{MaxMsgs: 2})
	b.StanLimit("a.1", StanLimits{MaxMsgs: 3, MaxBytes: 400, MaxAge: time.Hour})
	b.StanImport(&StanImport{Channel: "a.1", ClientID: "c", Durable: "d", MaxInFlight: 5, AckWait: 6, LastSent: 1, Pending: []uint64{1}})
	slot := b.StanSubscribe(&StanSubscribe{ClientID: "c", Channel: "a.1", Durable: "e", Queue: "q", Inbox: "i", MaxInFlight: 2, AckWait: 7, Start: command.StartFirst, MaxSubs: 8})
	b.StanDeliver("a.1", StanBudget{Messages: 9, Bytes: 1000, Window: 10})
	b.StanAcks([]StanAck{{Serial: uint64(epoch) + uint64(slot) + 1, Seq: 1}, {Serial: 11, Seq: 12}})
	b.StanResend(13)
	b.StanPresence("c", 0, true)
	b.StanLeave(&StanLeave{ClientID: "c", Channel: "a.1", Inbox: "other", Serial: 14, KeepDurable: true})
	b.StanExpire("a.1", 15)
	b.StanClose("other", 16)
}

// stanWorld is a world with the client "c" and the channel "ch".
type stanWorld struct{ *world }

func newStanWorld(t *testing.T, limits StanLimits) stanWorld {
	w := stanWorld{newWorld(t)}
	w.connect("c")
	addOpen(&w.batch, "ch", limits)
	expect(t, "refusal to open", w.one().Refusal, 0)
	return w
}

func (w stanWorld) registry() *StanRegistry { return w.machine.Account("").Streaming() }

func (w stanWorld) connect(id string) {
	w.batch.StanConnect(&StanConnect{ClientID: id, ConnID: id, HeartbeatInbox: "hb"})
	expect(w.t, "refusal to connect", w.one().Refusal, 0)
}

func (w stanWorld) fill(channel string, count int) {
	for range count {
		w.batch.Publish(w.registry().Channel([]byte(channel)).Stream, []byte(channel), nil, []byte("data"))
	}
	w.apply()
}

// trySubscribe fills in the client "c", the channel "ch", a window of 100 and an ack wait of a second.
func (w stanWorld) trySubscribe(s StanSubscribe) Result {
	if s.ClientID == "" {
		s.ClientID = "c"
	}
	if s.Channel == "" {
		s.Channel = "ch"
	}
	if s.MaxInFlight == 0 {
		s.MaxInFlight = 100
	}
	s.AckWait = time.Second
	w.batch.StanSubscribe(&s)
	return w.one()
}

func (w stanWorld) subscribe(s StanSubscribe) uint64 {
	w.t.Helper()
	r := w.trySubscribe(s)
	expect(w.t, "refusal to subscribe", r.Refusal, 0)
	return r.Seq
}

func (w stanWorld) leave(serial uint64, keep bool) {
	s := w.registry().Subscription(serial)
	w.batch.StanLeave(&StanLeave{ClientID: s.ClientID, Channel: s.Group.Channel.Name, Serial: serial, KeepDurable: keep})
	expect(w.t, "refusal to leave", w.one().Refusal, 0)
}

// expectDeliveries takes inbox and sequence of each delivery, with a ' for each earlier delivery.
func (w stanWorld) expectDeliveries(channel, want string) {
	w.t.Helper()
	w.batch.StanDeliver(channel, StanBudget{Messages: 100, Bytes: 1 << 20})
	var words []string
	for _, d := range w.apply().StanDeliveries.List {
		words = append(words, fmt.Sprint(d.To.Inbox, d.Seq, strings.Repeat("'", int(d.Redeliveries))))
	}
	expect(w.t, "deliveries", strings.Join(words, " "), want)
}

func TestStreamingStartPositions(t *testing.T) {
	w := newStanWorld(t, StanLimits{MaxMsgs: 3})
	w.fill("ch", 3)
	w.pass(time.Minute)
	w.fill("ch", 2)
	for _, c := range []struct {
		request StanSubscribe
		want    string
	}{
		{StanSubscribe{Start: command.StartNew}, ""},
		{StanSubscribe{Start: command.StartLast}, "5"},
		{StanSubscribe{Start: command.StartFirst}, "3 4 5"},
		{StanSubscribe{Start: command.StartSequence}, "3 4 5"},
		{StanSubscribe{Start: command.StartSequence, Sequence: 4}, "4 5"},
		{StanSubscribe{Start: command.StartTimeAgo, Ago: time.Second}, "4 5"},
		{StanSubscribe{Start: command.StartTimeAgo, Ago: 1 << 62}, "3 4 5"},
		{StanSubscribe{Start: command.StartTimeAgo}, ""},
	} {
		serial := w.subscribe(c.request)
		w.expectDeliveries("ch", c.want)
		w.leave(serial, false)
	}
	w.subscribe(StanSubscribe{Start: command.StartSequence, Sequence: 99})
	w.fill("ch", 1)
	w.expectDeliveries("ch", "6")
}

func TestAResumedDurableGetsItsPendingMessagesFirstWhateverItsWindow(t *testing.T) {
	w := newStanWorld(t, StanLimits{})
	serial := w.subscribe(StanSubscribe{Durable: "d", MaxInFlight: 3})
	w.fill("ch", 5)
	w.expectDeliveries("ch", "1 2 3")
	expect(t, "a second subscription", w.trySubscribe(StanSubscribe{Durable: "d"}).Refusal, StanDurableIsOpen)
	w.batch.StanAcks([]StanAck{{Serial: serial, Seq: 2}, {Serial: serial, Seq: 2}, {Serial: serial, Seq: 4}})
	w.batch.StanClose("c", 0)
	w.apply()
	w.connect("c")
	expect(t, "a closed durable counts", w.trySubscribe(StanSubscribe{MaxSubs: 1}).Refusal, StanTooManySubscriptions)
	serial = w.subscribe(StanSubscribe{Durable: "d", MaxInFlight: 1, MaxSubs: 1, Start: command.StartLast})
	w.expectDeliveries("ch", "1' 3'")
	w.batch.StanAcks([]StanAck{{Serial: serial, Seq: 1}, {Serial: serial, Seq: 3}})
	w.expectDeliveries("ch", "4")
	serial = w.subscribe(StanSubscribe{Durable: "d", Inbox: "new", ReplaceDurable: true})
	w.expectDeliveries("ch", "new4' new5")
	w.leave(serial, false)
	expect(t, "subscriptions after unsubscribing", w.registry().Channel([]byte("ch")).SubscriptionCount(), 0)
}

func TestAQueueGroupSharesItsMessages(t *testing.T) {
	w := newStanWorld(t, StanLimits{})
	w.connect("other")
	a := w.subscribe(StanSubscribe{Queue: "q", Inbox: "a", MaxInFlight: 2})
	b := w.subscribe(StanSubscribe{Queue: "q", Inbox: "b", MaxInFlight: 3, ClientID: "other"})
	w.fill("ch", 7)
	w.expectDeliveries("ch", "a1 b2 a3 b4 b5")
	w.batch.StanAcks([]StanAck{{Serial: b, Seq: 1}}) // of the other member's message
	w.expectDeliveries("ch", "a6")
	w.batch.StanPresence("other", 0, true)
	w.pass(2 * time.Second)
	w.expectDeliveries("ch", "a2' a3' a4' a5' a6'")
	w.batch.StanPresence("other", 0, false)
	w.expectDeliveries("ch", "b7")
	w.leave(a, true)
	w.expectDeliveries("ch", "")
	w.pass(100 * time.Millisecond)
	w.expectDeliveries("ch", "b2'' b3'' b4'' b5'' b6''")
	w.leave(b, true)
	expect(t, "groups after the last member", len(w.registry().Channel([]byte("ch")).Groups), 0)
}

func TestAChannelKeepsItsNewestMessageAndSkipsDroppedOnes(t *testing.T) {
	w := newStanWorld(t, StanLimits{MaxBytes: 10})
	w.subscribe(StanSubscribe{MaxInFlight: 1})
	w.fill("ch", 1)
	w.expectDeliveries("ch", "1")
	w.fill("ch", 2)
	w.expectDeliveries("ch", "")
	w.pass(2 * time.Second)
	w.expectDeliveries("ch", "3")
}

func TestOnlyRecentDeliveriesAreResent(t *testing.T) {
	w := newStanWorld(t, StanLimits{})
	w.subscribe(StanSubscribe{})
	w.fill("ch", 1)
	w.expectDeliveries("ch", "1")
	w.pass(time.Millisecond)
	since := w.now
	w.fill("ch", 2)
	w.expectDeliveries("ch", "2 3")
	w.fill("ch", 1)
	w.batch.StanResend(since)
	w.expectDeliveries("ch", "2' 3' 4")
}

func TestAChannelExpiresOnlyWhenNobodyUsesIt(t *testing.T) {
	w := newStanWorld(t, StanLimits{})
	exists := func() bool {
		w.batch.StanExpire("ch", time.Minute)
		w.apply()
		return w.registry().Channel([]byte("ch")) != nil
	}
	serial := w.subscribe(StanSubscribe{Durable: "d"})
	w.pass(time.Hour)
	expect(t, "with a subscription", exists(), true)
	w.leave(serial, true)
	expect(t, "after a subscription", exists(), true)
	w.pass(time.Hour)
	w.fill("ch", 1)
	expect(t, "after a publish", exists(), true)
	consumer := w.consumer(w.machine.Stream("ch"), server.ConsumerConfig{})
	w.pass(time.Hour)
	expect(t, "with a JetStream consumer", exists(), true)
	w.batch.DeleteConsumer(consumer.Incarnation())
	expect(t, "unused", exists(), false)
	expect(t, "streams", w.machine.StreamCount(), 0)

	addOpen(&w.batch, "ch", StanLimits{})
	w.apply()
	w.fill("ch", 1)
	w.subscribe(StanSubscribe{Durable: "d", Start: command.StartFirst})
	w.expectDeliveries("ch", "1")
}

func TestSubscribersOutliveTheDeletionOfTheirStream(t *testing.T) {
	w := newStanWorld(t, StanLimits{})
	w.subscribe(StanSubscribe{MaxInFlight: 2})
	w.leave(w.subscribe(StanSubscribe{Durable: "closed"}), true)
	w.fill("ch", 3)
	w.expectDeliveries("ch", "1 2")
	w.batch.DeleteStream(w.machine.Stream("ch").Incarnation())
	w.expectDeliveries("ch", "")
	addOpen(&w.batch, "ch", StanLimits{})
	w.apply()
	w.fill("ch", 1)
	w.expectDeliveries("ch", "1")
	expect(t, "subscriptions", w.registry().Channel([]byte("ch")).SubscriptionCount(), 1)
}

func TestAChannelFindsItsStream(t *testing.T) {
	w := newStanWorld(t, StanLimits{})
	open := func(name string) Result {
		addOpen(&w.batch, name, StanLimits{})
		return w.one()
	}
	shared := w.stream("A")
	w.stream("W", func(c *server.StreamConfig) { c.Retention = server.WorkQueuePolicy })
	expect(t, "a work queue", open("w.1").Refusal, StanUnfitStream)
	expect(t, "another case", open("CH").Refusal, StanOtherCase)
	expect(t, "a name with a dot", open("x.y").Stream.Name(), "x_y")
	expect(t, "a name that is taken", open("x_y").Stream.Name(), "x_y_2")
	expect(t, "a stream that listens", open("a.1").Stream, shared)
	expect(t, "beyond the limit", open("fifth").Refusal, StanTooManyChannels)

	w.publishAll(shared, "a.1", "a.2", "a.1", "a.2")
	serial := w.subscribe(StanSubscribe{Channel: "a.1", Start: command.StartFirst})
	w.expectDeliveries("a.1", "1 3")
	w.leave(serial, false)
	w.pass(time.Hour)
	w.batch.StanExpire("a.1", time.Minute)
	w.apply()
	expect(t, "the expired channel", w.registry().Channel([]byte("a.1")), nil)
	expect(t, "the stream that it shared", w.machine.Stream("A").State().Msgs, 4)
}

func TestAnImportedDurableResumes(t *testing.T) {
	w := newStanWorld(t, StanLimits{})
	w.fill("ch", 5)
	for _, c := range []struct {
		durable StanImport
		want    StanRefusal
	}{
		{StanImport{LastSent: 6}, StanBadPosition},
		{StanImport{LastSent: 5}, 0},
		{StanImport{Delete: true}, 0},
		{StanImport{Append: true}, StanUnknownSubscription},
		{StanImport{LastSent: 4, Pending: []uint64{2, 2}}, StanBadPosition},
		{StanImport{LastSent: 2, Pending: []uint64{2}}, 0},
		{StanImport{LastSent: 4, Pending: []uint64{1}}, 0},
		{StanImport{Append: true, Pending: []uint64{3}}, 0},
	} {
		c.durable.Channel, c.durable.ClientID, c.durable.Durable = "ch", "c", "d"
		w.batch.StanImport(&c.durable)
		expect(t, fmt.Sprint(c.durable), w.one().Refusal, c.want)
	}
	w.subscribe(StanSubscribe{Durable: "d"})
	w.expectDeliveries("ch", "1' 3' 5")
}

// addRandomStreaming adds a command about one of three clients and one of three channels.
func (w stanWorld) addRandomStreaming(random *rand.Rand) {
	pick := func(names ...string) string { return names[random.IntN(len(names))] }
	b, id, name := &w.batch, pick("c", "d", "e"), pick("ch", "own", "a.1")
	client, channel := w.registry().Client([]byte(id)), w.registry().Channel([]byte(name))
	var sub *StanSubscription
	if client != nil && len(client.Subscriptions) > 0 {
		sub = client.Subscriptions[random.IntN(len(client.Subscriptions))]
	}
	switch n := random.IntN(100); {
	case client == nil:
		b.StanConnect(&StanConnect{ClientID: id, ConnID: pick(id, "")})
	case channel == nil || channel.Stream == 0 && n < 30:
		addOpen(b, name, StanLimits{MaxMsgs: 20})
	case n < 25:
		b.Publish(channel.Stream, []byte(pick(name, name, "a.2")), nil, []byte("data"))
	case n < 50:
		b.StanDeliver(name, StanBudget{Messages: random.IntN(20), Bytes: 200})
	case n < 60:
		b.StanSubscribe(&StanSubscribe{ClientID: id, Channel: name, Durable: pick("", "d"), Queue: pick("", "q"), MaxInFlight: 1 + random.IntN(5),
			AckWait: time.Duration(1+random.IntN(3)) * time.Second, Start: StanStart(random.IntN(5)), MaxSubs: 8, ReplaceDurable: n%2 == 0})
	case n < 80 && sub != nil:
		b.StanAcks([]StanAck{{Serial: sub.Serial, Seq: sub.Group.LastSent - uint64(random.IntN(4))}})
	case n < 86 && sub != nil:
		b.StanLeave(&StanLeave{ClientID: id, Channel: sub.Group.Channel.Name, Serial: sub.Serial, KeepDurable: n%2 == 0})
	case n < 89:
		b.StanPresence(id, 0, n%2 == 0)
	case n < 92:
		b.StanExpire(name, 0)
	case n < 94:
		b.StanClose(id, 0)
	case n < 95:
		b.StanConnect(&StanConnect{ClientID: id, Replaces: client.Serial})
	case n < 96:
		b.StanResend(w.now - int64(time.Second))
	case n < 98:
		b.StanImport(&StanImport{Channel: name, ClientID: id, Durable: "d", LastSent: 2, Pending: []uint64{1}})
	case n < 99:
		b.StanLimit(name, StanLimits{MaxMsgs: int64(random.IntN(9))})
	case channel.OwnsStream():
		b.DeleteStream(channel.Stream)
	}
}

func TestARestoredMachineContinuesStreamingAlike(t *testing.T) {
	tier.Long(t)
	for seed := range uint64(10) {
		w, random := newStanWorld(t, StanLimits{}), rand.New(rand.NewPCG(seed, 0))
		w.stream("A")
		durable := map[string][]byte{}
		var twin *Machine
		var results Results
		for step := range 600 {
			if step%20 == 0 {
				puts, deletes := w.machine.Checkpoint()
				for _, put := range puts {
					durable[string(put.Key)] = put.Value
				}
				for _, key := range deletes {
					expect(t, "a deleted key was put", durable[string(key)] != nil, true)
					delete(durable, string(key))
				}
				twin = restored(t, w.machine, durable)
			}
			for range 1 + random.IntN(3) {
				w.addRandomStreaming(random)
			}
			w.pass(time.Duration(random.IntN(200)) * time.Millisecond)
			w.apply()
			if err := twin.Apply(w.index, w.entries[w.index], &results); err != nil {
				t.Fatal(err)
			}
			what := fmt.Sprintf("seed %d, step %d: ", seed, step)
			expect(t, what+"digest", twin.Digest(), w.machine.Digest())
			expect(t, what+"summary", twin.Summary(), w.machine.Summary())
			for _, d := range results.StanDeliveries.List {
				if s := w.registry().Subscription(d.To.Serial); s != nil {
					expect(t, what+"pending", d.To.Pending, s.Pending)
				}
			}
		}
	}
}

// See TestFormatsHaveTheirVersions for what a change needs.
func TestStreamingFormatsHaveTheirVersions(t *testing.T) {
	w := newWorldAt(t, protocol.BaseLevel)
	w.publishAll(w.stream("A"), "a.1", "a.1")
	addStreamingCommands(&w.batch)
	w.apply()
	sum := crc32.NewIEEE()
	sum.Write(w.entries[w.index])
	puts, _ := w.machine.Checkpoint()
	_, own := streaming.Cut(puts)
	expect(t, "values", len(own), 4)
	for _, p := range own {
		sum.Write(p.Key)
		sum.Write(p.Value[:len(p.Value)-4]) // a value with its own checksum adds nothing to another
	}
	expect(t, "versions and checksum", fmt.Sprintf("%d %d %08x", batchVersion, valueVersion, sum.Sum32()), "2 6 48b15674")
}
