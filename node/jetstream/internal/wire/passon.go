package wire

import (
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
)

// A stored message keeps the headers with which its publisher has steered the first stream. Another stream would take
// them for its own, and refuse the message or hold it back.

const (
	// ExpectedPrefix and BatchPrefix begin the conditions of a publish. They were met when the first stream stored it.
	ExpectedPrefix = "Nats-Expected-"
	BatchPrefix    = "Nats-Batch-"
	// JobPrefix begins the line of the job that a publish acknowledges. Only a copy, or an earlier release, has stored it.
	JobPrefix = natsheader.Ack + ":"
	// schedulePrefix begins the headers of a schedule, and those of a message that a schedule has published.
	schedulePrefix = "Nats-Schedule"
)

// WithoutConditions returns a header without the conditions of its publish.
func WithoutConditions(header []byte) []byte {
	if len(header) == 0 {
		return header
	}
	return AppendWithout(nil, header, ExpectedPrefix, BatchPrefix, JobPrefix)
}

// WithoutJob returns a header that acknowledges no job.
func WithoutJob(header []byte) []byte {
	if !natsheader.HasAck(header) {
		return header
	}
	return AppendWithout(nil, header, JobPrefix)
}

// RepublishedBy reports whether a message has come through a stream. Each stream that republishes it adds its own name.
func RepublishedBy(header []byte, stream string) bool {
	for s := natsheader.Scan(header); s.Next(); {
		if string(s.Name()) == server.JSStream && string(s.Value()) == stream {
			return true
		}
	}
	return false
}

// ForStream returns the header with which a stream stores a message of another stream as if it were published. It has no
// conditions, and only the instructions that the stream has turned on. A schedule names subjects of the first stream, and
// a stream takes Nats-Stream-Source only from its own sources.
func ForStream(header []byte, into *server.StreamConfig) []byte {
	if len(header) == 0 {
		return header
	}
	without := []string{ExpectedPrefix, BatchPrefix, JobPrefix, schedulePrefix, server.JSStreamSource + ":"}
	if !hasChosenRollups(into) {
		without = append(without, server.JSMsgRollup+":")
	}
	if !into.AllowMsgTTL {
		without = append(without, server.JSMessageTTL+":")
	}
	if !into.AllowMsgCounter {
		without = append(without, server.JSMessageIncr+":")
	}
	return AppendWithout(nil, header, without...)
}

// hasChosenRollups reports whether a stream is known to want the rollups of others. Schedules and delete markers turn
// rollups on for their own use, and the configuration does not show whether its author has asked for them too. A bucket
// always has.
func hasChosenRollups(config *server.StreamConfig) bool {
	isBucket := strings.HasPrefix(config.Name, "KV_")
	isImplied := config.AllowMsgSchedules || config.SubjectDeleteMarkerTTL > 0
	return config.AllowRollup && !config.DenyPurge && (isBucket || !isImplied)
}
