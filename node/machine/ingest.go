package machine

import (
	"encoding/binary"
	"math"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/fastbatch"
	"holdfast/node/machine/internal/msgindex"
	"holdfast/node/machine/internal/pubheader"
	"holdfast/protocol"
)

// The machine stores the messages of a fast-ingest batch (ADR-50) one by one; package fastbatch
// records the progress. If a batch must have no gaps, the first rejected message ends it. Later
// messages, which were proposed before the rejection was known, are not stored.

// fastRun is the state of an OpFast while the machine applies its publishes.
type fastRun struct {
	stream Incarnation
	batch  *fastbatch.Progress // nil if the batch has ended
	err    *server.ApiError
	seq    uint64 // number of the next message
	left   int    // messages still to come
	ends   bool   // the last of them ends the batch
}

// beginRun applies an OpFast.
func (m *Machine) beginRun(body *protocol.Reader) {
	inc, flags, count := command.ReadIncarnation(body), body.Byte(), body.Uint32()
	seq, id := body.Uvarint(), body.Bytes(body.Uvarint())
	ends := flags&command.RunEnds != 0
	if body.Failed() || m.batch != nil || m.nextOrigin.Set || m.run.left > 0 || count == 0 || count > MaxSlots || flags > command.RunFlags || ends && count != 1 || seq == 0 || seq > math.MaxInt64 {
		body.Fail()
		m.run = fastRun{stream: inc, left: int(min(count, MaxSlots)), err: server.NewJSBadRequestError()}
		return
	}
	s := m.byID[inc]
	m.hasPrecondition = false
	m.run = fastRun{stream: inc, seq: seq, left: int(count), ends: ends}
	if s != nil {
		m.run.batch = s.fast.Get(id)
	}
	if flags&command.RunBegins != 0 {
		flow := body.Bytes(2)
		reply := rest(body)
		switch {
		case body.Failed() || s == nil:
		case !s.config.AllowBatchPublish:
			m.run.batch, m.run.err = nil, server.NewJSBatchPublishDisabledError()
		default:
			m.run.batch = s.fast.Begin(string(id), binary.LittleEndian.Uint16(flow), flags&command.RunGapOk != 0, string(reply))
			s.touch()
		}
	}
	if m.run.batch != nil && flags&command.RunResumes != 0 {
		m.run.batch.Waits = false
	}
}

// publishOfRun applies a publish that is a message of a fast-ingest batch.
func (s *Stream) publishOfRun(message *Message, h *pubheader.Headers, p *command.Precondition, r *msgindex.Record, result *Result) {
	run := &s.machine.run
	seq, batch := run.seq, run.batch
	run.seq++
	run.left--
	if batch == nil {
		result.Err, result.Over = run.err, run.err == nil
		return
	}
	if result.Unmet = batch.Waits || !s.admission.Holds(p, message, nil); result.Unmet {
		batch.Waits = true
		s.touch()
		return
	}
	if len(h.AtomicBatch) > 0 {
		h.AtomicBatch = nil // ignored in a fast-ingest batch
	}
	s.touch()
	duplicate, err := s.admission.Check(message, h, p, r.Content, nil)
	switch {
	case err != nil:
		result.Err = err
		if !batch.GapOk {
			s.fast.End(batch.ID)
			run.batch = nil
		}
	case duplicate > 0:
		result.Seq, result.Duplicate = duplicate, true
	default:
		result.Seq = s.acceptPublished(message, h, p, r, true)
		batch.Stored = result.Seq
	}
	batch.Seq = seq
	if run.ends {
		s.fast.End(batch.ID)
	}
}

// endFast applies an OpEndFast. The result lets any member respond to the batch's publisher.
func (s *Stream) endFast(id []byte, result *Result) {
	if batch := s.fast.Get(id); batch != nil {
		result.Seq, result.Last = batch.Stored, batch.Seq
	} else {
		result.Over = true
	}
	s.fast.End(string(id))
	s.touch()
}

// FastBatches returns the stream's open fast-ingest batches, in the order of their IDs.
func (s *Stream) FastBatches() []FastBatch { return s.fast.List() }
