package regression

import (
	"path"
	"strings"

	"github.com/nats-io/nats.go"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers/mqttclient"
)

type senderKind string

const (
	natsPublish   senderKind = "NATS publish"
	natsRequest   senderKind = "NATS request"
	streamPublish senderKind = "JetStream publish"
	republish     senderKind = "republish"
	schedule      senderKind = "schedule"
	deviceQoS0    senderKind = "device QoS 0"
	deviceQoS1    senderKind = "device QoS 1"
	deviceQoS2    senderKind = "device QoS 2"
	deviceRequest senderKind = "device request"
	// deviceRepublish is a device with QoS 1 whose messages a stream republishes.
	deviceRepublish senderKind = "device republish"
)

var senderKinds = []senderKind{
	natsPublish, natsRequest, streamPublish, republish, schedule,
	deviceQoS0, deviceQoS1, deviceQoS2, deviceRequest, deviceRepublish,
}

func (k senderKind) worksWith(stream streamKind) bool {
	switch k {
	case streamPublish: // without an ack to wait for, it is a request
		return stream != noStream && stream != noAck
	case schedule:
		return stream != noStream
	}
	return true
}

type sender interface {
	// send sends a message of a burst. It does not wait for the receiver.
	send(token, name string)
	// flush returns when NATS has routed the messages.
	flush()
	// collectResponses is called when NATS has routed the receiver's responses.
	collectResponses()
}

func (r *flowRun) newSender() sender {
	if r.sender == republish || r.sender == deviceRepublish {
		rule := &nats.RePublish{Source: "origin." + r.subject(">"), Destination: r.subject(">")}
		r.addStream(nats.StreamConfig{Name: r.id + "-origin", Subjects: []string{rule.Source}, RePublish: rule})
	}
	qos, isDevice := map[senderKind]byte{deviceQoS0: 0, deviceQoS1: 1, deviceQoS2: 2, deviceRequest: 0, deviceRepublish: 1}[r.sender]
	if isDevice {
		client := r.connectDevice(mqttclient.Options{ID: "sender", User: fullRights})
		client.Subscribes(0, r.topic("response.+"))
		return &deviceSender{r: r, client: client, qos: qos}
	}
	// A channel, unlike NextMsg, shows to which request a "no responders" belongs.
	s := &natsSender{r: r, inbox: nats.NewInbox() + ".", responses: make(chan *nats.Msg, 100)}
	_, err := r.nc.ChanSubscribe(s.inbox+"*", s.responses)
	check(r.t, err)
	return s
}

// awaitRepublished sends a marker through the stream that republishes.
func (r *flowRun) awaitRepublished() {
	r.store("origin."+r.subject("to-nats"), marker)
	r.next(r.markers)
}

func (r *flowRun) noteResponse(request string, payload []byte) {
	switch string(payload) {
	case response:
		r.seen.responses = append(r.seen.responses, request)
	case "":
		r.seen.noResponders = append(r.seen.noResponders, request)
	default:
		r.seen.streamAcks = append(r.seen.streamAcks, request)
	}
}

type natsSender struct {
	r         *flowRun
	inbox     string
	responses chan *nats.Msg
}

func (s *natsSender) send(token, name string) {
	r := s.r
	subject := r.subject("out." + token)
	switch {
	case r.sender == natsRequest:
		check(r.t, r.nc.PublishRequest(subject, s.inbox+name, []byte(name)))
	case r.sender == republish:
		check(r.t, r.nc.Publish("origin."+subject, []byte(name)))
	case r.sender == streamPublish && isStored(token):
		r.store(subject, name)
	case r.sender == schedule && isStored(token):
		overdue := nats.Header{"Nats-Schedule": {"@at 2020-01-01T00:00:00Z"}, "Nats-Schedule-Target": {subject}}
		check(r.t, r.nc.PublishMsg(&nats.Msg{Subject: r.subject("timer." + name), Header: overdue, Data: []byte(name)}))
		r.lastSeq++     // for the schedule itself
		r.awaitStored() // two schedules that are due together have no order
	default:
		check(r.t, r.nc.Publish(subject, []byte(name)))
	}
}

func (s *natsSender) flush() {
	if s.r.sender == republish {
		s.r.awaitRepublished()
	}
	s.r.flush(s.r.nc)
}

func (s *natsSender) collectResponses() {
	s.r.flush(s.r.nc)
	for len(s.responses) > 0 {
		m := <-s.responses
		s.r.noteResponse(strings.TrimPrefix(m.Subject, s.inbox), m.Data)
	}
}

type deviceSender struct {
	r      *flowRun
	client *mqttclient.Client
	qos    byte
}

func (s *deviceSender) send(token, name string) {
	p := mqttclient.Message(s.qos, s.r.topic("out."+token), name)
	if s.r.sender == deviceRequest {
		p.Properties = &packet.Properties{ResponseTopic: s.r.topic("response." + name)}
	}
	if s.r.sender == deviceRepublish {
		p.Topic = "origin/" + p.Topic
	}
	check(s.r.t, s.client.Publish(p))
}

func (s *deviceSender) flush() {
	if s.r.sender == deviceRepublish {
		s.r.awaitRepublished()
	}
	s.r.awaitRouted(s.client)
}

func (s *deviceSender) collectResponses() {
	s.r.settle()
	for _, p := range s.r.takeSendable(s.client) {
		s.r.noteResponse(path.Base(p.Topic), p.Payload)
	}
}
