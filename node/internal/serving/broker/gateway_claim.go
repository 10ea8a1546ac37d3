package broker

import (
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/node/internal/serving/broker/device"
	"holdfast/node/internal/serving/frontend"
	"holdfast/node/internal/serving/mqttgateway"
	"holdfast/node/machine"
)

// Two things wait for a client after the conversion.
//
// The first is its messages with QoS 2 that await their PUBREL. The gateway checks the permission only then, and has stored no
// user. So the client's next connection gives the permission, and the messages are published before that connection begins.
//
// The second is the choice between the versions of a copied session. A connection to the broker ends the original, and so
// does an administrator who deletes the copy. An ack or a change of the session at another gateway ends the copy.

// claimGatewayState sends the leader a claim for a connecting client, if the gateway's streams may have state of it.
func (h *host) claimGatewayState(c *conn) {
	r, clientID := h.registry(), c.clientID
	if r == nil || r.Gateway.Ended == 0 {
		return
	}
	permitted, forbidden := h.sortHeld(c, clientID)
	send := func(step *mqttlog.Step) {
		h.outbox.add(&mqttlog.Command{Kind: mqttlog.Convert, From: c.id, ClientID: clientID, Step: step}, nil)
	}
	if len(forbidden) > 0 {
		send(&mqttlog.Step{Action: mqttlog.Remove, Stream: mqttlog.GatewayHeld, Numbers: forbidden})
	}
	s := r.Session(clientID)
	mayHaveOriginal := s != nil && s.IsInherited() && h.account.Stream(mqttlog.GatewaySessions) != nil
	if len(permitted) > 0 || mayHaveOriginal {
		send(&mqttlog.Step{Action: mqttlog.Claim, Numbers: permitted})
	}
}

// sortHeld returns the sequences of a client's held messages. One that cannot be read waits for a later connection.
func (h *host) sortHeld(c *conn, clientID string) (permitted, forbidden []uint64) {
	s := h.account.Stream(mqttlog.GatewayHeld)
	if s == nil || !server.IsValidLiteralSubject(clientID) {
		return nil, nil
	}
	reader := frontend.NewReader(h.Node, h.Logger)
	for next := uint64(0); ; {
		stored, found := s.Next(next, gatewayHeldPrefix+clientID+".*")
		if !found || s.LogTime(stored.Seq) >= h.registry().Gateway.Ended { // a later one is another gateway's
			return permitted, forbidden
		}
		next = stored.Seq + 1
		m, isRead := reader.Read(stored.Location)
		held, _, isParsed := readGatewayHeld(&m)
		if !isRead || !isParsed {
			continue
		}
		topic, _ := natsmap.AppendTopic(nil, held.unmapped)
		if _, allowed := h.permit(c, string(topic), held.unmapped); allowed && !isReserved(held.subject) {
			permitted = append(permitted, stored.Seq)
		} else {
			forbidden = append(forbidden, stored.Seq)
		}
	}
}

// claimedMessage is a held message whose publish is in a batch.
type claimedMessage struct {
	seq, batch uint64
	message    *device.Message
}

// handle takes the request of a host.
func (v *converter) handle(c *mqttlog.Command, size int) {
	if c.Step.Action != mqttlog.Claim {
		v.write(c, size)
		return
	}
	for _, seq := range c.Step.Numbers {
		v.publishHeld(c.ClientID, seq)
	}
	v.deleteOriginal(c.ClientID)
	v.makeRoom(0)
	v.batcher.Attach()
}

// publishHeld publishes and removes a held message in one batch. If it is refused, it stays for the client's next connection.
func (v *converter) publishHeld(clientID string, seq uint64) {
	s := v.account.Stream(mqttlog.GatewayHeld)
	if s == nil || !v.registry().IsOpen() || slices.ContainsFunc(v.claims, func(c claimedMessage) bool { return c.seq == seq }) {
		return
	}
	stored, exists := s.Message(seq)
	if !exists {
		return
	}
	raw, isRead := v.reader.Read(stored.Location)
	held, packetID, isParsed := readGatewayHeld(&raw)
	if !isRead || !isParsed {
		return
	}
	m := &frontend.Message{Subject: []byte(held.subject), Header: natsmap.AppendHeader(nil, held.qos, nil), Payload: slices.Clone(held.payload)}
	c := &mqttlog.Command{Kind: mqttlog.Publish, Flags: flagsOfPublish(held.retain), QoS: held.qos}
	stream := v.chooseCopies(c, m)
	v.makeRoom(frontend.CopiesSize(c, m))
	batch := v.batcher.Builder()
	batch.MQTT(&mqttlog.Command{Kind: mqttlog.Convert, ClientID: clientID, PacketID: packetID, Step: &mqttlog.Step{Action: mqttlog.KeepID}})
	if cause, _ := v.admit(c, m, stream); cause != 0 {
		return
	}
	v.writePublish(c, m, stream)
	batch.MQTT(&mqttlog.Command{Kind: mqttlog.Convert, Step: &mqttlog.Step{Action: mqttlog.RemoveStored, Stream: mqttlog.GatewayHeld, Numbers: []uint64{seq}}})
	routed := &device.Message{Subject: held.subject, Header: m.Header, Payload: m.Payload, Logged: true}
	v.claims = append(v.claims, claimedMessage{seq: seq, batch: v.batcher.OpenNumber(), message: routed})
}

// routeClaimed gives NATS subscribers the held messages that are committed.
func (v *converter) routeClaimed() {
	for len(v.claims) > 0 && v.batcher.Decided(v.claims[0].batch) {
		s := v.account.Stream(mqttlog.GatewayHeld)
		if s == nil || s.SubjectOf(v.claims[0].seq) == "" {
			v.Router.Route(v.claims[0].message)
		}
		v.claims = v.claims[1:]
	}
}

// deleteOriginal deletes a client's record and consumers from the gateway's streams, if its session is an unused copy.
func (v *converter) deleteOriginal(clientID string) {
	records, r := v.account.Stream(mqttlog.GatewaySessions), v.registry()
	if records == nil || r == nil {
		return
	}
	if s := r.Session(clientID); s == nil || !s.IsInherited() {
		return
	}
	hash := mqttgateway.Hash(clientID)
	v.makeRoom(frontend.CommandOverhead)
	batch := v.batcher.Builder()
	batch.MQTT(&mqttlog.Command{Kind: mqttlog.Convert, ClientID: clientID, Step: &mqttlog.Step{Action: mqttlog.Claim}})
	for _, subject := range [...]string{"$MQTT.sess." + hash, "$MQTT.sess.*." + hash} { // the second has a JetStream domain
		if stored, found := records.Last(subject); found {
			step := &mqttlog.Step{Action: mqttlog.Remove, Stream: mqttlog.GatewaySessions, Numbers: []uint64{stored.Seq}}
			batch.MQTT(&mqttlog.Command{Kind: mqttlog.Convert, Step: step})
		}
	}
	for _, c := range v.sessionConsumers() {
		if sessionOfConsumer(c) == hash {
			batch.DeleteConsumer(c.Incarnation())
		}
	}
}

// dropUnusedCopies ends the copied sessions whose clients have used another gateway since. It also deletes the
// stream of held messages, once it is empty and the last of the five.
func (v *converter) dropUnusedCopies() {
	r := v.registry()
	if r == nil || r.Gateway.Ended == 0 || r.Gateway.Stage != mqttlog.StageIdle {
		return
	}
	if held := v.account.Stream(mqttlog.GatewayHeld); held != nil && isLastAndEmpty(held, r.Gateway.Ended) {
		v.makeRoom(0)
		v.batcher.Builder().DeleteStream(held.Incarnation())
	}
	for _, id := range v.staleCopies(func(_ string, record uint64) bool { return record >= r.Gateway.Next }) {
		v.writeOwn(&mqttlog.Command{Kind: mqttlog.Convert, ClientID: id, Step: &mqttlog.Step{Action: mqttlog.Disown}})
	}
	if slices.ContainsFunc(v.Gateways.Servers(), v.awaitsReport) { // an ack may come from the gateway of a member that lags
		return
	}
	elsewhere := map[string]bool{}
	for _, c := range v.sessionConsumers() {
		if c.AckedSince(max(r.Gateway.Ended, r.Closed.At)) {
			elsewhere[sessionOfConsumer(c)] = true
		}
	}
	if len(elsewhere) == 0 {
		return
	}
	for _, s := range r.Sessions() {
		if s.IsInherited() && elsewhere[mqttgateway.Hash(s.ClientID)] {
			v.writeOwn(&mqttlog.Command{Kind: mqttlog.Convert, ClientID: s.ClientID, Step: &mqttlog.Step{Action: mqttlog.Disown}})
		}
	}
}

func isLastAndEmpty(held *machine.Stream, ended int64) bool {
	messages, _ := held.Size()
	return messages == 0 && held.Precedes(ended) && held.Account().Stream(mqttlog.GatewaySessions) == nil
}

// Leftovers describes what a conversion has left in the gateway's streams.
type Leftovers struct {
	// Held is the number of messages with QoS 2 that wait for the next connection of their client.
	Held uint64
	// Collecting is the number of sessions of unknown origin whose messages pile up, because no gateway has served them since.
	Collecting int
	// Unconverted is the number of records that cannot be parsed.
	Unconverted uint64
}

// LeftoversOf takes an account whose conversion has ended.
func LeftoversOf(account *machine.Account) (l Leftovers) {
	progress := account.MQTT().Gateway
	if s := account.Stream(mqttlog.GatewayHeld); s != nil {
		for stored, found := s.Next(0, ""); found && s.LogTime(stored.Seq) < progress.Ended && l.Held < stepWork; {
			l.Held++
			stored, found = s.Next(stored.Seq+1, "")
		}
	}
	if account.Stream(mqttlog.GatewaySessions) != nil || account.Stream(mqttlog.GatewayRetained) != nil {
		l.Unconverted = progress.Unconverted
	}
	s := account.Stream(mqttlog.GatewayMessages)
	if s == nil {
		return l
	}
	idle := map[string]bool{}
	for _, c := range s.Consumers() {
		pending, unacked := c.Backlog()
		if hash := sessionOfConsumer(c); hash != "" && c.Precedes(progress.Ended) && !c.AckedSince(progress.Ended) && pending+uint64(unacked) > 0 {
			idle[hash] = true
		}
	}
	l.Collecting = len(idle)
	return l
}
