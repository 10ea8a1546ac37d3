package recorder

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"

	"holdfast/internal/forecast"
	"holdfast/internal/host/atomicfile"
	"holdfast/node/config"
	"holdfast/node/recovery/record"
)

// The logins are noted beside the data that they protect, because the record can be replaced with the configuration, and
// release 1.1 drops them from it. The record has a copy, because a store can be lost and filled again.

// loginsFile has a name that package wal tolerates.
func loginsFile(cfg *config.Config) string { return filepath.Join(cfg.Store, "logins") }

// ReadLogins is NextStart.Logins for a member that does not run.
func ReadLogins(cfg *config.Config) forecast.Logins { return readLogins(cfg, OpenOffline(cfg)) }

func readLogins(cfg *config.Config, keeper *record.Keeper) (logins forecast.Logins) {
	if text, err := os.ReadFile(loginsFile(cfg)); err != nil || json.Unmarshal(text, &logins) != nil {
		return keeper.Logins()
	}
	return logins
}

// Logins returns what has protected the member's data.
func (n *NextStart) Logins() forecast.Logins { return *n.logins.Load() }

// SetLogins changes that, and waits some time for the disks.
func (n *NextStart) SetLogins(logins forecast.Logins) {
	n.logins.Store(&logins)
	n.keeper.SetLogins(logins)
	within(stopTimeout, func() {
		if err := n.saveLogins(); err != nil {
			n.logger.Warn("cannot note in the store's directory that logins protect its data", "error", err)
		}
		_ = n.keeper.Save() // the log and the status report a failure
	})
}

func (n *NextStart) saveLogins() error {
	n.savingLogins.Lock()
	defer n.savingLogins.Unlock()
	text, _ := json.Marshal(n.Logins()) // it has only numbers and booleans
	saved, err := os.ReadFile(loginsFile(n.config))
	if bytes.Equal(text, saved) || (err != nil && string(text) == "{}") {
		return nil
	}
	return atomicfile.Write(loginsFile(n.config), text, 0o600)
}
