package node

import (
	"errors"

	"holdfast/internal/feature"
	"holdfast/node/config"
	"holdfast/node/internal/status/monitorclient"
	"holdfast/protocol"
)

// checkRunningRelease says what stands in the way of a restart with this release. A cluster that is not finalized gets only
// a warning, because the restart would work, and because a reload of the running node must pass the check too.
func checkRunningRelease(cfg *config.Config, monitor string) (level int) {
	level, err := monitorclient.CheckUpgradePath(monitor)
	if _, isUnfinalized := errors.AsType[*monitorclient.UnfinalizedError](err); isUnfinalized {
		cfg.Warn("", "%v", err)
	} else if err != nil {
		cfg.Complain("", "%v", err)
	}
	return level
}

// noteOldLevel is for a stopped member, whose store does not say which release the others run.
func noteOldLevel(cfg *config.Config, level int) {
	if len(cfg.Cluster.Members) > 1 && level < protocol.MaxLevel-1 {
		cfg.Note("", "the store has level %d, and this release runs only beside a finalized previous one; "+
			"if another member still runs the previous release, start this member with the previous release too, and run `sudo holdfast upgrade --finalize`", level)
	}
}

// unknownLevel is for a check that cannot read the store, and for a member that has yet to join.
const unknownLevel = 0

// unfinalizedNotes names the lines of a mosquitto.conf that do not work yet in a cluster of that level.
func unfinalizedNotes(cfg *config.Config, level int) (notes []string) {
	until := "until you run `holdfast upgrade --finalize`"
	if level == unknownLevel {
		until = "while `holdfast upgrade` shows a level below 10"
	}
	if file := cfg.Mosquitto(); file != nil && file.QueuesQoS0 && level < feature.QueuedQoS0 {
		notes = append(notes, "queue_qos0_messages has no effect "+until)
	}
	for _, b := range cfg.Bridges() {
		if b.HasOverruledTopic && level < feature.BlockPrefixes {
			notes = append(notes, "the bridge "+b.Name+" gives no prefixes to a message that also matches an earlier topic without them, "+until)
		}
	}
	return notes
}

func noteUnfinalized(cfg *config.Config, level int) {
	for _, note := range unfinalizedNotes(cfg, level) {
		cfg.Note("", "%s", note)
	}
}

// CheckWithoutStore takes the place of CheckStore where the store is not at hand. It notes what may not work before an upgrade is
// finalized. It is for the program's own commands.
func CheckWithoutStore(cfg *config.Config) { noteUnfinalized(cfg, unknownLevel) }

// levelOfBlank returns the level that a member with a blank store will get.
func levelOfBlank(cfg *config.Config) int {
	if len(cfg.Cluster.Members) > 1 {
		return unknownLevel
	}
	return protocol.MaxLevel
}

// logUnfinalized is noteUnfinalized for a start.
func (n *Node) logUnfinalized() {
	level := levelOfBlank(n.config)
	if !n.member.Identity().Lineage.Blank() {
		level = n.member.Store().Level()
	}
	for _, note := range unfinalizedNotes(n.config, level) {
		n.logger.Warn("check the configuration", "note", note)
	}
}
