package migrateapi

import (
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// The steps, each with its request. All have a [Response].
const (
	Inspect   = "INSPECT"   // StreamRequest; changes nothing
	Sequences = "SEQUENCES" // SequencesRequest; changes nothing
	Begin     = "BEGIN"     // StreamRequest
	Store     = "STORE"     // records
	Remove    = "REMOVE"    // RemoveRequest
	Skip      = "SKIP"      // SkipRequest
	Consumer  = "CONSUMER"  // ConsumerRequest
	End       = "END"       // StreamRequest
)

// Endpoint is the part of a subject between $JS.API. and the step.
const Endpoint = "STREAM.MIGRATE"

// Subject returns the subject of a step for a stream.
func Subject(step, stream string) string { return "$JS.API." + Endpoint + "." + step + "." + stream }

// IncompleteKey is in the metadata of a stream between Begin and End.
const IncompleteKey = "holdfast.migration"

// MaxItems bounds the ranges of a RemoveRequest, and the unacknowledged messages of a ConsumerRequest.
const MaxItems = 5000

// StreamRequest describes the stream at the source.
type StreamRequest struct {
	Config  server.StreamConfig `json:"config"`
	Created time.Time           `json:"created"`
	// Positions is for End. It has, in the order of Config.Sources, a sequence of each origin that
	// the stream is known to have reached, or 0.
	Positions []uint64 `json:"positions,omitempty"`
}

// SequencesRequest asks for the sequences of the messages in a range that match one of the filters.
// An empty list of filters matches all.
type SequencesRequest struct {
	First   uint64   `json:"first"`
	Last    uint64   `json:"last"`
	Filters []string `json:"filters,omitempty"`
}

// RemoveRequest removes the messages in ascending ranges, each with its first and last sequence.
type RemoveRequest struct {
	Ranges [][2]uint64 `json:"ranges"`
}

// SkipRequest advances the last sequence over messages that the source has removed.
type SkipRequest struct {
	Last uint64    `json:"last"`
	Time time.Time `json:"time"` // of the last of them; zero if unknown
}

// ConsumerRequest replaces a consumer. Without a state, the consumer starts where its
// configuration says.
type ConsumerRequest struct {
	Config  *server.ConsumerConfig `json:"config"`
	State   *server.ConsumerState  `json:"state,omitempty"`
	Created time.Time              `json:"created"`
	// More says that the request only adds unacknowledged messages, with higher sequences than
	// those of the previous request.
	More bool `json:"more,omitempty"`
}

// Response is the response to every step.
type Response struct {
	server.ApiResponse
	State     *State   `json:"state,omitempty"`     // of Inspect and Begin
	Sequences []uint64 `json:"sequences,omitempty"` // of Sequences
	// Next, unless it is 0, is the sequence at which Sequences or Remove stopped early.
	Next uint64 `json:"next,omitempty"`
}

// State describes a stream at the target.
type State struct {
	Now time.Time `json:"now"` // the cluster's clock
	// Overlaps has the other streams that listen to a subject of the requested configuration.
	Overlaps []string `json:"overlaps,omitempty"`
	// Stream is nil if the stream does not exist. It has no cluster information.
	Stream *server.StreamInfo `json:"stream,omitempty"`

	MayBegin bool   `json:"may_begin"` // the stream has no messages of its own
	Migrated bool   `json:"migrated"`  // a migration has opened the stream at some time
	Open     bool   `json:"open"`      // a run has begun and not ended
	Copied   uint64 `json:"copied"`    // the last sequence that a migration assigned
	// Consumers has the names of the consumers that a migration created.
	Consumers []string `json:"consumers,omitempty"`
	// Conversion is set only for the MQTT gateway's stream of sessions.
	Conversion Conversion `json:"conversion,omitzero"`
}

// Conversion describes how the sessions of the MQTT gateway become those of the target's broker.
type Conversion struct {
	Running bool `json:"running,omitempty"`
	Waits   bool `json:"waits,omitempty"` // for space, memory or a repair
	// Overflowed is the client ID of the unused session whose queue has last dropped a message, and OverflowIndex is that log entry.
	Overflowed    string `json:"overflowed,omitempty"`
	OverflowIndex uint64 `json:"overflow_index,omitempty"`
}
