package publish

import (
	"bytes"
	"strconv"

	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// Publish admits a client's message and adds it to the open batch, for the stream that subscribes to
// its subject.
func (p *Publisher) Publish(m *frontend.Message) { p.PublishAs(m, nil) }

// PublishAs is Publish for a push delivery from another account or cluster, which is stored under its original subject.
// An empty subject stands for any other message.
func (p *Publisher) PublishAs(m *frontend.Message, subject []byte) {
	s := p.Account.Match(m.Subject)
	if s == nil || p.Incomplete(s) {
		p.NoResponders(m.Reply, m.Subject)
		return
	}
	if len(subject) > 0 {
		m = &frontend.Message{Subject: subject, Reply: m.Reply, Header: wire.ForStream(m.Header, s.Config()), Payload: m.Payload}
	}
	if !p.takePublish(s, m) {
		p.countShortage(s, m.Reply, m.Header, frontend.OfMemory)
		p.passUnstored(s, m)
		if !s.Config().NoAck {
			p.refusePublish(m.Reply, s, nil, server.NewJSInsufficientResourcesError())
		}
		return
	}
	p.publishTo(s, m)
}

// PublishOwn is Publish for a message that the front end produced itself. A follower drops it.
func (p *Publisher) PublishOwn(m *frontend.Message) {
	m = WithoutJob(m)
	if p.Batcher.Leads() {
		p.Requests.Resume(frontend.Ticket{}, nil, func() { p.Publish(m) })
	}
}

// publishTo is Publish for a given stream, which need not have the message's subject. The caller has
// charged the memory.
func (p *Publisher) publishTo(s *machine.Stream, m *frontend.Message) {
	reply := m.Reply
	if s.Config().NoAck {
		reply = nil
	}
	header := p.publishedHeader(s, m)
	if p.isTooLargeWithSender(m, header) {
		p.reject(reply, m.Header, s, server.NewJSStreamMessageExceedsMaximumError())
		return
	}
	if p.admit(s, m, frontend.DiskBytes(len(header)+len(m.Payload), len(m.Subject)), reply) {
		p.addAdmitted(s, m, reply, header)
	} else {
		p.passUnstored(s, m)
	}
}

// admit charges the disk space for a message, and checks that the queue has a place for it. Otherwise it refuses
// the message.
func (p *Publisher) admit(s *machine.Stream, m *frontend.Message, diskBytes int64, reply []byte) bool {
	fits := p.takeDisk(s, m, diskBytes)
	if !fits {
		p.countShortage(s, reply, m.Header, frontend.OfDisk)
		p.refusePublish(reply, s, nil, server.NewJSInsufficientResourcesError())
		return false
	}
	if p.Admission.Overloaded() || s.AwaitsOutboxFor(m.Header) {
		p.countShortage(s, reply, m.Header, frontend.OfQueue)
		p.refusePublish(reply, s, []byte(wire.StatusTooManyRequests), server.NewJSStreamTooManyRequestsError())
		return false
	}
	return true
}

// addAdmitted adds a message to the open batch, with the header that it is stored with.
func (p *Publisher) addAdmitted(s *machine.Stream, m *frontend.Message, reply, header []byte) {
	if encoded := fastReplySubject(m); encoded != nil {
		if natsheader.HasAck(header) {
			p.reject(reply, m.Header, s, misplacedJob())
			return
		}
		p.fast.handle(s, m, encoded, reply, header)
		return
	}
	if id := batchID(s, header); len(id) > 0 {
		p.atomic.handle(s, m, reply, header, id)
		return
	}
	subject := p.StoredSubject(s, m.Subject)
	var preface frontend.Preface
	var j *job
	if len(header) > 0 {
		var apiErr *server.ApiError
		j, header, apiErr = p.takeJob(header)
		if apiErr != nil {
			p.reject(reply, m.Header, s, apiErr)
			return
		}
	}
	if len(header) > 0 {
		header = withLeastTTL(s, header)
		switch config := s.Config(); {
		case config.AllowMsgCounter:
			p.increment(s, m, subject, header, reply, j)
			return
		case config.AllowMsgSchedules:
			header, preface = p.prepareSchedule(subject, header)
		}
	}
	deviceReply := p.replyForDevices(s, m)
	p.Batcher.MakeRoom(len(header) + len(m.Payload) + len(subject) + 2*frontend.CommandOverhead + j.overhead() + deviceReply.overhead())
	p.declareReply(deviceReply)
	j.declare()
	p.declareSender(hearsErrors(reply, m.Header), 1)
	p.Batcher.AddPreface(preface)
	p.Batcher.Builder().Publish(s.Incarnation(), subject, header, m.Payload)
	p.NoteWrite(s)
	if j != nil {
		p.waitForJob(j, reply)
		return
	}
	if len(reply) == 0 {
		p.Batcher.Attach()
		return
	}
	p.Batcher.WaitFor(frontend.Waiter{Completion: (*pubAckCompletion)(p)}, reply)
}

// NoteWrite records that the open batch has a message for a stream, so that later reads and waiting
// consumers see it.
func (p *Publisher) NoteWrite(s *machine.Stream) {
	if st := p.streamOf(s); st != nil {
		st.lastBatch = p.Batcher.OpenNumber()
		st.consumers.NoteWrite()
	}
}

// storedHeader returns the header to store. It removes a status, which would make a delivery look like
// a control message, and the client information that another account's export added. It also disables
// tracing, which applies to the publish but not to the deliveries.
func (p *Publisher) storedHeader(header []byte) []byte {
	if len(header) == 0 {
		return header
	}
	header = wire.WithoutTracing(header)
	if bytes.HasPrefix(header, []byte(wire.HeaderLine)) && natsheader.Index(header, server.ClientInfoHdr) < 0 {
		return header
	}
	p.scratch = wire.AppendWithout(p.scratch[:0], header, server.ClientInfoHdr+":")
	return p.scratch
}

// sendPubAck sends the PubAck of a publish that was applied. value is the new value of a counter, or
// "".
func (p *Publisher) sendPubAck(reply []byte, result *machine.Result, value string) {
	if result.Stream == nil {
		// The stream was deleted in the meantime, so the subject has no responder.
		p.NoResponders(reply, nil)
		return
	}
	if result.Err != nil {
		p.refusePublish(reply, result.Stream, nil, result.Err)
		return
	}
	var begins []byte
	if st := p.streamOf(result.Stream); st != nil {
		begins = st.pubAck
	} else {
		begins = p.pubAckOf(result.Stream)
	}
	p.scratch = appendPubAck(p.scratch[:0], begins, result, value)
	p.Bus.Publish(reply, nil, nil, p.scratch)
}

// appendPubAck appends the JSON encoding of server.PubAck, and says if the publish has acknowledged a job.
func appendPubAck(dst, prefix []byte, result *machine.Result, value string) []byte {
	dst = append(dst, prefix...)
	dst = strconv.AppendUint(dst, result.Seq, 10)
	if result.Acked {
		dst = append(dst, `,"acked":true`...)
	}
	switch {
	case result.Duplicate:
		dst = append(dst, `,"duplicate": true`...)
	case value != "":
		dst = append(append(append(dst, `,"val":"`...), value...), '"')
	}
	return append(dst, '}')
}

// reject counts and refuses a publish that has failed a check before the log.
func (p *Publisher) reject(reply, header []byte, s *machine.Stream, apiErr *server.ApiError) {
	p.Admission.Rejected(apiErr)
	if !hearsErrors(reply, header) {
		p.countRejected(s)
	}
	p.refusePublish(reply, s, nil, apiErr)
}

// refusePublish responds to a publish with an error.
func (p *Publisher) refusePublish(reply []byte, s *machine.Stream, header []byte, apiErr *server.ApiError) {
	if len(reply) > 0 {
		p.Bus.Publish(reply, nil, header, Refusal(s.Name(), apiErr))
	}
}

// appendBatchAck appends the PubAck of a batch of count messages.
func appendBatchAck(dst, prefix []byte, result *machine.Result, id string, count uint64) []byte {
	dst = appendPubAck(dst, prefix, result, "")
	dst = append(dst[:len(dst)-1], `,"batch":`...)
	dst = strconv.AppendQuote(dst, id)
	dst = append(dst, `,"count":`...)
	dst = strconv.AppendUint(dst, count, 10)
	return append(dst, '}')
}
