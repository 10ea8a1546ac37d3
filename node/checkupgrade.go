package node

import (
	"errors"

	"holdfast/node/config"
	"holdfast/node/internal/status/monitorclient"
	"holdfast/protocol"
)

// checkRunningRelease says what stands in the way of a restart with this release. A cluster that is not finalized gets only
// a warning, because the restart would work, and because a reload of the running node must pass the check too.
func checkRunningRelease(cfg *config.Config, monitor string) {
	err := monitorclient.CheckUpgradePath(monitor)
	if _, isUnfinalized := errors.AsType[*monitorclient.UnfinalizedError](err); isUnfinalized {
		cfg.Warn("", "%v", err)
	} else if err != nil {
		cfg.Complain("", "%v", err)
	}
}

// noteOldLevel is for a stopped member, whose store does not say which release the others run.
func noteOldLevel(cfg *config.Config, level int) {
	if len(cfg.Cluster.Members) > 1 && level < protocol.MaxLevel-1 {
		cfg.Note("", "the store has level %d, and this release runs only beside a finalized previous one; "+
			"if another member still runs the previous release, start this member with the previous release too, and run `sudo holdfast upgrade --finalize`", level)
	}
}
