package regression

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/internal/holder"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/tier"
)

// leak is a program's mistake that fills the memory budget, with the remedy that the status gives for it.
type leak struct {
	kind   holder.Kind
	name   string // of the stream or the client
	remedy string
	step   int
	begin  func(n *limitedNode) (add func(first, count int) error, mend func() error)
}

var leaks = []leak{
	{holder.Keys, "KV_keys", "purge the stream", 200, func(n *limitedNode) (func(int, int) error, func() error) {
		return n.addKeys, func() error { return n.js.PurgeStream("KV_keys") }
	}},
	{holder.IDs, "leak", "duplicate_window", 200, func(n *limitedNode) (func(int, int) error, func() error) {
		config := n.addLeakingStream()
		publish := func(i int) error {
			_, err := n.js.Publish("leak", nil, nats.MsgId(fmt.Sprintf("%0200d", i)))
			return err
		}
		return each(publish), func() error {
			config.Duplicates = time.Second
			_, err := n.js.UpdateStream(config)
			return err
		}
	}},
	{holder.Consumers, "leak", "delete the consumers", 10, func(n *limitedNode) (func(int, int) error, func() error) {
		n.addLeakingStream()
		create := func(i int) error {
			_, err := n.js.AddConsumer("leak", &nats.ConsumerConfig{Durable: fmt.Sprint(i), AckPolicy: nats.AckExplicitPolicy})
			return err
		}
		return each(create), func() error {
			return concurrently(500, func(i int) error { return n.js.DeleteConsumer("leak", fmt.Sprint(i)) })
		}
	}},
	{holder.Watchers, "leak", "restart the program", 10, func(n *limitedNode) (func(int, int) error, func() error) {
		n.addLeakingStream()
		program := n.scene.connect(nats.SyncQueueLen(1))
		js := jetStream(n.t, program)
		watch := func(int) error {
			_, err := js.SubscribeSync("leak", nats.OrderedConsumer(), nats.BindStream("leak"))
			return err
		}
		return each(watch), func() error { program.Close(); return nil }
	}},
	{holder.Filters, "device0", "restart", 20, func(n *limitedNode) (func(int, int) error, func() error) {
		check(n.t, n.connectDevice(0, false))
		return n.subscribe, func() error { n.device.Close(); return nil }
	}},
}

func each(request func(i int) error) func(first, count int) error {
	return func(first, count int) error {
		return concurrently(count, func(i int) error { return request(first + i) })
	}
}

func (n *limitedNode) addLeakingStream() *nats.StreamConfig {
	config := &nats.StreamConfig{Name: "leak", Duplicates: 24 * time.Hour, MaxConsumers: 1 << 20}
	_, err := n.js.AddStream(config)
	check(n.t, err)
	return config
}

func TestALeakStopsOnlyItselfAndTheStatusNamesIt(t *testing.T) {
	tier.Long(t)
	requireOwnMounts(t)
	t.Setenv("TMPDIR", "/var/tmp") // on a RAM disk, one checkpoint would take the whole credit of so small a budget
	binary := build(t, *next)
	for _, l := range leaks {
		t.Run(string(l.kind), func(t *testing.T) {
			n := startLimitedNode(t, binary, setup{})
			add, mend := l.begin(n)
			count := 0
			for ; ; count += l.step {
				err := add(count, l.step)
				if isLackOfMemory(err) {
					break
				}
				check(t, err)
			}
			t.Logf("%d fitted", count)
			n.serveBystanders()
			n.awaitLowMemory(&l)
			check(t, mend())
			n.awaitLowMemory(nil)
		})
	}
}

// serveBystanders runs a new device, a new worker and a new watcher.
func (n *limitedNode) serveBystanders() {
	_, err := n.js.AddStream(&nats.StreamConfig{Name: "readings"})
	check(n.t, err)
	worker, err := n.js.SubscribeSync("readings", nats.Durable("worker"))
	check(n.t, err)
	watcher, err := n.js.SubscribeSync("readings", nats.OrderedConsumer())
	check(n.t, err)
	device := mqttclient.Connect(n.t, n.address, mqttclient.Options{ID: "bystander", Persistent: true}).Subscribes(1, "state")
	device.Publishes(1, "readings", "21")
	device.Retains("state", "online")
	device.Gets("state online")
	for _, sub := range []*nats.Subscription{worker, watcher} {
		_, err = sub.NextMsg(timeout)
		check(n.t, err)
	}
}

// awaitLowMemory waits until the status names a leak. With nil, it waits for the end of the finding and of the shortage.
func (n *limitedNode) awaitLowMemory(l *leak) {
	type finding struct{ Kind, Cause, Remedy string }
	check(n.t, n.scene.persist(func() error {
		var status struct {
			Findings []finding
			Holders  []holder.Holder `json:"memory_holders"`
			Shortage string          `json:"memory_shortage"`
		}
		if err := n.scene.nodes[0].Get("/status", &status); err != nil {
			return err
		}
		at := slices.IndexFunc(status.Findings, func(f finding) bool { return f.Kind == "low_memory" })
		if l == nil && at < 0 && status.Shortage == "" {
			return nil
		}
		if l != nil && at >= 0 && len(status.Holders) > 0 {
			f, h := status.Findings[at], status.Holders[0]
			if h.Kind == l.kind && h.Stream+h.Client == l.name && strings.Contains(f.Cause, l.name) && strings.Contains(f.Remedy, l.remedy) {
				return nil
			}
		}
		return fmt.Errorf("the status has %+v", status)
	}))
}
