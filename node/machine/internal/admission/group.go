package admission

import (
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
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
	first := find(batch.Stream)
	if first == nil {
		v.Err = server.NewJSStreamNotFoundError()
	}
	firstPart, others := newPart(), otherParts{first: first}
	var pending quota.Bytes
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
			if inc != batch.Stream && level < feature.AtomicGroups {
				next.Fail()
			}
			message := command.ReadContent(&next, op)
			if !next.Failed() && v.Err == nil && !v.Unmet {
				c, part := first, firstPart
				if inc != batch.Stream {
					c = find(inc)
					part, v.Err = others.partFor(c)
				}
				if v.Err == nil {
					headers.Read(message.Header)
					part.pending = pending
					v.Unmet, v.Err = c.checkAtomic(part, batch.Slot+1+i, &message, headers, &p, command.ContentOf(&message, op))
					pending = part.pending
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

// otherParts holds the parts of an atomic batch for the streams besides the first. A batch for one stream
// allocates none.
type otherParts struct {
	first *Checker
	parts map[*Checker]*AtomicBatch
}

// partFor returns the part for a stream, or the reason why the batch cannot have messages for it. c is
// nil for a stream that is gone.
func (o *otherParts) partFor(c *Checker) (*AtomicBatch, *server.ApiError) {
	if part := o.parts[c]; part != nil {
		return part, nil
	}
	if c == nil {
		return nil, server.NewJSStreamNotFoundError()
	}
	sameAccount := c.quota == o.first.quota
	if group := AtomicGroup(o.first.config); group == "" || group != AtomicGroup(c.config) || !sameAccount {
		return nil, notInGroup(o.first.config.Name, c.config.Name)
	}
	part := newPart()
	ram.SetIn(&o.parts, c, part)
	return part, nil
}

func newPart() *AtomicBatch { return &AtomicBatch{subjects: make(map[string]batchSubject)} }
