package node

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"holdfast/node/internal/admin"
	"holdfast/protocol"
)

// finalizeTimeout bounds the wait for the new level, and finalizePause is the time between two requests.
const (
	finalizeTimeout = 10 * time.Second
	finalizePause   = 100 * time.Millisecond
)

// describeUpgrade adds the levels to a status.
func (n *Node) describeUpgrade(s *Status) {
	s.MaxLevel = protocol.MaxLevel
	for i := range s.Members {
		if m := &s.Members[i]; m.Name == s.Name {
			m.MaxLevel = s.MaxLevel
		} else {
			m.MaxLevel = n.environment.LevelOf(m.Name)
		}
	}
	if n.member.Identity().Lineage.Blank() {
		return
	}
	// A store's level is ahead of the state's while a finalization is in progress, and after a start.
	if s.Level = n.member.Machine().Level(); max(s.Level, n.member.Store().Level()) < s.MaxLevel {
		s.Upgrade = &admin.UpgradeStatus{Ready: true, Features: admin.FeaturesAbove(s.Level)}
		if err := n.member.UpgradeObstacle(); err != nil {
			s.Upgrade.Ready, s.Upgrade.Obstacle = false, err.Error()
		}
	}
}

func (o operator) PlanFinalize() (plan string, err error) {
	n := o.node
	ended := n.call(func() {
		level := n.member.Machine().Level()
		if plan = admin.FinalizePlan(level); level < protocol.MaxLevel {
			err = n.member.UpgradeObstacle()
		}
	})
	return plan, cmp.Or(ended, err)
}

// Finalize returns once this node has applied the new level.
func (o operator) Finalize() error {
	n, requested := o.node, false
	for deadline := time.Now().Add(finalizeTimeout); ; time.Sleep(finalizePause) {
		var done bool
		var obstacle error
		ended := n.call(func() {
			if done = n.member.Machine().Level() >= protocol.MaxLevel; !done {
				obstacle = n.member.Finalize()
			}
		})
		switch {
		case done:
			return nil
		case !requested && cmp.Or(ended, obstacle) != nil:
			return cmp.Or(ended, obstacle)
		case ended != nil || time.Now().After(deadline):
			cause := cmp.Or(ended, obstacle, errors.New("the leader has not confirmed it; `holdfast upgrade` on the leader says why"))
			return fmt.Errorf("the upgrade may or may not be finalized, so do not go back before `holdfast upgrade` shows the level on every node: %w", cause)
		}
		requested = true
	}
}
