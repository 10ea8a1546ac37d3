package regression

import (
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
	"holdfast/test/servers/mqttclient"
)

type receiverKind string

const (
	natsSubscriber   receiverKind = "NATS subscriber"
	natsQueue        receiverKind = "NATS queue group"
	natsConsumer     receiverKind = "NATS consumer"
	cleanDevice      receiverKind = "clean device"
	persistentDevice receiverKind = "persistent device"
	sharedDevice     receiverKind = "shared device" // a persistent session that is the only member of its group
)

var receiverKinds = []receiverKind{natsSubscriber, natsQueue, natsConsumer, cleanDevice, persistentDevice, sharedDevice}

// response is the payload with which a receiver responds to each request.
const response = "response"

func (k receiverKind) worksWith(stream streamKind, p presence) bool {
	switch k {
	case natsSubscriber, natsQueue: // they have no window
		return p != slow
	case natsConsumer:
		return stream != noStream
	}
	return true
}

// filter returns the filter with which a device of this kind subscribes.
func (k receiverKind) filter(topic string) string {
	if k == sharedDevice {
		return "$share/group/" + topic
	}
	return topic
}

type receiver interface {
	connect()
	leave()
	// catchUp takes and acknowledges all waiting messages. It returns when NATS has routed the responses.
	catchUp()
}

type windowed interface {
	// fillWindow takes a marker, which only catchUp acknowledges.
	fillWindow()
}

func (r *flowRun) newReceiver() receiver {
	switch r.receiver {
	case natsSubscriber:
		return &subscriber{r: r, nc: r.connectNATS(r.rights)}
	case natsQueue:
		return &subscriber{r: r, nc: r.connectNATS(r.rights), group: "group"}
	case natsConsumer:
		return newPuller(r)
	}
	return &deviceReceiver{r: r}
}

type subscriber struct {
	r     *flowRun
	nc    *nats.Conn
	group string
	sub   *nats.Subscription
}

func (s *subscriber) connect() {
	var err error
	s.sub, err = s.nc.QueueSubscribeSync(s.r.subject("out.*"), s.group)
	check(s.r.t, err)
	s.r.flush(s.nc)
}

// leave unsubscribes, because the server does not confirm the end of a connection.
func (s *subscriber) leave() {
	check(s.r.t, s.sub.Unsubscribe())
	s.r.flush(s.nc)
}

func (s *subscriber) catchUp() {
	r := s.r
	check(r.t, r.nc.Publish(r.subject("out.marker"), []byte(marker)))
	for m := r.next(s.sub); string(m.Data) != marker; m = r.next(s.sub) {
		r.noteArrival(string(m.Data), 0)
		if m.Reply != "" {
			check(r.t, m.Respond([]byte(response)))
		}
	}
	r.flush(s.nc)
}

// puller works on a durable consumer.
type puller struct {
	r    *flowRun
	nc   *nats.Conn
	held *nats.Msg
}

const durable = "durable"

func newPuller(r *flowRun) *puller {
	config := &nats.ConsumerConfig{Durable: durable, FilterSubject: r.subject("out.*"), AckPolicy: nats.AckExplicitPolicy, AckWait: time.Hour}
	if r.presence == slow {
		config.MaxAckPending = 1
	}
	_, err := r.js.AddConsumer(r.id, config)
	check(r.t, err)
	return &puller{r: r}
}

func (p *puller) connect() { p.nc = p.r.connectNATS(p.r.rights) }
func (p *puller) leave()   { p.nc.Close() }

func (p *puller) pull() *nats.Msg {
	inbox, err := p.nc.SubscribeSync(nats.NewInbox())
	check(p.r.t, err)
	check(p.r.t, p.nc.PublishRequest(fmt.Sprintf("$JS.API.CONSUMER.MSG.NEXT.%s.%s", p.r.id, durable), inbox.Subject, nil))
	return p.r.next(inbox)
}

func (p *puller) acknowledge(m *nats.Msg) { check(p.r.t, m.AckSync(nats.AckWait(servers.Timeout))) }

func (p *puller) fillWindow() {
	check(p.r.t, p.r.nc.Publish(p.r.subject("out.data"), []byte(marker)))
	p.r.lastSeq++
	p.held = p.pull()
}

func (p *puller) catchUp() {
	r := p.r
	if p.held != nil {
		p.acknowledge(p.held)
	}
	info, err := r.js.ConsumerInfo(r.id, durable)
	check(r.t, err)
	for range info.NumPending {
		m := p.pull()
		// The right to a consumer covers all its subjects, so no message is forbidden.
		r.seen.arrivals = append(r.seen.arrivals, arrival{name: string(m.Data)})
		p.acknowledge(m)
	}
}

type deviceReceiver struct {
	r      *flowRun
	client *mqttclient.Client
	held   *packet.Packet
}

func (d *deviceReceiver) connect() {
	r := d.r
	o := mqttclient.Options{ID: "receiver", User: r.rights, Persistent: r.receiver != cleanDevice}
	if r.presence == slow {
		o.ReceiveMaximum = 1
	}
	d.client = r.connectDevice(o)
	if !d.client.SessionPresent {
		d.client.Subscribes(2, r.receiver.filter(r.topic("out.+"))) // QoS 2 lowers the QoS of no message
	}
}

func (d *deviceReceiver) leave() { d.client.Leaves() }

func (d *deviceReceiver) fillWindow() {
	d.r.device.Publishes(1, d.r.topic("out.marker"), marker)
	var err error
	d.held, err = d.client.Next(packet.Publish)
	check(d.r.t, err)
}

func (d *deviceReceiver) catchUp() {
	r := d.r
	if d.held != nil {
		check(r.t, d.client.Send(&packet.Packet{Type: packet.PubAck, ID: d.held.ID}))
	}
	// Messages wait in the session's queue and in the connection's. Each queue needs its own marker.
	r.device.Publishes(1, r.topic("out.marker"), marker)
	d.takeUntilMarker()
	check(r.t, r.nc.Publish(r.subject("out.marker"), []byte(marker)))
	d.takeUntilMarker()
	r.awaitRouted(d.client)
}

func (d *deviceReceiver) takeUntilMarker() {
	// A NATS request that waits for an absent sharer keeps its response topic only while the node has a copy in RAM. Other
	// trials' sharers make that copy, and a tick drops it. The manual promises no such topic.
	hasTopicByLuck := d.r.sender == natsRequest && d.r.receiver == sharedDevice && d.r.presence == absent
	for p := d.client.Take(); string(p.Payload) != marker; p = d.client.Take() {
		d.r.noteArrival(string(p.Payload), p.QoS)
		if p.Properties != nil && p.Properties.ResponseTopic != "" && !hasTopicByLuck {
			d.client.Publishes(0, p.Properties.ResponseTopic, response)
		}
	}
}
