package machine

import (
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/schema"
)

// Limits are what the configuration of the node allows. They are applied
// before a command is proposed, never by Apply: nodes may differ in them.
type Limits struct {
	MaxAckPending   int           // of a consumer; 0: no limit
	MaxRequestBatch int           // of a pull consumer; 0: no limit
	Duplicates      time.Duration // largest duplicate window; 0: no limit
}

// maxSubjects and maxSubjectBytes bound the subjects of a stream, the filters of a consumer,
// and the filters of a stream's sources: each is compared with the others while everybody
// waits.
const (
	maxSubjects     = 1000
	maxSubjectBytes = 64 << 10
)

// maxSubject bounds each of them, in bytes: servers tell each other of a subscription in one
// line, and cut the connection when it is longer than 64 KiB.
const maxSubject = 32 << 10

// checkSubjects holds a list to these bounds; what says whose it is.
func checkSubjects(what string, subjects []string) *server.ApiError {
	size := 0
	for _, subject := range subjects {
		if len(subject) > maxSubject {
			return invalidStream("one of %s has %d bytes, maximum allowed is %d", what, len(subject), maxSubject)
		}
		size += len(subject)
	}
	if len(subjects) > maxSubjects || size > maxSubjectBytes {
		return invalidStream("%s may be %d with %d bytes together, not %d with %d: use wildcards", what, maxSubjects, maxSubjectBytes, len(subjects), size)
	}
	return nil
}

// validAssetName says whether a stream or consumer may be called that
// (isValidAssetName of the NATS server).
func validAssetName(name string) bool {
	return name != "" && !strings.ContainsAny(name, " \t\r\n\f.*>\\/")
}

func metadataSize(metadata map[string]string) int {
	size := 0
	for key, value := range metadata {
		size += len(key) + len(value)
	}
	return size
}

// setLevel notes in the metadata which API level the asset needs, and takes
// out what a server only adds to answers (setStaticStreamMetadata of the NATS
// server).
func setLevel(metadata map[string]string, level int) map[string]string {
	metadata = maps.Clone(metadata)
	if metadata == nil {
		metadata = make(map[string]string)
	}
	delete(metadata, schema.MetadataServerVersion)
	delete(metadata, schema.MetadataServerLevel)
	metadata[schema.MetadataRequiredLevel] = strconv.Itoa(level)
	return metadata
}

func streamLevel(c *server.StreamConfig) int {
	level := 0
	if c.AllowMsgTTL || c.SubjectDeleteMarkerTTL > 0 {
		level = 1
	}
	if c.AllowMsgCounter || c.AllowAtomicPublish || c.AllowMsgSchedules || c.PersistMode == server.AsyncPersistMode {
		level = 2
	}
	if c.AllowBatchPublish {
		level = 4
	}
	return level
}

func consumerLevel(c *server.ConsumerConfig) int {
	level := 0
	if c.PauseUntil != nil && !c.PauseUntil.IsZero() {
		level = 1
	}
	if c.PriorityPolicy != server.PriorityNone || c.PinnedTTL != 0 || len(c.PriorityGroups) > 0 {
		level = 1
	}
	if c.AckPolicy == server.AckFlowControl {
		level = 4
	}
	return level
}
