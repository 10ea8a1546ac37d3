package httpapi_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"holdfast/internal/mqtt/packet"
	"holdfast/node/status/collect/clients"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/wait"
)

// awaitWatched waits until all members watch a filter, and have exactly these payloads by topic.
func (c caller) awaitWatched(filter string, want map[string]string) {
	c.t.Helper()
	wait.For(c.t, timeout, fmt.Sprintf("%s as %s", filter, c.user), func() error {
		watched, got := get[clients.Watched](c, "/v1/topics/live?filter="+url.QueryEscape(filter)), map[string]string{}
		for _, v := range watched.Items {
			got[v.Topic] = string(v.Data)
		}
		if len(watched.Missing) > 0 || !maps.Equal(got, want) {
			return fmt.Errorf("got %q without %v, want %q", got, watched.Missing, want)
		}
		return nil
	})
}

// The rule: a watch has the last message since its beginning on each topic of its filter, its user's rights and its account.
func TestAWatchHasTheLastValuesThatItsUserMayReceive(t *testing.T) {
	t.Parallel()
	cluster := inprocess.NewCluster(t, servers.Cluster{Include: deviceAccounts}, 3)
	var mqtt []string
	for i, n := range cluster {
		mqtt = append(mqtt, servers.Address(t))
		n.Member.Include = fmt.Sprintf("mqtt { listen: %q }\n", mqtt[i])
	}
	cluster[0].Member.Settings = listens
	cluster.Configure()
	cluster.Start()
	r := &rig{cluster[0], t}

	topics := []string{"plant", "plant/a/t", "plant/Living room/t", "plant/v1.2", "plant/secret/t", "office/a/t", "/rooted", "$own/x"}
	watches := []struct {
		caller
		filter, publisher string
		topics            []string
		want              map[string]string // nil until it begins
	}{
		{caller: r.as("admin"), filter: "#", publisher: "admin", topics: topics[:7]},
		{caller: r.as("admin"), filter: "$own/#", publisher: "admin", topics: topics[7:]},
		{caller: r.as("admin"), filter: "plant/#", publisher: "admin", topics: topics[:5]},
		{caller: r.as("sensor"), filter: "#", publisher: "admin", topics: topics[1:4]},
		{caller: r.as("sensor"), filter: "+/+/t", publisher: "admin", topics: topics[1:3]},
		{caller: r.as("shop"), filter: "#", publisher: "shop", topics: topics[:7]},
	}
	devices := map[string][]*mqttclient.Client{}
	for _, user := range []string{"admin", "shop"} {
		for _, address := range mqtt {
			devices[user] = append(devices[user], device(t, address, user, "", false))
		}
	}
	random := rand.New(rand.NewPCG(1, 2))
	for step := range 60 {
		if w := &watches[random.IntN(len(watches))]; w.want == nil {
			w.want = map[string]string{}
			w.awaitWatched(w.filter, w.want)
		}
		at := random.IntN(len(topics)) // each topic stays at one member, so that no clock decides
		user, topic, payload := []string{"admin", "admin", "shop"}[random.IntN(3)], topics[at], fmt.Sprint(step)
		d, message := devices[user][at%len(mqtt)], mqttclient.Retained(byte(random.IntN(3)), topic, payload)
		message.Retain = random.IntN(2) == 0
		must(t, d.Publish(message))
		d.Publishes(1, "$done", "") // its response follows that message, which may have none
		for _, w := range watches {
			if w.want == nil {
				continue
			}
			if w.publisher == user && slices.Contains(w.topics, topic) {
				w.want[topic] = payload
			}
			w.awaitWatched(w.filter, w.want)
		}
	}

	admin := r.as("admin")
	admin.awaitWatched("state", nil)
	will := &packet.Will{Topic: "state", Payload: []byte("offline"), QoS: 1}
	mqttclient.Connect(t, mqtt[1], mqttclient.Options{Version: packet.V5, User: "admin", Password: "p", ID: "dying", Will: will}).Close()
	admin.awaitWatched("state", map[string]string{"state": "offline"})
	for i, d := range devices["admin"] {
		wait.Until(t, timeout, "the value of a device that has moved to another member", func() bool {
			d.Publishes(1, "state", fmt.Sprint(i))
			return string(get[clients.Watched](admin, "/v1/topics/live?filter=state").Items[0].Data) == fmt.Sprint(i)
		})
	}
}

func TestAWatchIsNoSubscriber(t *testing.T) {
	t.Parallel()
	r, address := startWithMQTT(t)
	admin := r.as("admin")
	admin.awaitWatched("#", nil)
	device(t, address, "admin", "", false).Publishes(1, "plant/a", "on")
	admin.awaitWatched("#", map[string]string{"plant/a": "on"})
	admin.awaitUntaken("plant/a 1")
	_, err := r.connect("admin").Conn().Request("plant.a", nil, timeout)
	equal(t, "the response to a request", err, nats.ErrNoResponders)
}

func TestAFilterSelectsRetainedTopicsAndOneWatchedValue(t *testing.T) {
	t.Parallel()
	r, address := startWithMQTT(t)
	admin, c := r.as("admin"), device(t, address, "admin", "", false)
	admin.awaitWatched("#", nil)
	for _, topic := range []string{"plant/a/t", "plant/a/u", "plant/secret/t", "office/b"} {
		c.Retains(topic, strings.Repeat("x", 2000))
	}
	equal(t, "the root", admin.level("", "&filter=%2B/%2B/t"), "plant(2)")
	equal(t, "the root of a sensor", r.as("sensor").level("", "&filter=%2B/%2B/t"), "plant(1)")
	one := get[clients.Watched](admin, "/v1/topics/live?filter=%23&topic=plant/a/u&preview=3").Items
	equal(t, "one value", fmt.Sprintf("%d %s %s %d %v", len(one), one[0].Topic, one[0].Data, one[0].Size, one[0].Retain), "1 plant/a/u xxx 2000 true")
	for _, target := range []string{"/live", "/live?filter=a/%23/b", "/live?filter=$share/g/a", "/live?filter=a&topic=%23", "?filter=a%2B"} {
		admin.expect(http.StatusBadRequest, "GET /v1/topics"+target, "")
	}
}

func TestAWatchSaysThatAFifthHasEndedIt(t *testing.T) {
	t.Parallel()
	c := start(t, listens+"mqtt.listen = '127.0.0.1:0'\n", "").as("")
	var began []bool
	for _, filter := range []string{"a", "a", "b", "c", "d", "e", "e", "a"} {
		began = append(began, get[clients.Watched](c, "/v1/topics/live?filter="+filter).Began)
	}
	equal(t, "the requests that begin a watch", fmt.Sprint(began), "[true false true true true true false true]")
}
