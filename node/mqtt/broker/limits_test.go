package broker

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
	"holdfast/test/tier"
)

// backlogRig has an absent session. A test changes the settings and the sizes without a reload, as an election does.
type backlogRig struct {
	*rig
	settings Settings
	sizes    Sizes
	publish  func(messages, bytes int)
}

func newBacklogRig(t *testing.T) *backlogRig {
	r := &backlogRig{rig: newRig(t), sizes: Sizes{Store: 1 << 30, Allowed: math.MaxInt64, Memory: 1 << 30}}
	r.broker.Limits = func() mqttlog.Limits { return r.settings.SharedLimitsOf(r.broker.registry(), r.sizes) }
	r.broker.SettingsChanged(r.broker.Limits()) // or the first connect would log the rig's limits
	r.connect("c", expiresAfter(3600)).listen("a", 1).leave()
	publisher := r.connect("p", nil)
	r.publish = func(messages, bytes int) {
		r.pass(2 * time.Second) // the leader takes the limits
		for range messages {
			publisher.send(publishPacket("a", strings.Repeat("x", bytes), 1, nil))
		}
		r.pass(2 * time.Second)
	}
	return r
}

// publishIntoStream makes the publisher a NATS client. The queues then refer to its stream, and keep no copy.
func (r *backlogRig) publishIntoStream() {
	stream := r.createStream(server.StreamConfig{Name: "S", Subjects: []string{"a"}, MaxMsgSize: -1}).Incarnation()
	r.publish = func(messages, bytes int) {
		r.pass(2 * time.Second)
		for range messages {
			r.publishFromNATS(stream, "_INBOX.1", strings.Repeat("x", bytes))
		}
		r.pass(2 * time.Second)
		expect(r.t, "the bytes of the copies", r.broker.registry().QueuedBytes(), 0)
	}
}

func (r *backlogRig) queued() uint64 { return r.broker.registry().Session("c").Messages() }

func TestALowerLimitWaitsForALongQueue(t *testing.T) {
	for name, lower := range map[string]func(*backlogRig){
		"max_file":            func(r *backlogRig) { r.sizes.Allowed = 16 << 20 },
		"store_limit_mb":      func(r *backlogRig) { r.sizes.Store = 16 << 20 },
		"max_queued_messages": func(r *backlogRig) { r.settings.SessionMessages = 5 },
		"max_queued_mb":       func(r *backlogRig) { r.settings.QueueBytes = 2 << 20 },
	} {
		t.Run(name, func(t *testing.T) {
			r := newBacklogRig(t)
			r.publish(20, 100_000)
			lower(r)
			r.publish(5, 100_000)
			expect(t, "the queue", r.queued(), 25)

			r.connectAs(packet.Login{Version: packet.V5, ClientID: "c", CleanStart: true}, nil)
			r.pass(2 * time.Second)
			got, want := r.broker.leader.limits, r.settings.SharedLimitsOf(nil, r.sizes)
			expect(t, "the bytes without the queue", got.Bytes, want.Bytes)
			expect(t, "the messages without the queue", got.SessionMessages, want.SessionMessages)
		})
	}
}

func TestOnlyAReloadShortensTheQueues(t *testing.T) {
	for seed := range uint64(24) {
		random := rand.New(rand.NewPCG(seed, 0))
		r := newBacklogRig(t)
		if seed%2 == 1 {
			r.publishIntoStream()
		}
		for i := range seed % 3 {
			r.connect(fmt.Sprint("other", i), expiresAfter(3600)).listen("a", 1).leave()
		}
		const backlog = 1100 // more than the smallest store and the smallest memory allow
		r.publish(backlog, 1000)
		for step := range 20 {
			r.settings = Settings{SessionMessages: random.Uint64N(4) * 500, QueueBytes: random.Uint64N(4) << 20}
			r.sizes = Sizes{Store: 1 << (20 + random.IntN(10)), Allowed: 1 << (20 + random.IntN(10)), Memory: 1 << (20 + random.IntN(10))}
			r.sizes.Budget, r.sizes.IsStoreInRAM = r.sizes.Memory, random.IntN(2) == 0
			r.publish(1+random.IntN(10), 1000)
			if r.queued() < backlog {
				t.Fatalf("seed %d, step %d: %+v and %+v cut the queue to %d messages", seed, step, r.settings, r.sizes, r.queued())
			}
		}
	}
}

func TestQueuesBeyondHalfOfTheQuotaStopGrowing(t *testing.T) {
	r := newBacklogRig(t)
	r.publish(30, 100_000)
	r.sizes.Allowed = 4 << 20
	r.pass(2 * time.Second)
	state := r.broker.registry()
	if used := state.QueuedBytes(); state.Limits.Bytes > used+used/10 {
		t.Errorf("the queues have %d bytes, and may grow to %d", used, state.Limits.Bytes)
	}
}

func TestAReloadImposesOnlyTheSettingThatItLowers(t *testing.T) {
	r := newBacklogRig(t)
	r.publish(20, 100)
	r.settings = Settings{SessionMessages: 5, QueueBytes: 2 << 20}
	reload := func(next Settings) {
		ceilings := next.Lowered(r.settings, r.sizes.Budget)
		r.settings = next
		r.broker.SettingsChanged(ceilings)
		r.publish(1, 100)
	}
	reload(Settings{SessionMessages: 5, QueueBytes: 4 << 20})
	expect(t, "the queue after a higher setting", r.queued(), 21)
	reload(Settings{SessionMessages: 4, QueueBytes: 4 << 20})
	expect(t, "the queue after a lower setting", r.queued(), 4)
}

func TestAnAccountThatASourceFeedsHasNoDefaultLimitOnAQueue(t *testing.T) {
	r := newBacklogRig(t)
	account := r.broker.account
	r.broker.Limits = func() mqttlog.Limits { return r.settings.For(account).SharedLimitsOf(r.broker.registry(), r.sizes) }
	logged := func() mqttlog.Limits {
		r.pass(2 * time.Second)
		return r.broker.registry().Limits
	}
	want := logged()
	expect(t, "the default", want.SessionMessages, leastSessionMessages)

	r.createStream(server.StreamConfig{Name: "ALL", Sources: []*server.StreamSource{{Name: "FAR"}}, Metadata: map[string]string{mqttlog.FeedKey: "a"}})
	expect(t, "the limit with a source", logged().SessionMessages, fedSessionMessages)
	expect(t, "the limit on bytes", logged().Bytes, want.Bytes)

	r.settings.SessionMessages = 2 * leastSessionMessages
	expect(t, "the operator's limit", logged().SessionMessages, r.settings.SessionMessages)
	ceilings := Settings{}.For(account).Lowered(r.settings.For(account), r.sizes.Budget)
	expect(t, "the ceiling when the operator removes it", ceilings.SessionMessages, math.MaxUint64)
}

func TestTheLimitOfAQueueFollowsTheMemoryBudget(t *testing.T) {
	const budgetBytes = 160 << 20
	for name, test := range map[string]struct {
		Settings
		budgetBytes int64
		want        uint64
	}{
		"the default":                    {Settings{}, budgetBytes, 419_000},
		"a small budget":                 {Settings{}, 32 << 20, 100_000},
		"no budget":                      {Settings{}, 0, 100_000},
		"a lower setting":                {Settings{SessionMessages: 200_000}, budgetBytes, 200_000},
		"a lower one of Mosquitto":       {Settings{SessionMessages: 200_000, OnlyRaises: true}, budgetBytes, 419_000},
		"a higher one of Mosquitto":      {Settings{SessionMessages: 500_000, OnlyRaises: true}, budgetBytes, 500_000},
		"one of Mosquitto with a source": {Settings{SessionMessages: 500_000, OnlyRaises: true, isFed: true}, budgetBytes, fedSessionMessages},
	} {
		sizes := Sizes{Store: 1 << 30, Allowed: math.MaxInt64, Memory: budgetBytes, Budget: test.budgetBytes}
		expect(t, name, test.SharedLimitsOf(nil, sizes).SessionMessages, test.want)
	}
	setting := Settings{SessionMessages: 200_000}
	expect(t, "the ceiling of a new setting below the default", setting.Lowered(Settings{}, budgetBytes).SessionMessages, 200_000)
	expect(t, "the ceiling when it is removed", Settings{}.Lowered(setting, budgetBytes).SessionMessages, math.MaxUint64)
}

func TestAnAbsentDeviceGetsASixteenthOfTheMemoryBudgetAndNoMore(t *testing.T) {
	tier.Long(t)
	const budgetBytes = 52 << 20
	r := newBacklogRig(t)
	r.sizes.Memory, r.sizes.Budget = budgetBytes, budgetBytes
	r.publish(130_000, 1)
	expect(t, "the queue", r.queued(), 130_000)

	r.publish(20_000, 1)
	expect(t, "the kept and the lost messages", r.queued()+r.broker.registry().Session("c").OpenCounts(0)[0].Messages, 150_000)
	if used := r.broker.registry().Usage().Queues; used > budgetBytes/16+budgetBytes/160 {
		t.Errorf("the queue takes %d of %d bytes, which keys and messages then lack", used, budgetBytes)
	}
}
