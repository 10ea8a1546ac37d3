package publish

import (
	"cmp"
	"time"
)

// BatchLimits bound the batches that publishers may have open. A zero number selects the default,
// which is that of nats-server. The totals count over all streams of an account.
type BatchLimits struct {
	Messages      int           // messages of an atomic batch; default 1,000, at most 20,000
	PerStream     int           // atomic batches; default 50
	Total         int           // atomic batches; default 1,000
	FastPerStream int           // fast-ingest batches; default 1,000
	FastTotal     int           // fast-ingest batches; default 50,000
	Timeout       time.Duration // longest time without a message; default 10 s
	// Bytes bounds an atomic batch, whose messages have to fit into one log entry. The default is 64
	// MiB, which is also the largest message that NATS can carry.
	Bytes int
	// StagedBytes bounds the uncommitted atomic batches of all accounts together. The default is four
	// times Options.MaxQueued.
	StagedBytes int
}

// maxBatchMessages leaves slots for the other commands of a log entry.
const maxBatchMessages = 20_000

// WithDefaults returns the limits with defaults in place of zeros. maxQueued is the bound of the queue
// in bytes.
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
