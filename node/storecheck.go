package node

import (
	"errors"
	"os"

	"holdfast/node/config"
	"holdfast/wal"
)

// CheckStore finds a store directory that Start would refuse with ErrRefused: one of another
// member, another cluster or a newer release, or one with foreign files. It changes nothing, and
// works while the node runs. Pass it to config.Load.
func CheckStore(cfg *config.Config) {
	if info, err := os.Stat(cfg.Store); err == nil && !info.IsDir() || cfg.Name == "" || cfg.Cluster.Name == "" {
		return // config.Load reports these
	}
	switch err := wal.CheckDir(cfg.Store, wal.Owner{Cluster: cfg.Cluster.Name, Member: cfg.Name}); {
	case errors.Is(err, os.ErrPermission):
		cfg.Note("store", "the store was not checked: %v; run the check as root or as the node's account", err)
	case err != nil:
		cfg.Complain("store", "store directory %s: %v", cfg.Store, err)
	}
}
