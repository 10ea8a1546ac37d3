package command

import "holdfast/protocol"

// OnlyAcks reports whether a batch has acks of consumers or subscriptions, and nothing else that
// changes the state.
func OnlyAcks(batch []byte) (only bool) {
	if len(batch) < HeaderSize {
		return false
	}
	for r := (protocol.Reader{Rest: batch[HeaderSize:]}); len(r.Rest) > 0; {
		op := Opcode(r.Byte())
		isAck := op == OpAcks || op == OpStanAcks
		if r.Bytes(r.Uvarint()); r.Failed() || !isAck && op != OpReceipts {
			return false
		}
		only = only || isAck
	}
	return only
}
