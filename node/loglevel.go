package node

import (
	"log/slog"

	"holdfast/node/config"
)

// logLevelStep reloads log.level, if the handler of the node's logger has a SetLevel method.
func (n *Node) logLevelStep() reloadStep {
	step := reloadStep{prepare: func(*config.Config) (func() error, error) { return nil, nil }}
	if handler, ok := n.logger.Handler().(interface{ SetLevel(slog.Level) }); ok {
		step.keys = []string{"log.level"}
		step.prepare = func(next *config.Config) (func() error, error) {
			return func() error { handler.SetLevel(next.Log.MinLevel()); return nil }, nil
		}
	}
	return step
}
