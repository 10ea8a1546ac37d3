package publish

import (
	"cmp"
	"time"
)

// BatchLimits bound the batches that publishers may have open. Zero numbers mean
// the defaults, which are those of nats-server. Messages are counted for an
// atomic batch, and the total over all streams of the door.
type BatchLimits struct {
	Messages      int           // of an atomic batch; default 1,000, at most 20,000
	PerStream     int           // atomic batches; default 50
	Total         int           // atomic batches; default 1,000
	FastPerStream int           // fast-ingest batches; default 1,000
	FastTotal     int           // fast-ingest batches; default 50,000
	Timeout       time.Duration // without a message; default 10 s
	// Bytes of an atomic batch, whose messages have to fit into one entry of the
	// log. Default 64 MiB, which is also the largest message that NATS can carry.
	Bytes int
	// StagedBytes of all atomic batches together, also those of other doors of the Queue.
	// Default four times Options.MaxQueued.
	StagedBytes int
}

// maxBatchMessages leaves room for what else is in an entry of the log.
const maxBatchMessages = 20_000

// WithDefaults returns the limits with defaults in place of zeros. maxQueued is the bound of the queue in bytes.
func WithDefaults(l BatchLimits, maxQueued int) BatchLimits {
	l.Messages = cmp.Or(l.Messages, 1000)
	l.Messages = min(l.Messages, maxBatchMessages)
	l.PerStream = cmp.Or(l.PerStream, 50)
	l.Total = cmp.Or(l.Total, 1000)
	l.FastPerStream = cmp.Or(l.FastPerStream, 1000)
	l.FastTotal = cmp.Or(l.FastTotal, 50_000)
	l.Bytes = cmp.Or(l.Bytes, 64<<20)
	l.StagedBytes = cmp.Or(l.StagedBytes, 4*maxQueued)
	l.Timeout = cmp.Or(l.Timeout, 10*time.Second)
	return l
}

// maxBatchID is the length of the longest batch ID.
const maxBatchID = 64
