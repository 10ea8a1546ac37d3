package differential

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
	"holdfast/test/slowline"
	"holdfast/test/tier"
)

// copiedBuckets is a hub with a bucket and an object store, and a site of three nodes that mirrors both.
type copiedBuckets struct {
	*testing.T
	line     *slowline.Line
	settings jetstream.KeyValue
	firmware jetstream.ObjectStore
	site     []jetstream.JetStream // a client at each node
}

func (c *copiedBuckets) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *copiedBuckets) connect(address string) jetstream.JetStream {
	nc, err := nats.Connect(address)
	c.must(err)
	c.Cleanup(nc.Close)
	js, err := jetstream.New(nc)
	c.must(err)
	return js
}

func startCopiedBuckets(t *testing.T, startHub startStation) *copiedBuckets {
	leafs := servers.Address(t)
	c := &copiedBuckets{T: t, line: slowline.Start(t, leafs)}
	hub := c.connect(startHub(t, fmt.Sprintf("jetstream { domain: hub }\nleafnodes { listen: %q, no_advertise: true }", leafs)).addresses[0])
	var err error
	c.settings, err = hub.CreateKeyValue(timeout(servers.Timeout), jetstream.KeyValueConfig{Bucket: "settings"})
	c.must(err)
	c.firmware, err = hub.CreateObjectStore(timeout(servers.Timeout), jetstream.ObjectStoreConfig{Bucket: "firmware"})
	c.must(err)

	site := fmt.Sprintf("jetstream { domain: north }\nleafnodes { remotes [{ url: \"nats://%s\" }] }", c.line.Address())
	for _, address := range startHoldfastStation(t, site, site, site).addresses {
		c.site = append(c.site, c.connect(address))
	}
	for name, history := range map[string]int64{"KV_settings": 1, "OBJ_firmware": -1} {
		_, err := c.site[0].CreateStream(timeout(servers.Timeout), jetstream.StreamConfig{
			Name: name, Mirror: &jetstream.StreamSource{Name: name, Domain: "hub"}, MaxMsgsPerSubject: history,
			AllowRollup: true, AllowDirect: true, DenyDelete: true, Metadata: map[string]string{"holdfast.follow_deletes": "true"},
		})
		c.must(err)
	}
	return c
}

func (c *copiedBuckets) awaitMessages(stream string, want uint64) {
	c.Helper()
	c.must(await(stream, func() error {
		s, err := c.site[0].Stream(timeout(answerLimit), stream)
		if err == nil && s.CachedInfo().State.Msgs != want {
			return fmt.Errorf("it has %d messages, want %d", s.CachedInfo().State.Msgs, want)
		}
		return err
	}))
}

// watch returns a watcher of a node that has got the initial values.
func (c *copiedBuckets) watch(js jetstream.JetStream) jetstream.KeyWatcher {
	kv, err := js.KeyValue(timeout(answerLimit), "settings")
	c.must(err)
	watcher, err := kv.WatchAll(c.Context())
	c.must(err)
	for c.next(watcher) != "" {
	}
	return watcher
}

// next describes a watcher's next update. It returns "" for the end of the initial values.
func (c *copiedBuckets) next(watcher jetstream.KeyWatcher) string {
	c.Helper()
	select {
	case entry := <-watcher.Updates():
		if entry != nil {
			return fmt.Sprint(entry.Key(), " ", entry.Operation())
		}
	case <-time.After(servers.Timeout):
		c.Fatal("the watcher gets no update")
	}
	return ""
}

func (c *copiedBuckets) wantUpdate(watchers []jetstream.KeyWatcher, want string) {
	c.Helper()
	for i, watcher := range watchers {
		if got := c.next(watcher); got != want {
			c.Errorf("the watcher at node %d got %q, want %q", i, got, want)
		}
	}
}

func (c *copiedBuckets) put(key string) {
	_, err := c.settings.PutString(timeout(answerLimit), key, "value")
	c.must(err)
}

func (c *copiedBuckets) putImage(content byte) []byte {
	image := bytes.Repeat([]byte{content}, 3*128<<10)
	_, err := c.firmware.PutBytes(timeout(answerLimit), "image", image)
	c.must(err)
	return image
}

func TestMirrorsFollowTheDeletesOfAnOutage(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for name, startHub := range map[string]startStation{"Holdfast": startHoldfastStation, "nats-server": startNATSStation} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startCopiedBuckets(t, startHub)
			c.put("kept")
			c.put("gone")
			c.putImage(1)
			c.awaitMessages("KV_settings", 2)
			c.awaitMessages("OBJ_firmware", 4)
			var watchers []jetstream.KeyWatcher
			for _, js := range c.site {
				watchers = append(watchers, c.watch(js))
			}

			c.line.Cut()
			c.must(c.settings.Delete(timeout(answerLimit), "gone"))
			c.must(c.settings.PurgeDeletes(timeout(answerLimit), jetstream.DeleteMarkersOlderThan(-1)))
			image := c.putImage(2)
			time.Sleep(3 * time.Second) // the length of the outage
			c.line.Mend()

			c.awaitMessages("KV_settings", 1)
			c.wantUpdate(watchers, "gone KeyValuePurgeOp")
			c.put("new")
			c.wantUpdate(watchers, "new KeyValuePutOp")
			kv, err := c.site[1].KeyValue(timeout(answerLimit), "settings")
			c.must(err)
			if _, err := kv.Get(timeout(answerLimit), "gone"); !errors.Is(err, jetstream.ErrKeyNotFound) {
				t.Errorf("the deleted key: %v", err)
			}
			store, err := c.site[1].ObjectStore(timeout(answerLimit), "firmware")
			c.must(err)
			c.must(await("the new image", func() error {
				got, err := store.GetBytes(timeout(answerLimit), "image")
				if err == nil && !bytes.Equal(got, image) {
					return errors.New("it is the old one")
				}
				return err
			}))
			c.awaitMessages("OBJ_firmware", 4)
		})
	}
}
