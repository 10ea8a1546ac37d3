package wal

import (
	"os"
	"path/filepath"

	"holdfast/wal/internal/directory"
)

// SaveWatchers keeps the node's list of watchers for its next start. The file is neither synced nor encrypted.
func (d *Dir) SaveWatchers(list []byte) error {
	return os.WriteFile(filepath.Join(d.path, directory.WatchersName), list, 0o600)
}

// TakeWatchers returns that list once, perhaps cut short. It returns nil if there is none, or if it cannot be read.
func (d *Dir) TakeWatchers() []byte {
	path := filepath.Join(d.path, directory.WatchersName)
	list, err := os.ReadFile(path)
	if err != nil || os.Remove(path) != nil {
		return nil
	}
	return list
}
