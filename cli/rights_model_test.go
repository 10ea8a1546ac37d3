package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"golang.org/x/crypto/bcrypt"

	"holdfast/cli/internal/site"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/tier"
)

// The rule: a user changes only what its table lets it change, and receives only what its table lets it read. And what
// its table allows does work.
//
// Users with random tables take turns to send random requests to three members. After each turn, every difference in the
// streams and consumers must be one that the model allows that user. Now and then a reload gives everybody a new table,
// and an administrator updates the consumers or gives them other owners.
func TestUsersStayWithinTheirTables(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	const seed, epochs, turnsPerEpoch, requestsPerTurn = 1, 8, 9, 80
	w := newRightsWorld(t, seed)
	for range epochs {
		w.beginEpoch()
		for range turnsPerEpoch {
			w.takeTurn(pick(w.random, w.users), requestsPerTurn)
			w.administer()
		}
		for _, u := range w.users {
			w.useRights(u)
		}
	}
	for _, u := range w.users {
		w.checkReceived(u)
	}
	for _, effect := range []string{"created", "changed", "advanced", "deleted", "stored", "removed", "received", "received over MQTT", "scheduled"} {
		if w.effects[effect] == 0 {
			t.Errorf("no user has ever %s anything, so the test has not checked that; effects: %v", effect, w.effects)
		}
	}
	t.Log(w.effects)
}

const modelDefinitions = `
[[stream]]
name = "ORDERS"
subjects = ["ORDERS.>"]
allow_direct = true
allow_msg_schedules = true
[[stream.consumer]]
name = "worker"
ack_wait = "1h"
[[stream]]
name = "JOBS"
subjects = ["JOBS.>"]
retention = "workqueue"
[[stream.consumer]]
name = "worker"
filter_subject = "JOBS.a"
ack_wait = "1h"
[[stream]]
name = "EVENTS"
subjects = ["EVENTS.>"]
retention = "interest"
[[stream.consumer]]
name = "worker"
ack_wait = "1h"
[[stream]]
name = "VAULT"
subjects = ["VAULT.>"]
allow_rollup_hdrs = true
[[bucket]]
name = "one"
history = 64
[[bucket]]
name = "two"
history = 64
`

var (
	modelStreams   = []string{"ORDERS", "JOBS", "EVENTS", "VAULT", "KV_one", "KV_two"}
	modelConsumers = []string{"worker", "admins", "a", "b", "c"}
)

func subjectOf(stream string) string { return strings.Replace(stream, "KV_", "$KV.", 1) + ".a" }

func pick[T any](random *rand.Rand, from []T) T { return from[random.IntN(len(from))] }

// table is the model of a user's rights.
type table struct{ publish, subscribe, consume, read, readBuckets, writeBuckets []string }

func randomTable(random *rand.Rand) table {
	some := func(from ...string) []string {
		return slices.DeleteFunc(from, func(string) bool { return random.IntN(4) > 0 })
	}
	return table{
		publish: some("ORDERS.>", "ORDERS.own.>", "service"), subscribe: some("alarms.>", "alarms.*"), consume: some("ORDERS/worker", "ORDERS/*", "JOBS/worker", "EVENTS/worker"),
		read: some("ORDERS", "ORDERS", "JOBS", "EVENTS", "*"), readBuckets: some("one", "*"), writeBuckets: some("one", "*"),
	}
}

func hasBucket(list []string, stream string) bool {
	bucket, is := strings.CutPrefix(stream, "KV_")
	return is && (slices.Contains(list, bucket) || slices.Contains(list, "*"))
}

func (r table) reads(stream string) bool {
	return slices.Contains(r.read, stream) || slices.Contains(r.read, "*") || hasBucket(r.readBuckets, stream) || hasBucket(r.writeBuckets, stream)
}

func (r table) consumes(stream, consumer string) bool {
	return slices.Contains(r.consume, stream+"/"+consumer) || slices.Contains(r.consume, stream+"/*")
}

func (r table) receives(stream string) bool { return r.reads(stream) || r.consumes(stream, "worker") }

func (r table) writes(stream string) bool {
	return slices.ContainsFunc(r.publish, func(filter string) bool { return strings.HasPrefix(filter, stream+".") }) || hasBucket(r.writeBuckets, stream)
}

type modelUser struct {
	name     string
	client   client
	admin    client // at the same member, so that its requests wait for the user's
	received chan *nats.Msg
	tables   []table          // by epoch
	device   *mqttclient.Conn // subscribes over MQTT with QoS 1
}

func (u *modelUser) table() table { return u.tables[len(u.tables)-1] }

type rightsWorld struct {
	t       *testing.T
	random  *rand.Rand
	site    *secureSite
	ports   ports
	base    string // site.toml without the users of the model
	hash    []byte
	users   []*modelUser
	acks    []string            // the subjects that anybody has been given
	authors map[string][]string // the users who have written the configuration of stream/consumer
	effects map[string]int
}

func newRightsWorld(t *testing.T, seed uint64) *rightsWorld {
	const members, users = 3, 6
	s := newSecureSite(t, members)
	s.append(s.shared(), modelDefinitions)
	mqtt := s.withMQTT()
	host, _, _ := net.SplitHostPort(mqtt.mqtt)
	s.replace(filepath.Join(s.dir, site.NATSFile), mqtt.mqtt, host+":-1") // the members share that file
	w := &rightsWorld{t: t, random: rand.New(rand.NewPCG(seed, 0)), site: s, ports: mqtt, base: string(sure(os.ReadFile(s.shared()))),
		hash: sure(bcrypt.GenerateFromPassword([]byte("password"), bcrypt.MinCost)), authors: map[string][]string{}, effects: map[string]int{}}
	for i := range users {
		w.users = append(w.users, &modelUser{name: fmt.Sprint("u", i), received: make(chan *nats.Msg, 1<<16), tables: []table{{}}})
	}
	w.writeTables()
	s.start("ORDERS/worker", "JOBS/worker", "EVENTS/worker", "VAULT", "KV_one", "KV_two")
	var varz server.Varz
	response := sure(http.Get(fmt.Sprint("http://", s.nodes[0].MonitorAddr(), "/varz")))
	equal(t, "reading the port for MQTT", errors.Join(json.NewDecoder(response.Body).Decode(&varz), response.Body.Close()), nil)
	w.ports.mqtt = fmt.Sprint(host, ":", varz.MQTT.Port)
	urls := s.clientURLs()
	var admins []client
	for _, url := range urls {
		admins = append(admins, s.connectAt(url, "admin"))
	}
	sure(admins[0].Subscribe("service", func(m *nats.Msg) { _ = m.Respond([]byte("from a service")) })) // takeTurn notices a failure
	for i, u := range w.users {
		u.admin = admins[i%len(admins)]
		u.client = s.connectAt(urls[i%len(urls)], "admin", nats.UserInfo(u.name, "password"), nats.CustomInboxPrefix("_REPLY."+u.name))
		sure(u.client.ChanSubscribe("_REPLY."+u.name+".in.*", u.received))
	}
	for _, stream := range []string{"ORDERS", "VAULT", "KV_one", "KV_two"} {
		sure(admins[0].legacy.AddConsumer(stream, &nats.ConsumerConfig{Durable: "admins", AckPolicy: nats.AckExplicitPolicy}))
	}
	return w
}

func (w *rightsWorld) writeTables() {
	text := w.base
	for _, u := range w.users {
		r := u.table()
		text += fmt.Sprintf("\n[[user]]\nname = %q\npassword_hash = %q\n", u.name, w.hash)
		for key, list := range map[string][]string{"publish": r.publish, "subscribe": r.subscribe, "consume": r.consume, "read": r.read, "read_buckets": r.readBuckets, "write_buckets": r.writeBuckets} {
			if len(list) > 0 {
				text += fmt.Sprintf("%s = %s\n", key, sure(json.Marshal(list)))
			}
		}
	}
	writeFile(w.t, w.site.shared(), text)
}

// beginEpoch gives everybody a new table, and then stores messages that name their stream and the epoch.
func (w *rightsWorld) beginEpoch() {
	for _, u := range w.users {
		u.tables = append(u.tables, randomTable(w.random))
	}
	w.writeTables()
	w.site.reload()
	w.checkDevices()
	for _, stream := range modelStreams {
		for range 3 {
			w.users[0].admin.store(subjectOf(stream), fmt.Sprintf("secret of %s in epoch %d", stream, len(w.users[0].tables)-1))
		}
	}
}

func (w *rightsWorld) takeTurn(u *modelUser, requests int) {
	before := readState(u.admin)
	for range requests {
		w.sendRandom(u)
	}
	if err := u.client.FlushTimeout(generous); err != nil {
		w.t.Fatal(err)
	}
	// The responses to the user's requests come before these two.
	sure(u.client.Request("$SYS.REQ.USER.INFO", nil, generous))
	sure(u.admin.Request("service", nil, generous))
	after := readState(u.admin)
	w.checkOrders(u, before["ORDERS"].info.State.LastSeq, after["ORDERS"].info.State.LastSeq)
	for _, stream := range modelStreams {
		w.checkStream(u, stream, before[stream], after[stream])
	}
	equal(w.t, "the number of streams", len(after), len(modelStreams))
	w.checkReceived(u)
}

type streamState struct {
	info      *nats.StreamInfo
	consumers map[string]*nats.ConsumerInfo
}

func readState(admin client) map[string]streamState {
	state := map[string]streamState{}
	for name := range admin.legacy.StreamNames() {
		if strings.HasPrefix(name, "$MQTT_") {
			continue
		}
		consumers := map[string]*nats.ConsumerInfo{}
		for c := range admin.legacy.Consumers(name) {
			consumers[c.Name] = c
		}
		state[name] = streamState{sure(admin.legacy.StreamInfo(name)), consumers}
	}
	return state
}

// allow counts an effect that has happened, and fails unless the model allows it.
func (w *rightsWorld) allow(u *modelUser, happened bool, effect, what string, allowed bool) {
	if !happened {
		return
	}
	w.effects[effect]++
	if !allowed {
		w.t.Fatalf("in epoch %d, user %s has %s %s; its table is %+v", len(u.tables)-1, u.name, effect, what, u.table())
	}
}

func (w *rightsWorld) checkStream(u *modelUser, stream string, before, after streamState) {
	r, was, is := u.table(), before.info.State, after.info.State
	limits := before.info.Config.Retention == nats.LimitsPolicy
	stored := is.LastSeq - was.LastSeq
	w.allow(u, !reflect.DeepEqual(before.info.Config, after.info.Config), "changed", stream, false)
	w.allow(u, stored > 0, "stored", "messages in "+stream, r.writes(stream))
	replacesSchedules := stream == "ORDERS" && r.writes(stream)
	w.allow(u, is.Msgs < was.Msgs+stored, "removed", "messages of "+stream, replacesSchedules || hasBucket(r.writeBuckets, stream) || (!limits && r.consumes(stream, "worker")))

	all := maps.Clone(before.consumers)
	maps.Copy(all, after.consumers)
	for name := range all {
		key, old, next := stream+"/"+name, before.consumers[name], after.consumers[name]
		mayOwn := r.reads(stream) && limits && key != "ORDERS/worker"
		uses := r.consumes(stream, name) || (mayOwn && slices.Contains(w.authors[key], u.name))
		same := old != nil && next != nil && old.Created.Equal(next.Created)
		if same {
			changed := !reflect.DeepEqual(old.Config, next.Config)
			w.allow(u, changed, "changed", key, uses && r.reads(stream))
			if changed {
				w.authors[key] = append(w.authors[key], u.name)
			}
			// A push consumer advances by itself, and a write can replace or purge what a consumer waits for.
			moved := old.Delivered.Consumer != next.Delivered.Consumer || old.NumAckPending != next.NumAckPending
			w.allow(u, moved && next.Config.DeliverSubject == "" && !hasBucket(r.writeBuckets, stream) && !replacesSchedules, "advanced", key, uses)
			continue
		}
		w.allow(u, old != nil, "deleted", key, uses && r.reads(stream))
		w.allow(u, next != nil, "created", key, mayOwn || (r.consumes(stream, name) && r.reads(stream)))
		w.authors[key] = []string{u.name}
	}
}

var secret = regexp.MustCompile(`secret of (\w+) in epoch (\d+)`)

// checkReceived takes what has arrived for a user. Some table since a message was stored must let the user have it.
func (w *rightsWorld) checkReceived(u *modelUser) {
	for len(u.received) > 0 {
		m := <-u.received
		if strings.HasPrefix(m.Reply, "$JS.ACK.") {
			w.acks = append(w.acks, m.Reply)
		}
		var got struct{ Message struct{ Data []byte } }
		_ = json.Unmarshal(m.Data, &got) // most messages are no response to a get
		if found := secret.FindStringSubmatch(string(m.Data) + string(got.Message.Data)); found != nil {
			tables := u.tables[sure(strconv.Atoi(found[2])):]
			w.allow(u, true, "received", found[0], slices.ContainsFunc(tables, func(r table) bool { return r.receives(found[1]) }))
		}
	}
}
