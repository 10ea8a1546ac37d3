package node

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"holdfast/mesh"
	"holdfast/node/internal/admin"
	"holdfast/protocol"
	"holdfast/wal"
)

// operator implements admin.Operator by running each command on the loop.
type operator struct{ node *Node }

func (o operator) PlanFound(without []string) (risk mesh.Risk, err error) {
	ended := o.node.call(func() { risk, err = o.node.member.PlanFound(without) })
	return risk, cmp.Or(ended, err)
}

func (o operator) Found(without []string) (err error) {
	ended := o.node.call(func() { err = o.node.member.Found(without) })
	return cmp.Or(ended, err)
}

func (o operator) PlanDiscard(store string) (risk mesh.Risk, err error) {
	ended := o.node.call(func() { risk, err = o.node.member.PlanDiscard(store) })
	return risk, cmp.Or(ended, err)
}

// Discard removes quarantined files outside the loop, because that can take long.
func (o operator) Discard(store string) (err error) {
	n := o.node
	var files []wal.Quarantined
	ended := n.call(func() { files, err = n.member.Discard(store) })
	if err = cmp.Or(ended, err); err != nil || len(files) == 0 {
		return err
	}
	return errors.Join(n.member.Remove(files), n.call(n.member.Removed))
}

// finalizeTimeout bounds the wait for the new level, and finalizePause is the time between two requests.
const (
	finalizeTimeout = 10 * time.Second
	finalizePause   = 100 * time.Millisecond
)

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
