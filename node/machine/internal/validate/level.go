package validate

import (
	"maps"
	"strconv"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/schema"
)

// SetLevel returns a copy of the metadata with the required API level, and without the keys that a
// server adds only to responses (setStaticStreamMetadata of the NATS server).
func SetLevel(metadata map[string]string, level int) map[string]string {
	metadata = maps.Clone(metadata)
	if metadata == nil {
		metadata = make(map[string]string)
	}
	delete(metadata, schema.MetadataServerVersion)
	delete(metadata, schema.MetadataServerLevel)
	metadata[schema.MetadataRequiredLevel] = strconv.Itoa(level)
	return metadata
}

// KeepLevel copies the required API level from an older configuration, so that a repeated request
// compares equal (copyStreamMetadata of the NATS server).
func KeepLevel(metadata *map[string]string, old map[string]string) {
	level, ok := old[schema.MetadataRequiredLevel]
	if _, has := (*metadata)[schema.MetadataRequiredLevel]; !ok && !has {
		return
	}
	*metadata = maps.Clone(*metadata)
	if *metadata == nil {
		*metadata = make(map[string]string)
	}
	if ok {
		(*metadata)[schema.MetadataRequiredLevel] = level
	} else {
		delete(*metadata, schema.MetadataRequiredLevel)
	}
}

// StreamLevel returns the API level that a stream's features require.
func StreamLevel(c *server.StreamConfig) int {
	switch {
	case c.AllowBatchPublish:
		return 4
	case c.AllowMsgCounter || c.AllowAtomicPublish || c.AllowMsgSchedules || c.PersistMode == server.AsyncPersistMode:
		return 2
	case c.AllowMsgTTL || c.SubjectDeleteMarkerTTL > 0:
		return 1
	}
	return 0
}

// ConsumerLevel returns the API level that a consumer's features require.
func ConsumerLevel(c *server.ConsumerConfig) int {
	switch {
	case c.AckPolicy == server.AckFlowControl:
		return 4
	case c.PauseUntil != nil && !c.PauseUntil.IsZero(), c.PriorityPolicy != server.PriorityNone, c.PinnedTTL != 0, len(c.PriorityGroups) > 0:
		return 1
	}
	return 0
}
