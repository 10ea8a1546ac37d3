package integration

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/slowline"
	"holdfast/test/tier"
)

// These tests check that devices and NATS clients live in one world. A message is followed by another on the same path,
// so a repetition would take the place of that one.

const worldAccounts = `
accounts {
	A {
		jetstream: enabled, users: [{user: a, password: a}]
		mappings { "old.*": "mapped.$1" }
		exports: [{stream: "exported.>"}, {service: "asked.>"}]
	}
	B {
		jetstream: enabled, users: [{user: b, password: b}]
		imports: [{stream: {account: A, subject: "exported.>"}, prefix: imported}, {service: {account: A, subject: "asked.>"}}]
	}
	QUIET { jetstream: enabled, users: [{user: quiet, password: quiet}] }
}
`

// place is where devices and NATS clients of one account connect.
type place struct {
	t          *testing.T
	mqtt, nats string
	leader     string         // the NATS URL of the leader, if a test needs it
	uplink     *slowline.Line // of a site, if a test needs it
	user       string         // it is the password too
}

func (p place) as(user string) place {
	p.user = user
	return p
}

func (p place) device(o mqttclient.Options) *mqttclient.Client {
	p.t.Helper()
	o.User, o.Password = p.user, p.user
	return mqttclient.Connect(p.t, p.mqtt, o)
}

func (p place) clean() *mqttclient.Client {
	p.t.Helper()
	return p.device(mqttclient.Options{})
}

func (p place) session(id string) *mqttclient.Client {
	p.t.Helper()
	return p.device(mqttclient.Options{ID: id, Persistent: true})
}

func (p place) client() *client {
	p.t.Helper()
	return withConnection(p.t, connect(p.t, p.nats, nats.UserInfo(p.user, p.user)))
}

// listen subscribes over NATS.
func (p place) listen(subject string) *nats.Subscription {
	p.t.Helper()
	nc := p.client().nc
	sub, err := nc.SubscribeSync(subject)
	do(p.t, err, nc.Flush())
	return sub
}

// awaitInterest returns when each place knows the subscriptions of the others. A server announces those of an account in order.
func awaitInterest(places ...place) {
	t, prefix := places[0].t, "barrier."+randomWord()
	t.Helper()
	var connections []*nats.Conn
	for i, p := range places {
		nc := p.client().nc
		defer nc.Close()
		_, err := nc.Subscribe(fmt.Sprint(prefix, i), func(m *nats.Msg) { _ = m.Respond([]byte("here")) }) // the request is repeated
		do(t, err, nc.Flush())
		connections = append(connections, nc)
	}
	for _, nc := range connections {
		for i := range places {
			eventually(t, readyLimit, "the servers do not know each other's subscriptions", func() error {
				// A device for # turns an early request into a timeout.
				_, err := nc.Request(fmt.Sprint(prefix, i), nil, 2*time.Second)
				return err
			})
		}
	}
}

// hears checks the next messages of a NATS subscriber. Each is given as its subject, a space and its payload.
func hears(t *testing.T, sub *nats.Subscription, messages ...string) {
	t.Helper()
	for _, want := range messages {
		m, err := sub.NextMsg(readyLimit)
		if err != nil {
			t.Fatalf("wait for %q: %v", want, err)
		}
		check(t, "the NATS message", m.Subject+" "+string(m.Data), want)
	}
}

// awaitContents waits until a stream has exactly these payloads.
func (c *client) awaitContents(s jetstream.Stream, want ...string) {
	c.t.Helper()
	eventually(c.t, readyLimit, "the stream lacks messages", func() error {
		if count := c.info(s).State.Msgs; count < uint64(len(want)) {
			return fmt.Errorf("it has %d of %d", count, len(want))
		}
		return nil
	})
	check(c.t, "the stream", strings.Join(c.contents(s), ", "), strings.Join(want, ", "))
}

func streamOf(root string) jetstream.StreamConfig {
	return jetstream.StreamConfig{Name: strings.ToUpper(root), Subjects: []string{root + ".>"}}
}

// world has the places of a cluster's members. The first one leads.
type world []place

// world returns the places of user a in a cluster with worldAccounts.
func (c *cluster) world(t *testing.T, leader *node, mqttAddresses map[*node]string) (w world) {
	for _, n := range append([]*node{leader}, c.others(leader)...) {
		w = append(w, place{t: t, mqtt: mqttAddresses[n], nats: n.clientURL(), user: "a"})
	}
	return w
}

func (w world) as(user string) (other world) {
	for _, p := range w {
		other = append(other, p.as(user))
	}
	return other
}

// subscribers returns a clean and a persistent subscriber with QoS 2, and a persistent one with QoS 0, at each place.
func (w world) subscribers(filter string) (all []*mqttclient.Client) {
	for _, p := range w {
		all = append(all, p.clean().Subscribes(2, filter), p.session(randomWord()).Subscribes(2, filter), p.session(randomWord()).Subscribes(0, filter))
	}
	return all
}

func allGet(t *testing.T, devices []*mqttclient.Client, messages ...string) {
	t.Helper()
	for _, d := range devices {
		d.Gets(messages...)
	}
}

var worldStories = map[string]func(t *testing.T, w world){
	"everybody gets a device's message once": func(t *testing.T, w world) {
		c := w[0].client()
		stream, devices := c.create(streamOf("once")), w.subscribers("once/#")
		listeners := []*nats.Subscription{w[0].listen("once.>"), w[1].listen("once.>"), w[2].listen("once.>")}
		awaitInterest(w...)
		var sent []string
		for i, p := range append(w, w[0]) {
			publisher := p.clean()
			for qos := range byte(3) {
				text := fmt.Sprint(i, "/", qos)
				publisher.Publishes(qos, "once/a", text)
				allGet(t, devices, "once/a "+text)
				for _, sub := range listeners {
					hears(t, sub, "once.a "+text)
				}
				sent = append(sent, text)
				c.awaitContents(stream, sent...)
			}
		}
	},
	"devices get a NATS message once, and absent ones if a stream has it": func(t *testing.T, w world) {
		w[0].client().create(streamOf("orders"))
		w[1].session("till").Subscribes(1, "orders/#").Leaves()
		stored, live := w.subscribers("orders/#"), w.subscribers("news/#")
		awaitInterest(w...)
		var sent []string
		for i, p := range append(w, w[0]) {
			c, text := p.client(), fmt.Sprint(i)
			c.mustPublish("orders.new", text)
			do(t, c.nc.Publish("news.new", []byte(text)))
			allGet(t, stored, "orders/new "+text)
			allGet(t, live, "news/new "+text)
			sent = append(sent, "orders/new "+text)
		}
		w[2].session("till").Gets(sent...)
	},
	"every kind of stream leaves the deliveries as they are": func(t *testing.T, w world) {
		c := w[1].client()
		configs := map[string]func(*jetstream.StreamConfig){
			"jobs":     func(c *jetstream.StreamConfig) { c.Retention = jetstream.WorkQueuePolicy },
			"interest": func(c *jetstream.StreamConfig) { c.Retention = jetstream.InterestPolicy },
			"renamed": func(c *jetstream.StreamConfig) {
				c.SubjectTransform = &jetstream.SubjectTransformConfig{Source: "renamed.>", Destination: "other.>"}
			},
		}
		for root, change := range configs {
			config := streamOf(root)
			change(&config)
			c.create(config)
			w[0].session(root).Subscribes(1, root+"/#").Leaves()
			devices := w.subscribers(root + "/#")
			awaitInterest(w...)
			for _, text := range []string{"first", "second"} {
				c.mustPublish(root+".a", text)
				allGet(t, devices, root+"/a "+text)
			}
			w[1].clean().Publishes(1, root+"/a", "of a device")
			allGet(t, devices, root+"/a of a device")
			w[2].session(root).Gets(root + "/a of a device")
		}
	},
	"a device asks a NATS service": func(t *testing.T, w world) {
		service := w[0].client().nc
		_, err := service.Subscribe("asked.time", func(m *nats.Msg) { _ = m.Respond(append([]byte("noon "), m.Data...)) }) // the device waits for it
		do(t, err, service.Flush())
		awaitInterest(w...)
		for _, p := range []place{w[0], w[1], w[2].as("b")} {
			d := p.device(mqttclient.Options{Version: packet.V5}).Subscribes(1, "answers/clock")
			for qos := range byte(3) {
				request := mqttclient.Message(qos, "asked/time", fmt.Sprint(qos))
				request.Properties = &packet.Properties{ResponseTopic: "answers/clock", CorrelationData: []byte{0, qos}}
				do(t, d.Publish(request))
				response := d.Take()
				check(t, "the response", mqttclient.Text(response), fmt.Sprint("answers/clock noon ", qos))
				check(t, "its correlation data", string(response.Properties.CorrelationData), string([]byte{0, qos}))
			}
		}
	},
	"a NATS client asks a device": func(t *testing.T, w world) {
		d := w[1].device(mqttclient.Options{Version: packet.V5, ID: "valve", Persistent: true}).Subscribes(1, "asked/valve")
		awaitInterest(w...)
		for i, p := range []place{w[0], w[1], w[2].as("b")} {
			for qos := range byte(3) {
				nc, inbox, text := p.client().nc, nats.NewInbox(), fmt.Sprint(i, "/", qos)
				responses, err := nc.SubscribeSync(inbox)
				do(t, err, nc.PublishRequest("asked.valve", inbox, []byte(text)))
				request := d.Take()
				check(t, "the request", mqttclient.Text(request), "asked/valve "+text)
				d.Publishes(qos, request.Properties.ResponseTopic, "open")
				hears(t, responses, inbox+" open")
			}
		}
	},
	"a stream records a request to a device": func(t *testing.T, w world) {
		c, config := w[0].client(), streamOf("recorded")
		config.Subjects = []string{"asked.recorded"}
		config.NoAck = true
		stream := c.create(config)
		d := w[1].device(mqttclient.Options{Version: packet.V5, ID: "recorded", Persistent: true}).Subscribes(1, "asked/recorded")
		awaitInterest(w...)
		for i, p := range []place{w[0], w[1], w[2], w[2].as("b")} {
			nc, inbox := p.client().nc, nats.NewInbox()
			responses, err := nc.SubscribeSync(inbox)
			do(t, err, nc.PublishRequest("asked.recorded", inbox, fmt.Append(nil, i)))
			request := d.Take()
			if request.Properties == nil {
				t.Fatalf("request %d has no response topic", i)
			}
			d.Publishes(0, request.Properties.ResponseTopic, "open")
			hears(t, responses, inbox+" open")
		}
		c.awaitContents(stream, "0", "1", "2", "3")
	},
	"a connected session gets the values that a stream has replaced": func(t *testing.T, w world) {
		const count = 3000 // more than a window
		config := streamOf("level")
		config.MaxMsgsPerSubject = 1
		w[0].client().create(config)
		devices := []*mqttclient.Client{w[0].session("gauge").Subscribes(1, "level/#"), w[1].session("display").Subscribes(1, "level/#")}
		awaitInterest(w...)
		nc := w[2].client().nc
		for _, value := range numbered("value", count) {
			do(t, nc.Publish("level.tank", []byte(value)))
		}
		allGet(t, devices, numbered("level/tank value", count)...)
	},
	"an absent session gets a device's republished message": func(t *testing.T, w world) {
		config := streamOf("first")
		config.RePublish = &jetstream.RePublish{Source: "first.>", Destination: "second.>"}
		w[0].client().create(config)
		w[1].session("away").Subscribes(1, "second/#").Leaves()
		present := w[0].session("present").Subscribes(1, "second/both")
		awaitInterest(w...)
		sensor := w[2].clean()
		sensor.Publishes(1, "first/a", "1\r\n")
		sensor.Publishes(2, "first/both", "2")
		sensor.Publishes(1, "first/both", "3")
		present.Gets("second/both 2", "second/both 3")
		w[2].session("away").Gets("second/a 1\r\n", "second/both 2", "second/both 3")
	},
	"a mapping applies once": func(t *testing.T, w world) {
		c := w[0].client()
		stream, devices, listener := c.create(streamOf("mapped")), w.subscribers("mapped/+"), w[2].listen("mapped.*")
		awaitInterest(w...)
		publisher := w[1].clean()
		for qos := range byte(3) {
			publisher.Publishes(qos, "old/a", fmt.Sprint(qos))
			allGet(t, devices, fmt.Sprint("mapped/a ", qos))
			hears(t, listener, fmt.Sprint("mapped.a ", qos))
			c.awaitContents(stream, []string{"0", "1", "2"}[:qos+1]...) // QoS 0 takes another way into the stream, so QoS 1 could pass it
		}
	},
	"a stream import reaches the streams and the devices of another account": func(t *testing.T, w world) {
		a, b := w[0].client(), w[0].as("b").client()
		config := streamOf("imported")
		config.Subjects = []string{"imported.exported.stored"}
		ofA, ofB := a.create(streamOf("exported")), b.create(config)
		w[1].as("b").session("absent").Subscribes(1, "imported/#").Leaves()
		devices := w.as("b").subscribers("imported/#")
		awaitInterest(w.as("b")...)
		awaitInterest(w...)
		var sent, queued []string
		for i, p := range w {
			for _, topic := range []string{"exported/stored", "exported/plain"} {
				text := fmt.Sprint(i)
				p.clean().Publishes(1, topic, text)
				allGet(t, devices, "imported/"+topic+" "+text)
				sent, queued = append(sent, text), append(queued, "imported/"+topic+" "+text)
			}
		}
		a.awaitContents(ofA, sent...)
		b.awaitContents(ofB, "0", "1", "2")
		w[2].as("b").session("absent").Gets(queued...)
	},
	"a service import reaches the stream of another account": func(t *testing.T, w world) {
		a := w[0].client()
		stream := a.create(jetstream.StreamConfig{Name: "ASKED", Subjects: []string{"asked.store"}})
		devices := w.subscribers("asked/store")
		awaitInterest(w...)
		for i, p := range w {
			p.as("b").clean().Publishes(1, "asked/store", fmt.Sprint(i))
			allGet(t, devices, fmt.Sprint("asked/store ", i))
		}
		a.awaitContents(stream, "0", "1", "2")
	},
	"a stream transforms and republishes a device's message": func(t *testing.T, w world) {
		c, config := w[0].client(), streamOf("raw")
		config.SubjectTransform = &jetstream.SubjectTransformConfig{Source: "raw.>", Destination: "kept.>"}
		config.RePublish = &jetstream.RePublish{Source: "kept.>", Destination: "again.>"}
		stream, raw, again, listener := c.create(config), w.subscribers("raw/#"), w.subscribers("again/#"), w[1].listen("again.>")
		awaitInterest(w...)
		for i, p := range w {
			p.clean().Publishes(byte(i), "raw/a", fmt.Sprint(i))
			allGet(t, raw, fmt.Sprint("raw/a ", i))
			allGet(t, again, fmt.Sprint("again/a ", i))
			hears(t, listener, fmt.Sprint("again.a ", i))
		}
		c.awaitContents(stream, "0", "1", "2")
		last, err := stream.GetMsg(c.ctx, 3)
		do(t, err)
		check(t, "the stored subject", last.Subject, "kept.a")
	},
	"# gets neither $ topics nor deliveries": func(t *testing.T, w world) {
		w = w.as("quiet")
		c := w[1].client()
		stream := c.create(streamOf("readings"))
		worker := c.consumer(stream, jetstream.ConsumerConfig{Durable: "worker"})
		c.mustPublish("readings.a", "old")
		pushed := w[2].listen("pushed")
		devices := w.subscribers("#")
		awaitInterest(w...)
		c.acknowledge(c.fetch(worker, 1)...)
		_, err := c.legacy.AddConsumer("READINGS", &nats.ConsumerConfig{DeliverSubject: "pushed"})
		do(t, err)
		hears(t, pushed, "readings.a old")
		w[0].clean().Publishes(1, "$private/a", "hidden")
		do(t, c.nc.Publish("$private.b", nil), c.nc.Publish("end", nil))
		for _, d := range devices {
			check(t, "the first topic", takeBeyondBarriers(d).Topic, "end")
		}
	},
	"a shared subscription spans the members": func(t *testing.T, w world) {
		const count = 60
		c := w[1].client()
		c.create(jetstream.StreamConfig{Name: "SHARED", Subjects: []string{"shared.stored"}})
		got := make(chan string, 4*count)
		for i, p := range w {
			d := p.clean().Subscribes(1, "$share/team/shared/+")
			go func() {
				for m, err := d.Receive(); err == nil; m, err = d.Receive() {
					got <- fmt.Sprint(i, string(m.Payload))
				}
			}()
		}
		awaitInterest(w...)
		publisher := w[2].clean()
		for name, publish := range map[string]func(text string){
			"QoS 0":  func(text string) { publisher.Publishes(0, "shared/a", text) },
			"QoS 1":  func(text string) { publisher.Publishes(1, "shared/a", text) },
			"NATS":   func(text string) { do(t, c.nc.Publish("shared.a", []byte(text))) },
			"stream": func(text string) { c.mustPublish("shared.stored", text) },
		} {
			for _, text := range numbered(name, count) {
				publish(text)
				check(t, "the next message of the group", nextText(t, got)[1:], text)
			}
		}
	},
	"topics and client IDs have any characters": func(t *testing.T, w world) {
		devices, listener := w.subscribers("lamps/Living room"), w[0].listen("lamps.*")
		awaitInterest(w...)
		w[1].session("pi.local").Publishes(1, "lamps/Living room", "on")
		allGet(t, devices, "lamps/Living room on")
		hears(t, listener, "lamps.Living+20room on")
	},
	"many filters and many devices are granted": func(t *testing.T, w world) {
		filters := numbered("many/", 200)
		d, publisher := w[1].session("panel").Subscribes(1, filters...), w[2].clean()
		publisher.Publishes(1, filters[199], "last")
		d.Gets(filters[199] + " last")
		for i, id := range numbered("device", 600) {
			d = w[i%3].session(id).Subscribes(1, "cmd/"+id+"/#")
			filters[0] = "cmd/" + id + "/open"
		}
		publisher.Publishes(1, filters[0], "now")
		d.Gets(filters[0] + " now")
	},
}

func TestDevicesAndNATSClientsShareOneWorld(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 3)
	addresses := c.listenForMQTT(t, worldAccounts)
	leader := c.startFormed(t)
	t.Run("at once", func(t *testing.T) {
		var stories sync.WaitGroup
		for name, story := range worldStories {
			stories.Go(func() { t.Run(name, func(t *testing.T) { story(t, c.world(t, leader, addresses)) }) })
		}
		stories.Wait()
	})
	t.Run("a reload leaves devices connected", func(t *testing.T) {
		w := c.world(t, leader, addresses)
		devices, publisher := w.subscribers("reloaded/+"), w[1].clean()
		importers := w.as("b").subscribers("renamed/#")
		for _, n := range c.nodes {
			changed := strings.Replace(worldAccounts, `"old.*"`, `"before.*": "reloaded.$1", "old.*"`, 1)
			changed = strings.Replace(changed, "prefix: imported", "prefix: renamed", 1)
			c.include = fmt.Sprintf("%smqtt { listen: %q }\n", changed, addresses[n])
			n.configure(t, c)
			n.reload(t)
		}
		awaitInterest(w...)
		for qos := range byte(3) {
			publisher.Publishes(qos, "before/a", fmt.Sprint(qos))
			allGet(t, devices, fmt.Sprint("reloaded/a ", qos))
			publisher.Publishes(qos, "exported/a", fmt.Sprint(qos))
			allGet(t, importers, fmt.Sprint("renamed/exported/a ", qos))
		}
	})
	t.Run("the broker's streams raise no problem", func(t *testing.T) {
		var status struct{ Problems []json.RawMessage }
		_, body, err := get(leader.monitorURL("/status"))
		do(t, err, json.Unmarshal(body, &status))
		checked := runToEnd(t, nil, "check", "--config", leader.path("holdfast.toml"))
		if all := fmt.Sprintf("%s\n%s", status.Problems, checked.output); checked.code != 0 || strings.Contains(all, "$MQTT") {
			t.Errorf("the status and the check say\n%s", all)
		}
	})
}

func nextText(t *testing.T, from <-chan string) string {
	t.Helper()
	select {
	case text := <-from:
		return text
	case <-time.After(readyLimit):
		t.Fatal("no message arrives")
		return ""
	}
}
