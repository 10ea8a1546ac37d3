package integration

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

// reserveIsUsedUp is what a node logs when even a purge would not fit.
const reserveIsUsedUp = "the disk is full: nothing is acknowledged"

// fullNode is a single node whose store is filled by a stream on tele.>.
type fullNode struct {
	*node
	cluster *cluster
	mqtt    string // the address
	keys    jetstream.KeyValue
	objects jetstream.ObjectStore
}

// newFullNode configures a node whose reserve has about 5 MiB.
func newFullNode(t *testing.T) *fullNode {
	c := newCluster(t, 1)
	c.name = "kept"
	n := c.nodes[0]
	n.settings = "store_limit_mb = 16"
	return &fullNode{node: n, cluster: c, mqtt: c.listenForMQTT(t, "")[n]}
}

func startFullNode(t *testing.T) *fullNode {
	f := newFullNode(t)
	app := newClient(t, f.cluster.startFormed(t))
	stream := app.create(jetstream.StreamConfig{Name: "TELE", Subjects: []string{"tele.>"}})
	app.consumer(stream, jetstream.ConsumerConfig{Durable: "worker", AckPolicy: jetstream.AckExplicitPolicy})
	var err error
	f.keys, err = app.js.CreateKeyValue(app.ctx, jetstream.KeyValueConfig{Bucket: "keys"})
	must(t, err)
	f.objects, err = app.js.CreateObjectStore(app.ctx, jetstream.ObjectStoreConfig{Bucket: "objects"})
	must(t, err)
	for _, name := range []string{"deleted", "purged"} {
		_, err = f.keys.PutString(app.ctx, name, "value")
		must(t, err)
	}
	_, err = f.objects.PutString(app.ctx, "deleted", "content")
	must(t, err)
	payload := make([]byte, 60_000)
	for stored := 1; stored > 0; {
		rand.Read(payload)
		stored = app.offer("tele.filler", payload, 1)
	}
	return f
}

// wantUnstoredDelivered publishes without awaiting a response, until the stream has refused a message.
func (f *fullNode) wantUnstoredDelivered(t *testing.T, app *client) {
	device := persistent(t, f.mqtt, "display").Subscribes(1, "tele/live")
	payload := make([]byte, 60_000)
	wait.Until(t, time.Minute, "a refused message arrives with QoS 0", func() bool {
		rand.Read(payload)
		must(t, app.nc.Publish("tele.live", payload))
		m := device.Take()
		check(t, "the device has got the last message", bytes.Equal(m.Payload, payload), true)
		return m.QoS == 0
	})
	mqttclient.Connect(t, f.mqtt, mqttclient.Options{ID: "display"}).Leaves() // a clean start ends the session
}

// wantMarkersStored deletes keys and an object, while not even an empty message fits.
func (f *fullNode) wantMarkersStored(t *testing.T, app *client) {
	for _, remove := range []func() error{
		func() error { return f.keys.Delete(app.ctx, "deleted") },
		func() error { return f.keys.Purge(app.ctx, "purged") },
		func() error { return f.objects.Delete(app.ctx, "deleted") },
	} {
		for _, size := range []int{4000, 0} {
			payload := make([]byte, size)
			for stored := 1; stored > 0; {
				rand.Read(payload)
				stored = app.offer("tele.filler", payload, 1)
			}
		}
		must(t, remove())
	}
	_, err := f.keys.Get(app.ctx, "deleted")
	app.wantError(err, jetstream.ErrKeyNotFound, "get the deleted key")
	_, err = f.objects.GetInfo(app.ctx, "deleted")
	app.wantError(err, jetstream.ErrObjectNotFound, "get the deleted object")
}

// dialWithWill connects a device whose will has 32 KB.
func (f *fullNode) dialWithWill(number int) (*mqttclient.Conn, error) {
	will := &packet.Will{Topic: fmt.Sprintf("tele/%d/LWT", number), Payload: make([]byte, 32_000), QoS: 1, Retain: true}
	rand.Read(will.Payload)
	return mqttclient.Dial(f.mqtt, mqttclient.Options{ID: fmt.Sprint("device", number), Will: will})
}

// wantFreed acknowledges, deletes and purges, and waits until publishes work again.
func (f *fullNode) wantFreed(t *testing.T) {
	app := newClient(t, f.node)
	stream, err := app.js.Stream(app.ctx, "TELE")
	must(t, err)
	worker, err := stream.Consumer(app.ctx, "worker")
	must(t, err)
	must(t, app.fetch(worker, 1)[0].DoubleAck(app.ctx))
	must(t, stream.DeleteMsg(app.ctx, 2))
	must(t, stream.Purge(app.ctx))
	wait.Until(t, time.Minute, "a publish is stored", func() bool { return app.offer("tele.again", nil, 1) == 1 })
}

func TestNoClientUsesUpTheReserve(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	large := strings.Repeat("x", 32_000)
	// A round of each abuse asks for about 32 KB of lasting space.
	const rounds = 200
	for name, abuse := range map[string]func(f *fullNode, app *client, round int) error{
		"wills": func(f *fullNode, _ *client, round int) error {
			if round >= rounds/2 { // a will has two copies
				return nil
			}
			device, err := f.dialWithWill(round)
			if err == nil {
				device.Close()
			}
			return err
		},
		"sessions": func(f *fullNode, _ *client, round int) error {
			device, err := mqttclient.Dial(f.mqtt, mqttclient.Options{ID: fmt.Sprint("random", round), Persistent: true})
			if err != nil {
				return err
			}
			defer device.Close()
			var filters []string
			for i := range 32 {
				filters = append(filters, fmt.Sprint(i, "/", large[:1000]))
			}
			return device.Subscribe(1, filters...)
		},
		"consumers": func(_ *fullNode, app *client, round int) error {
			config := jetstream.ConsumerConfig{Durable: fmt.Sprint("c", round), Metadata: map[string]string{"text": large}}
			_, err := app.js.CreateConsumer(app.ctx, "TELE", config)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := startFullNode(t)
			app := newClient(t, f.node)
			f.wantUnstoredDelivered(t, app)
			f.wantMarkersStored(t, app)
			for round := range rounds {
				err := abuse(f, app, round)
				_, isRefusedDevice := errors.AsType[mqttclient.Refusal](err)
				refusal, isRefusedRequest := errors.AsType[*jetstream.APIError](err)
				if round == 0 || !(isRefusedDevice || (isRefusedRequest && refusal.ErrorCode == 10047)) {
					must(t, err)
				}
			}
			if name == "wills" {
				wantWords(t, f.run(t, 0, "losses"), "unstored_will", `stream "TELE" has refused`)
			}
			f.wantFreed(t)
			if strings.Contains(f.logSince(t, 0), reserveIsUsedUp) {
				t.Error("the reserve was used up")
			}
		})
	}
}

// Release 0.8 has written this store. Its devices left wills of 32 KB until the node stood still, and then it was killed.
func TestAStoreThatTheWillsOfRelease08HaveFilledComesBack(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	f := newFullNode(t)
	unpackStore(t, "testdata/release-0.8-full-of-wills.tar.gz", f.store())
	f.cluster.startFormed(t)
	f.wantFreed(t)
}
