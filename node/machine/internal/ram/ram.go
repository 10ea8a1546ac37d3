// Package ram has the sizes from which the state machine estimates its RAM, and helpers that keep
// maps small. It has no state. Each component uses it to report its own share of the estimate.
//
// Maps and large slices count with their size right after they grew. The estimate therefore rises
// evenly, and the heap stays below it. BenchmarkMemory compares the two.
package ram

import (
	"maps"

	"github.com/nats-io/nats-server/v2/server"
)

// Estimated sizes in bytes.
const (
	// RowBytes is an upper bound for one message in a sealed block of the message index.
	RowBytes = 32
	// BlockBytes is a block without its rows. KeptRowsBytes is the row bitmap of a repacked block.
	BlockBytes, KeptRowsBytes = 640, 160
	// SubjectBytes is a subject in the list of the subject table. SubjectKeyBytes is one in its map.
	SubjectBytes, SubjectKeyBytes = 60, 61
	// IDBytes is a message ID in a page of the duplicate window. IDKeyBytes is one in its map.
	IDBytes, IDKeyBytes = 40, 92
	// DeliveryBytes is an unacknowledged delivery. TimerBytes is a timer.
	DeliveryBytes, TimerBytes = 40, 24
	// These are map elements: a schedule, a message that reached MaxDeliver, a fast-ingest batch,
	// a subject with replaced messages, and a prefix of subjects.
	ScheduleBytes, ExhaustedBytes, FastBatchBytes, ReplacedBytes, PrefixBytes = 92, 42, 256, 96, 61
	// OrderKeyBytes is a key of a consumer with order per key, without its name. HolderBytes is a message that
	// holds such a key.
	OrderKeyBytes, HolderBytes = 141, 42
	// UncountedConsumerBytes is what ConsumerBytes lacks for the subscriptions of a consumer with acks.
	UncountedConsumerBytes = 3760

	// streamBytes and consumerBytes include the state that the leader's front end keeps.
	streamBytes, consumerBytes = 3072, 2560
	// patternBytes is a subject of a stream, with its subscription in the NATS server.
	// filterBytes is a filter of a consumer.
	patternBytes, filterBytes = 2560, 320
	// A configuration exists three times: decoded, as JSON, and as the copy in a checkpoint.
	configCopies, metadataKeyBytes = 3, 96
)

// MaxIdleElements is the largest capacity that an emptied list keeps for reuse.
const MaxIdleElements = 16_384

// TextBytes is an upper bound for the bytes that the allocator uses for a string of that length.
func TextBytes(length int) int64 { return int64(length+length/8+15) &^ 15 }

// StreamBytes estimates a stream without messages. Encoded is the length of c as JSON.
func StreamBytes(c *server.StreamConfig, encoded int) int64 {
	return int64(streamBytes + configCopies*encoded + len(c.Metadata)*metadataKeyBytes + (len(c.Subjects)+len(c.Sources))*patternBytes)
}

// ConsumerBytes estimates a consumer without deliveries. Encoded is the length of c as JSON.
func ConsumerBytes(c *server.ConsumerConfig, encoded int) int64 {
	filters := len(c.FilterSubjects) + min(len(c.FilterSubject), 1)
	return int64(consumerBytes + configCopies*encoded + len(c.Metadata)*metadataKeyBytes + filters*filterBytes)
}

// SetIn sets a value in a map, and creates the map if it is nil. A feature that a stream does not
// use therefore costs no map.
func SetIn[K comparable, V any](m *map[K]V, key K, value V) {
	if *m == nil {
		*m = make(map[K]V)
	}
	(*m)[key] = value
}

// A Go map keeps the memory of its largest size. Shrunk copies a map that had more than minShrink
// elements when a quarter of them is left. It waits until at most maxShrink are left, because a
// larger copy would delay the entry.
const minShrink, maxShrink = 1024, 1 << 16

// Shrunk returns m or a smaller copy of m. It sets *peak to the number of elements for which the
// returned map holds memory.
func Shrunk[K comparable, V any](m map[K]V, peak *int) map[K]V {
	if m == nil {
		*peak = 0
	}
	if *peak = max(*peak, len(m)); *peak <= minShrink || len(m) > min(*peak/4, maxShrink) {
		return m
	}
	small := make(map[K]V, len(m)) // maps.Clone would keep the size
	maps.Copy(small, m)
	*peak = len(m)
	return small
}
