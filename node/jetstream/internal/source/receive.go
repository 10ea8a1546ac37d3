package source

import (
	"bytes"
	"encoding/json"
	"strconv"

	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
	"holdfast/internal/reserved"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// isControl reports whether a message is a heartbeat or a flow control request.
func isControl(m *frontend.Message) bool {
	return len(m.Payload) == 0 && bytes.HasPrefix(m.Header, []byte("NATS/1.0 100 "))
}

// handle takes a message that arrived on one of the fetcher's subjects.
func (f *fetcher) handle(m *frontend.Message) {
	now := f.set.Node.Now()
	r := f.remote
	switch {
	case f.pruner != nil && string(m.Subject) == f.pruner.inbox:
		f.pruner.handleAnswer(m, now)
	case string(m.Subject) == r.inbox:
		f.handleResponse(m, now)
	case r.state != remoteFollowing:
	case f.broken: // its position may cover messages that it lacks, and must acknowledge nothing
	case isControl(m):
		f.heard, r.silent = now, false
		f.handleControl(m)
	default:
		f.heard, r.silent = now, false
		f.receive(m, now)
	}
}

// handleResponse takes the response to the request for a consumer.
func (f *fetcher) handleResponse(m *frontend.Message, now int64) {
	r := f.remote
	if r.state != remoteAsking {
		return
	}
	var response server.JSApiConsumerCreateResponse
	err := json.Unmarshal(m.Payload, &response)
	info := response.ConsumerInfo
	if err != nil || response.Error != nil || info == nil || info.Config == nil {
		f.handleRefusal(response.Error, now)
		return
	}
	if f.comparison.step != notComparing {
		f.compare(m.Header, info.Delivered.Stream, now)
		return
	}
	if f.source.Consumer != nil && info.Config.AckPolicy != server.AckFlowControl {
		f.err = server.NewJSSourceConsumerRequiresAckFCError()
		if f.name == "" {
			f.err = server.NewJSMirrorConsumerRequiresAckFCError()
		}
		f.retryRemote()
		return
	}
	if f.hold() == machine.HoldUnread {
		f.takeFloor(m.Header, info.AckFloor.Stream)
		return
	}
	if f.shifts(m.Header, info.Delivered.Stream, now) {
		return
	}
	wanted := f.firstWantedRemote(m.Header)
	if !f.identifyRemote(m.Header, now) {
		return
	}
	f.reportGap(m.Header, info, wanted)
	f.noteContact(info.Delivered.Stream + 1)
	r.guard.take(m.Header)
	f.err, f.heard, r.fails = nil, now, 0
	f.former = nil
	r.state, r.consumer, r.silent = remoteFollowing, info.Name, true
	r.heartbeat = min(int64(info.Config.Heartbeat), maxSilence)
	f.receiveOn(r.deliver) // the origin starts to deliver once this subscription exists
	f.lag = info.NumPending
	f.progress.noteBacklog(info.NumPending+uint64(info.NumAckPending), now)
	f.setClock(info.TimeStamp, now)
	f.clock.hasBacklog = info.NumPending+uint64(info.NumAckPending) > 0
	if f.pruner != nil {
		f.pruner.connected(now)
	}
	if f.name == "" {
		f.skipTo(info.Delivered.Stream)
	} else if f.startsLate() {
		f.noteRemoteStart(m.Header, info)
	}
	r.streamSeq, r.countedSeq = max(r.streamSeq, info.Delivered.Stream, f.previous), info.Delivered.Stream
	f.set.deleteOrphans(f.stream)
}

// handleRefusal asks again: at once with a lower API level or a new identity, or later.
func (f *fetcher) handleRefusal(refusal *server.ApiError, now int64) {
	r := f.remote
	code := uint16(0)
	if refusal != nil {
		code = refusal.ErrCode
	}
	switch code {
	case uint16(server.JSConsumerStreamIdentityMismatchF):
		if f.name == "" {
			f.compareOrigin(now)
			return
		}
		f.warnOfRestart()
		f.reportAbandoned()
		f.again, f.identity = true, ""
		f.endRemote()
		f.requestConsumer(now)
		return
	case uint16(server.JSRequiredApiLevelErr), uint16(server.JSInvalidJSONErr):
		if !r.plain && f.source.Consumer == nil {
			if r.level--; r.level < 4 {
				r.level, r.plain = 0, true
			}
			f.endRemote()
			f.requestConsumer(now)
			return
		}
	}
	if f.err = refusal; refusal == nil {
		f.err = f.setupFailed(errNoResponse)
	}
	f.retryRemote()
}

// retryRemote makes the fetcher ask for a consumer again later.
func (f *fetcher) retryRemote() {
	f.remote.fails++
	f.broken = true
	f.schedule()
}

// handleControl takes a heartbeat or a flow control request. Any client that may publish to the
// deliver subject can send one. So the fetcher responds only to a subject that is for flow control.
func (f *fetcher) handleControl(m *frontend.Message) {
	r := f.remote
	if len(m.Reply) > 0 {
		if len(r.flowResponses) < maxFlowResponses && reserved.FlowControl(m.Reply) {
			f.noteFlowRequest(string(m.Reply))
			r.flowResponses = append(r.flowResponses, flowResponse{string(m.Reply), f.inFlight, r.consumerSeq, r.streamSeq})
		}
		f.sendFlowResponses()
		return
	}
	last := natsheader.Value(m.Header, server.JSLastConsumerSeq)
	if sent, err := strconv.ParseUint(string(last), 10, 64); err == nil && sent > 0 && sent != r.consumerSeq {
		f.failAttempt(lostDelivery)
		return
	}
	f.takeAnnouncedGap(m.Header)
	r.guard.take(m.Header)
	withheldSeq, _ := wire.ParseNumber(natsheader.Value(m.Header, wire.Withheld))
	f.progress.noteWithheld(withheldSeq, f.heard)
	stalled := string(natsheader.Value(m.Header, server.JSConsumerStalled))
	if stalled == "" {
		f.clearStall()
		if f.progress.isOverdue(f.heard) {
			f.failAttempt(withheld)
		}
		return
	}
	if !reserved.FlowControl([]byte(stalled)) {
		return
	}
	if stalled != r.stalled {
		r.stalled, r.stalls = stalled, 0
	}
	if r.stalls++; r.stalls == StalledThreshold {
		f.err = server.NewJSSourceConsumerFlowControlStalledError()
		f.set.Logger.Warn("a source is stalled: its flow control responses do not arrive", "stream", f.stream.Name(), "source", f.source.Name)
	}
	if len(r.flowResponses) == 0 {
		f.sendToOrigin(stalled, "", nil, nil)
	}
}

// clearStall records that the origin is not stalled.
func (f *fetcher) clearStall() {
	r := f.remote
	if r.stalled == "" {
		return
	}
	r.stalled, r.stalls = "", 0
	if f.err != nil && f.err.ErrCode == uint16(server.JSSourceConsumerFlowControlStalledErr) {
		f.err = nil
	}
}

// sendFlowResponses sends the flow control responses whose messages are in the log.
func (f *fetcher) sendFlowResponses() {
	r := f.remote
	for len(r.flowResponses) > 0 && r.flowResponses[0].after <= 0 {
		o := r.flowResponses[0]
		r.flowResponses = r.flowResponses[1:]
		header := wire.AppendNumberLine([]byte(wire.HeaderLine), server.JSLastConsumerSeq, o.consumerSeq)
		header = wire.AppendNumberLine(header, server.JSLastStreamSeq, o.streamSeq)
		f.sendToOrigin(o.reply, "", append(header, wire.CRLF...), nil)
	}
}

// settled counts one decided proposal. After a refusal it drops the responses, because the fetcher
// asks for the remaining messages again.
func (r *remote) settled(ok bool) {
	if !ok {
		r.flowResponses = nil
	}
	for i := range r.flowResponses {
		r.flowResponses[i].after--
	}
}

// receive takes a message of the origin.
func (f *fetcher) receive(m *frontend.Message, now int64) {
	r := f.remote
	reply, subject := splitDelivery(m)
	a, ok := wire.ParseAck(reply)
	_, consumer, _ := bytes.Cut(a.Key, []byte{'.'})
	if !ok || string(consumer) != r.consumer || a.Deliveries > 1 {
		return
	}
	pending := pendingOf(reply)
	if a.StreamSeq <= r.streamSeq {
		// A delivery from before a reset can have the next consumer sequence too.
		isNext, wentBack := a.ConsumerSeq == r.consumerSeq+1, a.StreamSeq <= r.countedSeq
		if isNext && !wentBack {
			r.consumerSeq, r.countedSeq = a.ConsumerSeq, a.StreamSeq
			f.progress.noteBacklog(pending, now)
		} else if wentBack && !isNext { // the consumer may be of another history
			f.broken = true
			f.schedule()
		}
		return
	}
	follows := a.ConsumerSeq == r.consumerSeq+1 || f.name == "" && a.StreamSeq == r.streamSeq+1
	if !follows {
		f.failAttempt(lostDelivery)
		return
	}
	f.progress.advance(pending, now)
	if (f.refused > 0 && f.inFlight > 0) || f.set.Admission.QueueFull() || f.isBlocked() || f.waitsForNextDay(now) ||
		f.doubtsAge(m.Header, a.Timestamp, now) {
		f.broken = true
		f.schedule()
		return
	}
	if !f.admit(subject) {
		return
	}
	r.consumerSeq, r.streamSeq, r.countedSeq = a.ConsumerSeq, a.StreamSeq, a.StreamSeq
	f.lag = max(pending, 1) - 1
	f.clearStall()
	from := machine.Origin{Seq: a.StreamSeq, Stamp: a.Timestamp, Pending: pending}
	if !f.passesOver(&from) {
		f.proposeFrom(&from, string(subject), f.vouchedHeader(a.StreamSeq, m.Header), m.Payload)
	}
	f.clock.hasBacklog = pending > 0
}

// splitDelivery returns the reply subject of a delivery, and the subject that the message was
// published to. The latter follows an @, but the names of streams and consumers may contain an @ too
// (jsAckDeliverIdx of the NATS server).
func splitDelivery(m *frontend.Message) (reply, subject []byte) {
	dots := 0
	for i, c := range m.Reply {
		if c == '.' {
			dots++
		} else if c == '@' && dots >= wire.AckTokens-1 {
			return m.Reply[:i], m.Reply[i+1:]
		}
	}
	return m.Reply, m.Subject
}

// pendingOf returns the number of pending messages in the reply subject of a delivery.
func pendingOf(reply []byte) uint64 {
	tokens := bytes.Count(reply, []byte{'.'}) + 1
	for ; tokens > wire.AckTokensLonger; tokens-- { // the longer form may have further tokens
		reply = reply[:bytes.LastIndexByte(reply, '.')]
	}
	n, _ := wire.ParseNumber(reply[bytes.LastIndexByte(reply, '.')+1:])
	return n
}
