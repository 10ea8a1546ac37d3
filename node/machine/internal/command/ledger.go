package command

import (
	"encoding/binary"

	"holdfast/protocol"
)

// The opcodes about a stream's ledger, each with the fields of its body. They need cluster level 7.
const (
	OpRemoveInactive Opcode = 160 // incarnation of the consumer
	OpCountRefusals  Opcode = 161 // incarnation of the stream, four counts, and from level 8 on perhaps a fifth
	OpClearLossesOf  Opcode = 162 // incarnation of the stream, log index, name of the consumer
	OpNoteSmallPull  Opcode = 163 // incarnation of the consumer, bytes
)

// These opcodes need cluster level 8.
const (
	OpSentBy            Opcode = 164 // sender, four bytes: the number of the following publishes that it has sent
	OpNoteWaitingWorker Opcode = 165 // incarnation of the consumer
)

// Refusals counts the messages that a leader has refused before they reached the log, and of which nobody was told.
type Refusals struct {
	NoSpace, NoMemory, Overload, Rights uint64
	Headers                             uint64 // must be 0 below cluster level 8
}

// Sender says who has sent a message to a stream, and so who learns of a refusal.
type Sender uint8

const (
	// SenderClient gets the response. It has sent every publish of which no command says otherwise.
	SenderClient Sender = iota
	// SenderUnheard is a client that gets no response.
	SenderUnheard
	// SenderOutbox passes on a push delivery, an advisory, or a republished message that returns to a stream. It does so only once.
	SenderOutbox
	// SenderRepublisher is the outbox with a republished message. Its Nats-Msg-Id was meant for the first stream, and
	// another stream may use the same ID for another message. So the message is never a duplicate.
	SenderRepublisher

	// The commands of the other senders identify them, so no OpSentBy names these.

	// SenderSchedule fires once for each due time.
	SenderSchedule
	// SenderRetrying keeps its message, and tries again: a source, a mirror, a dead letter or a delete marker.
	SenderRetrying
)

// senderRun is the last OpSentBy of a Batch.
type senderRun struct {
	sender  Sender
	countAt int // offset of its count, or 0 for no command
	end     int // Batch.publishes after the last publish that it covers
}

// SentBy declares the sender of so many publishes, which the caller adds next with their prefaces. A run of publishes
// with one sender shares one command. It needs cluster level 8.
func (b *Batch) SentBy(sender Sender, publishes int) {
	run := &b.senders
	if run.countAt == 0 || run.sender != sender || run.end != b.publishes {
		if b.add(OpSentBy, []byte{byte(sender), 0, 0, 0, 0}) < 0 {
			return
		}
		*run = senderRun{sender: sender, countAt: len(b.data) - 4, end: b.publishes}
	}
	run.end += publishes
	count := b.data[run.countAt:]
	binary.LittleEndian.PutUint32(count, binary.LittleEndian.Uint32(count)+uint32(publishes))
}

// NoteWaitingWorker tells all members that a worker asks for messages, and that the consumer's own settings hold them
// back. It changes no replicated state, and needs cluster level 8.
func (b *Batch) NoteWaitingWorker(consumer Incarnation) int {
	return b.add(OpNoteWaitingWorker, consumer.append(nil))
}

// RemoveInactive is DeleteConsumer for a consumer that has reached its inactive threshold. Its open messages count as lost.
func (b *Batch) RemoveInactive(consumer Incarnation) int {
	return b.add(OpRemoveInactive, consumer.append(nil))
}

// CountRefusals adds refusals to a stream's ledger.
func (b *Batch) CountRefusals(stream Incarnation, r Refusals) int {
	body := fields(stream.append(nil)).number(r.NoSpace).number(r.NoMemory).number(r.Overload).number(r.Rights)
	if r.Headers > 0 {
		body = body.number(r.Headers)
	}
	return b.add(OpCountRefusals, body)
}

// ClearLossesOf is ClearLosses for one present or former consumer. The name "" stands for the stream's own losses
// and refusals.
func (b *Batch) ClearLossesOf(stream Incarnation, consumer string, index uint64) int {
	return b.add(OpClearLossesOf, protocol.AppendText(binary.AppendUvarint(stream.append(nil), index), consumer))
}

// NoteSmallPull tells all members that the consumer's next message exceeds a pull request for so many bytes. It
// changes no replicated state.
func (b *Batch) NoteSmallPull(consumer Incarnation, maxBytes int) int {
	return b.add(OpNoteSmallPull, binary.AppendUvarint(consumer.append(nil), uint64(maxBytes)))
}
