package machine

import (
	"cmp"
	"fmt"
	"math"
	"reflect"
	"slices"
	"testing"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/machine/internal/mqtt"
	"holdfast/protocol"
)

// mqttWorld builds the commands of MQTT devices as a leader does.
type mqttWorld struct {
	*world
	account     string
	connections uint64
}

var wideLimits = sharedLimits(1000, 1<<20, 1<<20)

func newMQTTWorld(t testing.TB, limits mqttlog.Limits) *mqttWorld {
	return openMQTT(newWorld(t), limits)
}

// openMQTT opens the broker in a world. The limits must be shared from feature.SharedQueues on, as a leader's are.
func openMQTT(base *world, limits mqttlog.Limits) *mqttWorld {
	w := &mqttWorld{world: base}
	expect(w.t, "the limits are shared", limits.AreShared(), w.level >= feature.SharedQueues)
	w.open(limits)
	w.apply()
	return w
}

func (w *mqttWorld) registry() *MQTTRegistry { return w.machine.Account(w.account).MQTT() }

func (w *mqttWorld) open(limits mqttlog.Limits) {
	for range 2 {
		w.batch.MQTT(&mqttlog.Command{Kind: mqttlog.Open, Limits: limits})
	}
}

// connect adds a connect to the batch, with a new connection.
func (w *mqttWorld) connect(c mqttlog.Command) mqttlog.Connection {
	w.connections++
	c.Kind = mqttlog.Connect
	c.From = mqttlog.Connection{Host: 1 + w.connections%3, Number: w.connections}
	w.batch.MQTT(&c)
	return c.From
}

func (w *mqttWorld) subscribe(from mqttlog.Connection, patterns ...string) {
	for _, pattern := range patterns {
		w.batch.MQTT(&mqttlog.Command{Kind: mqttlog.Subscribe, From: from, Subscription: mqttlog.Subscription{Pattern: pattern, QoS: 2}})
	}
}

// absent creates a persistent session with subscriptions, and ends its connection.
func (w *mqttWorld) absent(clientID string, patterns ...string) *MQTTSession {
	from := w.connect(mqttlog.Command{ClientID: clientID, Expiry: mqttlog.NeverExpires, Window: 4})
	w.subscribe(from, patterns...)
	w.batch.MQTT(&mqttlog.Command{Kind: mqttlog.Detach, From: from, Expiry: mqttlog.NeverExpires})
	w.apply()
	return w.registry().Session(clientID)
}

// devicePublish adds a publish with its copies. The message expires after seconds, unless that is 0.
func (w *mqttWorld) devicePublish(c mqttlog.Command, subject, payload string, seconds uint32) {
	var properties *packet.Properties
	if seconds > 0 {
		properties = &packet.Properties{MessageExpiry: &seconds}
	}
	header, r := natsmap.AppendHeader(nil, c.QoS, properties), w.registry()
	stream := w.machine.Account(w.account).Match([]byte(subject))
	c.Kind = mqttlog.Publish
	c.Flags |= mqttlog.Live | mqttlog.QueueCopy
	if stream != nil {
		c.Flags |= mqttlog.StreamCopy
	}
	if c.Has(mqttlog.Retain) {
		c.Flags |= mqttlog.RetainedCopy
	}
	w.batch.MQTT(&c)
	if stream != nil {
		w.batch.Publish(stream.Incarnation(), []byte(subject), header, []byte(payload))
	}
	if c.Has(mqttlog.Retain) {
		w.batch.Publish(r.RetainedStream, mqttlog.RetainedSubject(nil, c.QoS, []byte(subject)), header, []byte(payload))
	}
	w.batch.Publish(r.QueueStream, []byte(subject), header, []byte(payload))
}

// queuedMessage is a delivery or an entry of a list. An entry has no terms yet.
type queuedMessage struct {
	at               mqtt.Place
	order            uint64
	qos              byte
	retain, isListed bool
	cursor           string // the pattern of its replay, if it is in no queue yet
}

// deliveriesOf returns the messages of a session or a group, the oldest first.
func deliveriesOf(queue any) (all []queuedMessage) {
	for _, list := range []string{"window", "parked", "waiting"} {
		for _, d := range peek(queue, list).Interface().([]MQTTDelivery) {
			if d.HasMessage() {
				all = append(all, queuedMessage{at: d.Place(), order: peek(&d, "order").Uint(), qos: d.QoS, retain: d.Retain})
			}
		}
	}
	for _, span := range peek(queue, "spans").Seq2() {
		for _, track := range fieldOf(span, "list.tracks").Seq2() {
			all = append(all, entriesOf(track, fieldOf(span, "next").Uint(), fieldOf(span, "end").Uint())...)
		}
	}
	slices.SortStableFunc(all, func(a, b queuedMessage) int { return cmp.Compare(a.order, b.order) })
	return all
}

// replayedTo returns the messages that the replays of a session have left, and their own upper bound of that number.
func (w *mqttWorld) replayedTo(s *MQTTSession) (all []queuedMessage, bound uint64) {
	r, budget := w.registry(), math.MaxInt
	for _, replay := range peek(s, "replays").Seq2() {
		cursor := fieldOf(replay, "RetainedCursor").Interface().(mqttlog.RetainedCursor)
		cursor.Found = slices.Clone(cursor.Found)
		bound += cursor.Left()
		for one, found := r.NextRetained(&cursor, &budget); found; one, found = r.NextRetained(&cursor, &budget) {
			all = append(all, queuedMessage{
				at: mqtt.Place{Stream: r.RetainedStream, Seq: one.Seq}, order: fieldOf(replay, "order").Uint(),
				qos: min(one.QoS, byte(fieldOf(replay, "options.QoS").Uint())), retain: true, cursor: cursor.Pattern,
			})
			cursor.Pop()
		}
	}
	return all, bound
}

func entriesOf(track reflect.Value, from, to uint64) (all []queuedMessage) {
	stream := Incarnation(fieldOf(track, "stream").Uint())
	for _, block := range fieldOf(track, "blocks").Seq2() {
		for _, entry := range fieldOf(block, "entries").Seq2() {
			sum := func(field string) uint64 { return fieldOf(block, field).Uint() + fieldOf(entry, field).Uint() }
			if order := sum("order"); from <= order && order < to {
				all = append(all, queuedMessage{at: mqtt.Place{Stream: stream, Seq: sum("seq")}, order: order, isListed: true})
			}
		}
	}
	return all
}

func (w *mqttWorld) queuedBytesAt(at mqtt.Place) uint64 {
	if at.Stream != w.registry().QueueStream {
		return 0
	}
	messages := &w.machine.StreamOf(at.Stream).messages
	record, _ := messages.Index().Get(at.Seq)
	return messages.Size(len(messages.Subjects().Name(record.Subject)), record.Content)
}

func (w *mqttWorld) payloadAt(at mqtt.Place) string {
	stored, exists := w.machine.StreamOf(at.Stream).Message(at.Seq)
	if !exists {
		w.t.Fatalf("a queue refers to the missing message %+v", at)
	}
	return string(w.read(stored.Location).Payload)
}

// addEveryMQTTCommand fills the batch for a world with the stream S.
func (w *mqttWorld) addEveryMQTTCommand() {
	will := &mqttlog.Will{Subject: "s.will", Header: header("a", "b"), Payload: []byte("gone"), QoS: 1, Retain: true, Delay: 5}
	from := w.connect(mqttlog.Command{Request: 1, ClientID: "a", User: "user", Expiry: 60, Window: 2, SharedWindow: 1, Will: will})
	other := w.connect(mqttlog.Command{Flags: mqttlog.Clean, ClientID: "b", Expiry: 9, Window: 2, Will: will})
	w.devicePublish(mqttlog.Command{Flags: mqttlog.Retain, QoS: 1}, "s.r", "retained", 100)
	for _, sub := range []mqttlog.Subscription{{Pattern: "s.*", QoS: 2, ID: 7, RetainAsPublished: true}, {Pattern: ">", Group: "g", QoS: 1}, {Pattern: "x", NoLocal: true}} {
		w.batch.MQTT(&mqttlog.Command{Kind: mqttlog.Subscribe, Flags: mqttlog.Replay, From: from, Subscription: sub})
	}
	for id := range uint16(6) {
		w.devicePublish(mqttlog.Command{Flags: mqttlog.FromSession | mqttlog.Stops, From: from, QoS: 2, PacketID: id}, "s.a", fmt.Sprint(id), 0)
	}
	w.batch.Publish(w.machine.Stream("S").Incarnation(), []byte("s.n"), nil, []byte("from NATS"))
	w.devicePublish(mqttlog.Command{Flags: mqttlog.WithWill, From: other, ClientID: "b", QoS: 1}, will.Subject, "gone", 0)
	for _, c := range []mqttlog.Command{
		{Kind: mqttlog.Release, From: from, PacketID: 1},
		{Kind: mqttlog.Acks, From: from, Acks: []mqttlog.Ack{{Connection: from.Number, Delivery: 1}, {Connection: from.Number, Delivery: 2, Kind: mqttlog.AckReceived}}},
		{Kind: mqttlog.Unsubscribe, From: from, Subscription: mqttlog.Subscription{Pattern: "x"}},
		{Kind: mqttlog.Report, Counts: []mqttlog.Reported{{ClientID: "c", User: "user", Cause: mqttlog.Forbidden, Detail: "topic", Messages: 3}}},
		{Kind: mqttlog.Detach, Flags: mqttlog.WithWill, From: from, Expiry: 70, Sent: 3},
		{Kind: mqttlog.EndHost, From: other},
		{Kind: mqttlog.EndSession, Flags: mqttlog.Expired, ClientID: "b"},
	} {
		w.batch.MQTT(&c)
	}
	w.addEveryConvertStep()
}

// addEveryConvertStep adds the steps of a conversion. The gateway's streams are missing, so those that name them only decode.
func (w *mqttWorld) addEveryConvertStep() {
	step := func(clientID string, s mqttlog.Step) {
		w.batch.MQTT(&mqttlog.Command{Kind: mqttlog.Convert, From: mqttlog.Connection{Number: 4}, ClientID: clientID, PacketID: 9, Step: &s})
	}
	progress := mqttlog.Conversion{Stage: mqttlog.StageQueues, Obstacle: mqttlog.LacksDisk, Next: 2, RetainedStream: 3, NextRetained: 4, Unconverted: 5, Ended: 6}
	step("", mqttlog.Step{Action: mqttlog.Advance, To: progress})
	step("n1", mqttlog.Step{Action: mqttlog.CloseGateway, Numbers: []uint64{1}})
	step("old", mqttlog.Step{Action: mqttlog.Adopt, Numbers: []uint64{7, 3}})
	step("", mqttlog.Step{Action: mqttlog.Enqueue, Targets: []mqttlog.Target{{ClientID: "old", QoS: 2}}})
	w.batch.Publish(w.registry().QueueStream, []byte("o.a"), nil, []byte("queued"))
	step("old", mqttlog.Step{Action: mqttlog.CountDropped, Numbers: []uint64{2}})
	step("", mqttlog.Step{Action: mqttlog.CopyRetained, Numbers: []uint64{1}})
	w.batch.Publish(w.registry().RetainedStream, []byte("1.o.r"), nil, []byte("retained"))
	step("old", mqttlog.Step{Action: mqttlog.AdoptFilters, Subscriptions: []mqttlog.Subscription{{Pattern: "o.*", QoS: 2}}})
	step("old", mqttlog.Step{Action: mqttlog.KeepID})
	step("old", mqttlog.Step{Action: mqttlog.Claim, Numbers: []uint64{1}})
	step("copy", mqttlog.Step{Action: mqttlog.Adopt})
	step("copy", mqttlog.Step{Action: mqttlog.Disown})
	step("", mqttlog.Step{Action: mqttlog.Remove, Stream: mqttlog.GatewayMessages, Numbers: []uint64{1, 5}})
	step("", mqttlog.Step{Action: mqttlog.RemoveStored, Stream: mqttlog.GatewayHeld, Numbers: []uint64{1}})
}

// openSmallMQTT opens the broker with short queues, and creates the stream S.
func openSmallMQTT(base *world) *mqttWorld {
	limits := sharedLimits(6, 1<<20, 1<<20)
	if base.level < feature.SharedQueues {
		limits = mqttlog.Limits{Messages: 12, Bytes: 1 << 20, SessionMessages: 6, SessionBytes: 1 << 20}
	}
	w := openMQTT(base, limits)
	w.stream("S")
	return w
}

// everyMQTTFormat is the commands, the values of the checkpoint after them, and the digest.
func everyMQTTFormat(t *testing.T) []byte {
	w := openSmallMQTT(formatWorld(t, feature.MQTTBroker))
	w.addEveryMQTTCommand()
	return w.applyForFormats()
}

func (w *mqttWorld) applyForFormats() []byte {
	w.apply()
	written := slices.Concat(w.asBuilt(w.index-2), w.asBuilt(w.index))
	puts, _ := w.machine.Checkpoint()
	for _, put := range puts {
		if 35 <= put.Key[0] && put.Key[0] <= 39 {
			written = slices.Concat(written, put.Key, put.Value)
		}
	}
	return protocol.AppendText(written, fmt.Sprint(w.machine.Digest()))
}
