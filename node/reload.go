package node

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"holdfast/node/config"
)

// reloadStep applies one part of the configuration to a running node.
type reloadStep struct {
	// keys are the keys that the step applies. A change of a key that no step lists needs a restart.
	keys []string
	// prepare reads and checks all that the step needs, and changes nothing. It runs at every
	// reload, because a file that a key names may have changed. It returns the function that makes
	// the change, or nil if there is none. Neither runs on the loop.
	prepare func(next *config.Config) (apply func() error, err error)
}

// reloadSteps lists the steps in the order in which they are applied.
func (n *Node) reloadSteps() []reloadStep {
	return []reloadStep{
		n.logLevelStep(),
		n.natsStep(),
		n.membersStep(),
		n.fleetStep(),
	}
}

// Reload reads the node's configuration file again, and applies the keys that can change while
// the node runs. If the file has an error, nothing changes. Reload logs the outcome, and names the
// changed keys that need a restart. It must not be called on the loop.
func (n *Node) Reload() (err error) {
	n.reloading.Lock()
	defer n.reloading.Unlock()
	n.notify.Reloading()
	defer n.notify.Reloaded()
	defer func() { n.upkeep.reloads.finish(err) }()
	changes, pending, err := n.prepareReload()
	if err != nil {
		for line := range strings.Lines(err.Error()) {
			n.logger.Error("configuration not reloaded; nothing was changed", "error", strings.TrimSpace(line))
		}
		return err
	}
	n.upkeep.reloads.restartKeys = nil
	for _, apply := range changes {
		err = errors.Join(err, apply())
	}
	n.warnOfRestart(pending)
	if err != nil {
		n.logger.Error("configuration reloaded only in part", "error", err)
		return fmt.Errorf("reloaded only in part: %w", err)
	}
	n.logger.Info("configuration reloaded")
	return nil
}

// prepareReload returns the changes to make, and the keys that need a restart.
func (n *Node) prepareReload() (changes []func() error, pending []string, err error) {
	next, err := n.config.Reread(Check)
	if err != nil {
		return nil, nil, err
	}
	pending = n.config.ChangedKeys(next)
	for _, step := range n.reloadSteps() {
		apply, err := step.prepare(next)
		if err != nil {
			return nil, nil, err
		}
		if apply != nil {
			changes = append(changes, apply)
		}
		pending = slices.DeleteFunc(pending, func(key string) bool { return slices.Contains(step.keys, key) })
	}
	for _, note := range next.Notes() {
		if !note.Warning { // the server warns of the ports that are really open
			n.logger.Warn("check the configuration", "note", note)
		}
	}
	return changes, pending, nil
}

// warnOfRestart logs changed keys that need a restart, with further attributes, and keeps them for the status.
func (n *Node) warnOfRestart(keys []string, attributes ...any) {
	if len(keys) > 0 {
		n.upkeep.reloads.restartKeys = append(n.upkeep.reloads.restartKeys, keys...)
		n.logger.Warn("changed keys need a restart of this node to take effect", append([]any{"keys", strings.Join(keys, ",")}, attributes...)...)
	}
}

// reloadRecord keeps the outcome of the last reload for the status.
type reloadRecord struct {
	restartKeys []string // guarded by Node.reloading
	outcome     atomic.Pointer[reloadOutcome]
}

type reloadOutcome struct {
	failed      bool
	restartKeys []string
}

// finish publishes the outcome. A node without a file has nothing that an operator could correct.
func (r *reloadRecord) finish(err error) {
	failed := err != nil && !errors.Is(err, config.ErrNoFile)
	r.outcome.Store(&reloadOutcome{failed, slices.Compact(slices.Sorted(slices.Values(r.restartKeys)))})
}
