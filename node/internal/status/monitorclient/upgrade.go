package monitorclient

import (
	"cmp"
	"fmt"
	"io"
	"net/url"
	"strconv"

	"holdfast/node/internal/status/nodestatus"
	"holdfast/protocol"
)

// PrintUpgrade asks a node's monitor for the cluster's level and the members' releases, and prints them.
func PrintUpgrade(w io.Writer, monitor string) error {
	s, err := fetchStatusFrom(monitor, protocol.MaxLevel)
	if err == nil {
		_, err = io.WriteString(w, nodestatus.UpgradeText(s))
	}
	return err
}

// RequestFinalize asks a node to finalize the upgrade, if confirm accepts the node's description of
// the effect and the risk. It does nothing if the cluster has the node's highest level already.
func RequestFinalize(w io.Writer, monitor string, allowLoss bool, confirm func(risk string) bool) error {
	s, err := fetchStatusFrom(monitor, protocol.MaxLevel)
	if err != nil {
		return err
	}
	if s.Level == s.MaxLevel {
		_, err = fmt.Fprintf(w, "nothing to finalize: the cluster has level %d, the highest of this release\n", s.Level)
		return err
	}
	return runCommand(w, monitor, "/upgrade", url.Values{"allow_loss": {strconv.FormatBool(allowLoss)}}, confirm)
}

// previousLevel is the highest level of the previous release.
const previousLevel = protocol.MaxLevel - 1

// fetchStatusFrom returns the status of a node whose release supports a level.
func fetchStatusFrom(monitor string, level int) (*nodestatus.Status, error) {
	s, err := fetchStatus(monitor)
	if err == nil && s.MaxLevel < level {
		err = cmp.Or(upgradeObstacle(s), fmt.Errorf("the node at %s still runs an older release (%s); restart it with the new binary", monitor, s.Version))
	}
	return s, err
}

// CheckUpgradePath returns an error if a node is in a cluster with a release that is older than the previous one. This
// release could not take its place in a rolling restart. A node that does not respond gives no error.
func CheckUpgradePath(monitor string) error {
	s, err := fetchStatus(monitor)
	if err != nil {
		return nil
	}
	return upgradeObstacle(s)
}

func upgradeObstacle(s *nodestatus.Status) error {
	for _, m := range s.Members {
		isOwnTooOld := m.Name == s.Name && s.MaxLevel < previousLevel
		isTooOld := m.MaxLevel > 0 && m.MaxLevel < previousLevel // an absent member has no level
		if len(s.Members) > 1 && (isOwnTooOld || isTooOld) {
			return fmt.Errorf("the member %q runs holdfast %q, but this release runs only beside the one before it; "+
				"upgrade through each release in turn, or stop all members before you start this release", m.Name, m.Version)
		}
	}
	return nil
}
