package node

import (
	"errors"
	"os"

	"holdfast/node/config"
	"holdfast/wal"
)

// CheckStore finds a store directory that Start would refuse with ErrRefused: one of another
// member, another cluster or a newer release, one with foreign files, or one whose key is missing. It
// notes a store that Start would convert. It changes nothing, and works while the node runs. Pass it
// to config.Load.
func CheckStore(cfg *config.Config) {
	if info, err := os.Stat(cfg.Store); err == nil && !info.IsDir() || cfg.Name == "" || cfg.Cluster.Name == "" {
		return // config.Load reports these
	}
	checkBackupRecipients(cfg)
	owner := ownerOf(cfg)
	err := wal.CheckDir(cfg.Store, owner)
	checkStoreKeys(cfg, err == nil)
	switch {
	case errors.Is(err, os.ErrPermission):
		cfg.Note("store", "the store was not checked: %v; run the check as root or as the node's account", err)
	case err != nil:
		cfg.Complain("store", "store directory %s: %v", cfg.Store, err)
	case wal.NeedsConversion(cfg.Store, owner):
		cfg.Note("store", "THE NEXT START CONVERTS THE STORE in %s, and the release that wrote it cannot open it afterwards; "+
			"the conversion needs free space for a second copy; to keep a way back, copy the directory while the node is stopped", cfg.Store)
	}
}
