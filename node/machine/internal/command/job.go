package command

import "holdfast/protocol"

// OpAckJob applies to the next publish or OpAtomic. Its body has the incarnation of the consumer, the sequence and the
// timestamp. It needs cluster level 8.
const OpAckJob Opcode = 176

// Job is a message that a consumer has delivered to a worker.
type Job struct {
	Consumer  Incarnation
	Seq       uint64 // in the stream
	Timestamp int64  // of the message, as in the reply subject of its delivery
}

// AckJob declares that the publish or the atomic batch which the caller must add next is the result of a job. The result
// is stored and the job is acknowledged, or neither happens. A preface comes after this command. It needs cluster level 8.
func (b *Batch) AckJob(j Job) int {
	return b.add(OpAckJob, fields(j.Consumer.append(nil)).number(j.Seq).number(uint64(j.Timestamp)))
}

// ReadJob decodes the body of an OpAckJob. A malformed body gives a job of no consumer.
func ReadJob(body *protocol.Reader) Job {
	j := Job{Consumer: ReadIncarnation(body), Seq: body.Uvarint(), Timestamp: int64(body.Uvarint())}
	if body.Failed() || len(body.Rest) > 0 {
		return Job{}
	}
	return j
}
