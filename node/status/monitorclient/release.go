package monitorclient

import (
	"cmp"
	"fmt"

	"holdfast/node/config"
	"holdfast/node/status/nodestatus"
	"holdfast/protocol"
)

// previousLevel is the highest level of the previous release.
const previousLevel = protocol.MaxLevel - 1

// fetchStatusFrom returns the status of a node, and an error unless its release supports a level.
func fetchStatusFrom(monitor string, level int) (*nodestatus.Status, error) {
	s, err := fetchStatus(monitor)
	if err == nil && s.MaxLevel < level {
		err = cmp.Or(checkMemberReleases(s), checkFinalized(monitor, s), fmt.Errorf("the node at %s still runs an older release (%s); restart it with the new binary", monitor, s.Version))
	}
	return s, err
}

// CheckUpgradePath returns an error if this release should not take the place of a running node in a rolling restart.
// The other members must run at least the previous release, and its upgrade must be finalized.
// A node that does not respond gives no error.
func CheckUpgradePath(monitor string) error {
	s, err := fetchStatus(monitor)
	if err != nil || len(s.Members) <= 1 {
		return nil
	}
	return cmp.Or(checkMemberReleases(s), checkFinalized(monitor, s))
}

// checkMemberReleases accepts a sole member of any release, because nothing has to run beside it.
func checkMemberReleases(s *nodestatus.Status) error {
	if len(s.Members) <= 1 {
		return nil
	}
	for _, m := range s.Members {
		isOwnTooOld := m.Name == s.Name && s.MaxLevel < previousLevel
		isTooOld := m.MaxLevel > 0 && m.MaxLevel < previousLevel // an absent member has no level
		if isOwnTooOld || isTooOld {
			return fmt.Errorf("the member %q runs holdfast %q, but this release runs only beside the one before it; "+
				"upgrade through each release in turn, or stop all members before you start this release", m.Name, m.Version)
		}
	}
	return nil
}

func checkFinalized(monitor string, s *nodestatus.Status) error {
	// A node of this release is upgraded already. A blank store has no level.
	if s.MaxLevel == previousLevel && s.Level > 0 && s.Level < previousLevel {
		return &UnfinalizedError{monitor, s}
	}
	return nil
}

// UnfinalizedError describes a node of the previous release whose cluster is below the level of that release.
type UnfinalizedError struct {
	monitor string
	status  *nodestatus.Status
}

func (e *UnfinalizedError) Error() string {
	s, command := e.status, "sudo holdfast upgrade --finalize"
	if e.monitor != config.DefaultMonitor {
		command += " --monitor " + e.monitor
	}
	return fmt.Sprintf("the cluster has level %d, because its upgrade to holdfast %s is not finalized, and one member of the next release would finalize it without a question; "+
		"before you restart a member with that release, take a backup, and run `%s` on %s, which raises the level to %d and cannot be undone",
		s.Level, s.Version, command, s.Name, s.MaxLevel)
}
