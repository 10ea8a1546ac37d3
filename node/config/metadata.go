package config

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"holdfast/internal/losscause"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/nakdelay"
	"holdfast/node/machine"
	"holdfast/node/serving/definition"
)

// The metadata keys that turn a feature on. JetStream takes any other key as plain text, so a misspelt
// key leaves the feature off in silence.
var (
	streamFeatures = []string{
		machine.AtomicGroupKey, machine.FollowDeletesKey, mqttlog.FeedKey, machine.ExpectEveryKey, machine.ExpectExceptKey,
		machine.RecordSenderKey, losscause.IntendedKey,
	}
	consumerFeatures = []string{machine.OrderedByKey, machine.DeadLetterKey, machine.AckInPublishKey, losscause.IntendedKey, nakdelay.Key}
)

// ownMetadata matches the keys that seem to be meant for Holdfast.
var ownMetadata = regexp.MustCompile(`(?i)^\s*holdfast[^a-z0-9]`)

// warnOfMetadata warns of the keys of a definition that look like those of a feature, and are not.
func (r *definitionReader) warnOfMetadata(d *definition.Written, metadata map[string]string) {
	known, others, otherKind := streamFeatures, consumerFeatures, "consumer"
	if d.Consumer != "" {
		known, others, otherKind = consumerFeatures, streamFeatures, "stream"
	}
	for _, key := range slices.Sorted(maps.Keys(metadata)) {
		hint := suggestion(foldKey(key), known)
		switch {
		case slices.Contains(known, key):
			continue
		case slices.Contains(others, key):
			hint = "; it belongs into the metadata of a " + otherKind
		case hint != "":
		case ownMetadata.MatchString(key):
			hint = fmt.Sprintf("; Holdfast reads only %s here", strings.Join(known, ", "))
		default:
			continue
		}
		r.warn(join(d.Path+".metadata", foldKey(key)), "%s: the metadata key %q has no effect%s", definition.Title(d.ObjectName), key, hint)
	}
}
