package admission

import (
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/pubheader"
	"holdfast/node/machine/internal/quota"
	"holdfast/node/machine/internal/ram"
	"holdfast/node/machine/internal/schema"
	"holdfast/protocol"
)

// AtomicGroup returns the name of the atomic group that a configuration asks for, or "" for none. Above
// the base level, one atomic batch may have messages for all streams of an account that share a group.
func AtomicGroup(config *server.StreamConfig) string {
	if !config.AllowAtomicPublish {
		return ""
	}
	return config.Metadata[schema.MetadataAtomicGroup]
}

// notInGroup returns the error for a batch whose streams do not share an atomic group.
func notInGroup(first, other string) *server.ApiError {
	const badRequest = 400
	return &server.ApiError{
		Code: badRequest, ErrCode: uint16(server.JSAtomicPublishIncompleteBatchErr),
		Description: fmt.Sprintf("atomic publish batch is incomplete: the streams %q and %q need allow_atomic and the same metadata %s", first, other, schema.MetadataAtomicGroup),
	}
}

// Verdict is the result of checking an atomic batch. The batch is stored if Err and Unmet are not set.
type Verdict struct {
	Err     *server.ApiError
	Unmet   bool                // a precondition does not hold
	Refuser command.Incarnation // the stream that has refused a message, or 0
}

// AtomicCommand is a decoded OpAtomic.
type AtomicCommand struct {
	Stream command.Incarnation // of the first message
	Slot   int                 // of the OpAtomic
	Slots  int                 // number of the following commands that form the batch
	Rest   []byte              // the entry behind the OpAtomic
}

// CheckAtomic checks all publishes of an atomic batch, each as if the earlier ones were stored. Find
// returns the Checker of a stream, or nil if the stream is gone. Headers is scratch space.
func CheckAtomic(batch AtomicCommand, level int, headers *pubheader.Headers, find func(command.Incarnation) *Checker) (v Verdict) {
	streams := batchStreams{first: find(batch.Stream)}
	if streams.first == nil {
		v.Err = server.NewJSStreamNotFoundError()
	}
	var p command.Precondition
	r := protocol.Reader{Rest: batch.Rest}
	for i := range batch.Slots {
		op := command.Opcode(r.Byte())
		next := protocol.Reader{Rest: r.Bytes(r.Uvarint())}
		switch op {
		case command.OpPrecondition:
			p = command.ReadPrecondition(&next)
		case command.OpPublish, command.OpPublishHeader:
			inc := command.ReadIncarnation(&next)
			if inc != batch.Stream && level == protocol.BaseLevel {
				next.Fail()
			}
			message := command.ReadContent(&next, op)
			if !next.Failed() && v.Err == nil && !v.Unmet {
				c, h := streams.first, &pubheader.None
				if inc != batch.Stream {
					c = find(inc)
				}
				if len(message.Header) > 0 {
					h = headers
					h.Read(message.Header)
				}
				var part *AtomicBatch
				if part, v.Err = streams.partFor(c); v.Err == nil {
					v.Unmet, v.Err = c.checkAtomic(part, batch.Slot+1+i, &message, h, &p, command.ContentOf(&message, op))
				}
				if v.Err != nil {
					v.Refuser = inc
				}
			}
			p = command.Precondition{}
		default:
			next.Fail()
		}
		if r.Failed() || next.Failed() {
			v.Err = server.NewJSBadRequestError()
			break
		}
	}
	return v
}

// batchStreams holds the part of an atomic batch that each of its streams gets.
type batchStreams struct {
	first     *Checker
	firstPart *AtomicBatch
	others    map[*Checker]*AtomicBatch
}

// partFor returns the part for a stream, or the reason why the batch cannot have messages for it. c is
// nil for a stream that is gone.
func (b *batchStreams) partFor(c *Checker) (*AtomicBatch, *server.ApiError) {
	if b.firstPart == nil {
		b.firstPart = newPart(new(quota.Bytes))
	}
	if c == b.first {
		return b.firstPart, nil
	}
	if part := b.others[c]; part != nil {
		return part, nil
	}
	if c == nil {
		return nil, server.NewJSStreamNotFoundError()
	}
	sameAccount := c.quota == b.first.quota
	if group := AtomicGroup(b.first.config); group == "" || group != AtomicGroup(c.config) || !sameAccount {
		return nil, notInGroup(b.first.config.Name, c.config.Name)
	}
	part := newPart(b.firstPart.pending)
	ram.SetIn(&b.others, c, part)
	return part, nil
}

func newPart(pending *quota.Bytes) *AtomicBatch {
	return &AtomicBatch{subjects: make(map[string]batchSubject), pending: pending}
}
