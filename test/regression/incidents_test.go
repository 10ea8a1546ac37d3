package regression

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
	"holdfast/test/servers/mqttclient"
)

// incident is a story that needs a site of its own.
type incident struct {
	name   string
	nodes  int
	happen func(*scene)
}

var incidents = []incident{
	{name: "reloaded import", nodes: 1, happen: reloadImport},
	{name: "full store", nodes: 1, happen: fillStore},
	{name: "lost majority", nodes: 3, happen: loseMajority},
	{name: "bridge", nodes: 1, happen: cutBridge},
}

// scene is the site of an incident. All its clients use the first node.
type scene struct {
	*site
	name    string
	address string // for devices
	seen    facts
}

func (i incident) observe(t *testing.T, binary string) facts {
	s := &scene{site: newEmptySite(t, binary, i.nodes), name: i.name, seen: facts{}}
	s.address = s.mqtt[s.nodes[0]]
	i.happen(s)
	return s.seen
}

// The outcomes of an action. The text of an error is no fact, because it depends on the timing.
const works, fails = "works", "fails"

func (s *scene) note(aspect, value string) {
	s.t.Logf("%s: %q", aspect, value)
	s.seen[fact{s.name, aspect}] = value
}

func (s *scene) noteOutcome(aspect string, err error) {
	if err == nil {
		s.note(aspect, works)
		return
	}
	s.note(aspect, fails)
	s.t.Log(err)
}

// deviceConn waits as long as the NATS clients do. A faulty release lets every run wait that long.
type deviceConn struct{ net.Conn }

func (c deviceConn) SetReadDeadline(time.Time) error {
	return c.Conn.SetReadDeadline(time.Now().Add(timeout))
}

func dial(address string) (net.Conn, error) {
	conn, err := net.DialTimeout("tcp", address, timeout)
	return deviceConn{conn}, err
}

// persist repeats an action until it works, as a device does.
func (s *scene) persist(action func() error) error {
	return servers.Await(s.t.Context(), timeout, 200*time.Millisecond, action)
}

func (s *scene) connect(options ...nats.Option) *nats.Conn {
	nc, err := nats.Connect(s.nodes[0].URL(), append(options, nats.Timeout(timeout))...)
	check(s.t, err)
	s.t.Cleanup(nc.Close)
	return nc
}

// addTelemetry adds the stream TELE.
func (s *scene) addTelemetry() nats.JetStreamContext {
	js, err := s.connect().JetStream(nats.MaxWait(timeout))
	check(s.t, err)
	_, err = js.AddStream(&nats.StreamConfig{Name: "TELE", Subjects: []string{"tele.>"}})
	check(s.t, err)
	return js
}

// storeReading lets a new device publish to TELE.
func (s *scene) storeReading() error {
	device, err := mqttclient.Dial(s.address, mqttclient.Options{Dial: dial})
	if err != nil {
		return err
	}
	defer device.Close()
	return device.Publish(mqttclient.Message(1, "tele/new/SENSOR", "21"))
}

// reloadImport replaces an import under a connected device. The import of news.end stays, and ends each series of messages.
func reloadImport(s *scene) {
	const accounts = `accounts {
OFFICE { users: [{user: office, password: %[1]s}], exports: [{stream: "news.*"}] }
PLANT { users: [{user: plant, password: %[1]s}], jetstream: enabled,
  imports: [{stream: {account: OFFICE, subject: news.end}}, {stream: {account: OFFICE, subject: news.%[2]s}}] }
}
`
	s.cluster.Include = fmt.Sprintf(accounts, password, "revoked")
	s.start()
	office := s.connect(nats.UserInfo("office", password))
	device := mqttclient.Connect(s.t, s.address, mqttclient.Options{Dial: dial, User: "plant", Password: password}).Subscribes(0, "news/+")
	hear := func() string {
		for _, name := range []string{"revoked", "added", "end"} {
			check(s.t, office.Publish("news."+name, []byte(name)))
		}
		var heard []string
		for m := device.Take(); m.Topic != "news/end"; m = device.Take() {
			heard = append(heard, string(m.Payload))
		}
		return strings.Join(heard, " ")
	}
	s.note("the device hears before the reload", hear())
	s.cluster.Include = fmt.Sprintf(accounts, password, "added")
	s.applyFiles()
	s.note("the device hears after the reload", hear())
}

// fillStore lets devices return again and again to a full store. Each connection leaves a will for the stream that has filled it.
func fillStore(s *scene) {
	const storeMB = 16
	s.cluster.Settings = fmt.Sprint("store_limit_mb = ", storeMB)
	s.start()
	js := s.addTelemetry()
	check(s.t, s.storeReading())
	payload := make([]byte, 60_000)
	var err error
	for err == nil {
		_, err = js.Publish("tele.filler", payload)
	}
	if _, isRefusal := errors.AsType[*nats.APIError](err); !isRefusal {
		s.t.Fatal(err)
	}

	// The wills take half of the store, which exceeds its reserve. More would only take longer, because a full store paces connects.
	const devices = 16
	rounds := storeMB<<20/2/len(payload)/devices + 1
	var returning sync.WaitGroup
	for i := range devices {
		returning.Go(func() { s.leaveWills(fmt.Sprint("plug", i), payload, rounds) })
	}
	returning.Wait()
	err = js.PurgeStream("TELE")
	s.noteOutcome("purge", err)
	if err == nil {
		err = s.persist(s.storeReading)
	}
	s.noteOutcome("QoS 1 after the purge", err)
}

func (s *scene) leaveWills(id string, payload []byte, count int) {
	will := &packet.Will{Topic: "tele/" + id + "/LWT", Payload: payload, QoS: 1, Retain: true}
	for range count {
		device, err := mqttclient.Dial(s.address, mqttclient.Options{Dial: dial, ID: id, Will: will})
		if err != nil {
			s.t.Logf("%s gives up: %v", id, err)
			return
		}
		_ = device.Publish(mqttclient.Message(1, "tele/"+id+"/SENSOR", string(payload))) // the first ones may still fit
		device.Close()
	}
}

// loseMajority kills two of three nodes, and starts them again.
func loseMajority(s *scene) {
	s.start()
	s.addTelemetry()
	nc := s.connect()
	lamp := mqttclient.Connect(s.t, s.address, mqttclient.Options{Dial: dial}).Subscribes(0, "light")
	button := mqttclient.Connect(s.t, s.address, mqttclient.Options{Dial: dial})
	meter := mqttclient.Connect(s.t, s.address, mqttclient.Options{Dial: dial})
	for _, n := range s.nodes[1:] {
		n.Process.Kill()
	}
	s.noteOutcome("QoS 1 without a majority", meter.Publish(mqttclient.Message(1, "tele/meter/SENSOR", "21")))

	// A node may close its devices once, so that they look for a majority elsewhere. This waits for that, or for the client's timeout.
	_, _ = lamp.Next()
	err := switchLight(button.Conn, lamp.Conn)
	if err != nil {
		err = s.persist(s.reconnectAndSwitchLight)
	}
	s.noteOutcome("QoS 0 without a majority", err)
	_, err = nc.Subscribe("echo", func(m *nats.Msg) { _ = m.Respond(nil) }) // the request shows a failure
	check(s.t, err)
	_, err = nc.Request("echo", nil, timeout)
	s.noteOutcome("NATS without a majority", err)

	for _, n := range s.nodes[1:] {
		check(s.t, n.Start())
	}
	s.awaitWhole()
	s.noteOutcome("QoS 1 after the return", s.persist(s.storeReading))
}

func switchLight(button, lamp *mqttclient.Conn) error {
	err := button.Publish(mqttclient.Message(0, "light", "on"))
	if err == nil {
		_, err = lamp.Receive()
	}
	return err
}

func (s *scene) reconnectAndSwitchLight() error {
	lamp, err := mqttclient.Dial(s.address, mqttclient.Options{Dial: dial})
	if err != nil {
		return err
	}
	defer lamp.Close()
	button, err := mqttclient.Dial(s.address, mqttclient.Options{Dial: dial})
	if err != nil {
		return err
	}
	defer button.Close()
	err = lamp.Subscribe(0, "light")
	if err != nil {
		return err
	}
	return switchLight(button, lamp)
}
