package admin

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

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

// String says what the operator does next.
func (u *UpgradeStatus) String() string {
	if u.Ready {
		return "the upgrade is ready to be finalized: run `holdfast upgrade --finalize` when you no longer need to go back"
	}
	return "the upgrade cannot be finalized yet: " + u.Obstacle
}

// FinalizePlan describes the effect and the risk of a finalization in a cluster of that level.
func FinalizePlan(level int) string {
	return fmt.Sprintf("The cluster will go to level %d:\n%sTHERE IS NO WAY BACK: older releases will refuse the stores and new backups, and the cluster will refuse their nodes.\n",
		protocol.MaxLevel, bullets(FeaturesAbove(level)))
}

func bullets(lines []string) string {
	var b strings.Builder
	for _, line := range lines {
		fmt.Fprintf(&b, "  - %s\n", line)
	}
	return b.String()
}

// PrintUpgrade asks a node's monitor for the cluster's level and the members' releases, and prints them.
func PrintUpgrade(w io.Writer, monitor string) error {
	s, err := fetchLevels(monitor)
	if err == nil {
		_, err = io.WriteString(w, s.describeUpgrade())
	}
	return err
}

// RequestFinalize asks a node to finalize the upgrade, if confirm accepts the node's description of
// the effect and the risk. It does nothing if the cluster has the node's highest level already.
func RequestFinalize(w io.Writer, monitor string, confirm func(risk string) bool) error {
	s, err := fetchLevels(monitor)
	if err != nil {
		return err
	}
	if s.Level == s.MaxLevel {
		_, err = fmt.Fprintf(w, "nothing to finalize: the cluster has level %d, the highest of this release\n", s.Level)
		return err
	}
	return runCommand(w, monitor, "/upgrade", nil, confirm)
}

func fetchLevels(monitor string) (*Status, error) {
	s, err := fetchStatus(monitor)
	if err == nil && s.MaxLevel < protocol.MaxLevel {
		err = fmt.Errorf("the node at %s still runs an older release (%s); restart it with the new binary", monitor, s.Version)
	}
	return s, err
}

func (s *Status) describeUpgrade() string {
	var b strings.Builder
	if s.Level == 0 {
		fmt.Fprintf(&b, "cluster %s: level unknown, because %s has not joined yet\n", s.Cluster, s.Name)
	} else {
		fmt.Fprintf(&b, "cluster %s: level %d\n", s.Cluster, s.Level)
	}
	b.WriteString("members:\n")
	for _, m := range s.Members {
		release, support := cmp.Or(m.Version, "unknown"), "not connected"
		if m.MaxLevel > 0 {
			support = fmt.Sprintf("supports level %d", m.MaxLevel)
		}
		fmt.Fprintf(&b, "  %-12s release %-20s %s\n", m.Name, release, support)
	}
	switch {
	case s.Upgrade != nil:
		fmt.Fprintf(&b, "finalizing raises the level to %d:\n%s%s\n", s.MaxLevel, bullets(s.Upgrade.Features), s.Upgrade)
	case s.Level == s.MaxLevel:
		b.WriteString("nothing to finalize: this is the highest level of this release\n")
	case s.Level > 0:
		fmt.Fprintf(&b, "the finalization has begun, and %s can no longer go back; it completes once all members run this release\n", s.Name)
	}
	return b.String()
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
