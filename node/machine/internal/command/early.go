package command

import (
	"slices"

	"holdfast/protocol"
)

// OpUnawaited has no body and changes nothing. From feature.EarlyDeliveries on.
const OpUnawaited Opcode = 23

// MarkUnawaited says that nobody waits for the commit of this batch, so the members may delay their syncs
// for a moment. The batch must have only acks and first deliveries. It needs cluster level 8.
func (b *Batch) MarkUnawaited() int { return b.add(OpUnawaited, nil) }

// IsUnawaited reports whether a batch has the mark of MarkUnawaited.
func IsUnawaited(batch []byte) bool {
	marked := false
	err := eachCommand(0, batch, func(_ int, op Opcode, _ protocol.Reader) error {
		switch op {
		case OpUnawaited:
			marked = true
		case OpAcks, OpDeliverNew, OpReceipts:
		default:
			return errOtherCommand
		}
		return nil
	})
	return marked && err == nil
}

// maxFootprintStreams bounds the streams that a Footprint names.
const maxFootprintStreams = 8

// Footprint says how the commands of a batch could change which new messages a consumer gets next.
type Footprint struct {
	// Unbounded says that the batch has a command that might change any stream or consumer. Each command
	// counts as one, unless note knows better.
	Unbounded bool
	// AckCommands is the number of commands with acks.
	AckCommands int

	streams [maxFootprintStreams]Incarnation // that get messages; zeros follow them
}

// Footprint describes the commands so far.
func (b *Batch) Footprint() *Footprint { return &b.footprint }

// Stores reports whether the batch has a message for a stream. The result means nothing if f is Unbounded.
func (f *Footprint) Stores(stream Incarnation) bool { return slices.Contains(f.streams[:], stream) }

func (f *Footprint) note(op Opcode) {
	switch op {
	case OpAcks:
		f.AckCommands++
	case OpDeliver, OpDeliverNew, OpReceipts, OpUnawaited, OpPrecondition, OpAtomic, OpSentBy, OpAckJob:
	default:
		f.Unbounded = true
	}
}

func (f *Footprint) notePublish(stream Incarnation) {
	for i, known := range &f.streams {
		if known == stream || known == 0 {
			f.streams[i] = stream
			return
		}
	}
	f.Unbounded = true
}
