package command

import "holdfast/protocol"

// OpReassign has this body: the old account, the new account, and the incarnations of the streams.
const OpReassign Opcode = 144

// Reassignment moves streams from one account to another.
type Reassignment struct {
	From, To string
	Streams  []Incarnation
}

// Append encodes the reassignment.
func (r *Reassignment) Append(dst []byte) []byte {
	dst = protocol.AppendText(protocol.AppendText(dst, r.From), r.To)
	for _, stream := range r.Streams {
		dst = stream.append(dst)
	}
	return dst
}

// Read decodes the result of Append, which must be all that is left to read.
func (r *Reassignment) Read(in *protocol.Reader) {
	r.From = string(in.Bytes(in.Uvarint()))
	r.To = string(in.Bytes(in.Uvarint()))
	for len(in.Rest) > 0 && !in.Failed() {
		r.Streams = append(r.Streams, ReadIncarnation(in))
	}
}

// Reassign moves all the streams with their consumers, or none of them. It needs cluster level 5.
func (b *Batch) Reassign(r *Reassignment) int { return b.add(OpReassign, r.Append(nil)) }
