package stan

import (
	"holdfast/internal/stanmap"
	"holdfast/internal/stanpb"
	"holdfast/node/internal/frontend"
	"holdfast/node/internal/header"
	"holdfast/node/machine"
)

// maxKeptBuffer is the largest buffer that the sender keeps after a batch, in bytes.
const maxKeptBuffer = 1 << 20

// sender sends the deliveries that the machine has decided. It also works on a node that has just
// stopped leading, for the batches that this node proposed.
type sender struct {
	*shared
	reader *frontend.Reader

	inbox, encoded []byte
}

// send sends an entry's deliveries to the subscriptions that the entry created, or else to all others.
func (s *sender) send(results *machine.Results, toNew bool) {
	for i := range results.StanDeliveries.List {
		d := &results.StanDeliveries.List[i]
		if isNew := d.To.Serial > uint64(results.Stamp); isNew != toNew {
			continue
		}
		stored, ok := s.reader.Read(d.Location)
		if !ok {
			return // the node gives up its store, and the next leader sends these messages again
		}
		message := stanpb.MsgProto{
			Sequence: d.Seq, Subject: d.To.Group.Channel.Name, Data: stored.Payload, Timestamp: d.Stamp,
			Redelivered: d.Redeliveries > 0, RedeliveryCount: d.Redeliveries,
		}
		if len(stored.Header) > 0 {
			message.Reply = stanmap.DecodeReply(header.Value(stored.Header, stanmap.ReplyField))
		}
		s.encoded = message.Append(s.encoded[:0])
		s.inbox = append(s.inbox[:0], d.To.Inbox...)
		s.Bus.Publish(s.inbox, nil, nil, s.encoded)
		s.Traffic.OutMsgs++
		s.Traffic.OutBytes += int64(len(s.encoded))
	}
	if cap(s.encoded) > maxKeptBuffer {
		s.encoded = nil
	}
}
