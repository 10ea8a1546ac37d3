package nodestatus

import (
	"slices"

	"holdfast/protocol"
)

// UpgradeStatus describes an upgrade that is not finalized.
type UpgradeStatus struct {
	// Ready is true if `holdfast upgrade --finalize` would be accepted. Otherwise Obstacle gives the
	// reason and the remedy.
	Ready    bool   `json:"ready"`
	Obstacle string `json:"obstacle,omitempty"`
	// Features are what finalizing turns on.
	Features []string `json:"features"`
}

// levelFeatures says what each level turns on. docs/operate/upgrade.md has the same lists.
var levelFeatures = [protocol.MaxLevel + 1][]string{
	3: {
		"dates follow within seconds when the members' clocks are set, and durations are not affected",
		"a scheduled message ends the schedule on its target subject",
		"consumers with the metadata holdfast.dead_letter move the messages that they have given up",
		"streams with the same metadata holdfast.atomic_group share their atomic batches",
	},
	4: {
		"the configuration can declare streams, consumers, buckets and object stores",
		"consumers with the metadata holdfast.ordered_by keep the messages of each key in order",
		"stores and backups get the formats of this release",
		"a corrupt message of which no member has a good copy is declared lost, and the stores stay in use",
		"old messages are packed in the background, and compressed if their stream has compression",
		"a power cut in the 10 s after the clocks were set forward does not make messages expire early",
		"sources skip nothing after a restore or a founding, and a mirror stops if its origin was recreated",
	},
}

// FeaturesAbove returns what a finalization turns on in a cluster of that level.
func FeaturesAbove(level int) []string { return slices.Concat(levelFeatures[level+1:]...) }
