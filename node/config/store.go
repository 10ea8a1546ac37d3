package config

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"

	"holdfast/internal/host/sitepath"
	"holdfast/internal/host/unit"
)

// stateDirectory returns the directory that systemd makes for the service, or "". systemd tells only the
// service itself. A command that reads the service's file by hand must find the same directory.
func (s *source) stateDirectory() string {
	first, _, _ := strings.Cut(os.Getenv("STATE_DIRECTORY"), ":") // systemd separates several paths by colons
	if first == "" && unit.Reads(s.file) {
		return unit.StateDirectory
	}
	return first
}

// defaultStore returns the store of a configuration that names none.
func (s *source) defaultStore() string {
	if s.overrides.DefaultStore != "" {
		return s.overrides.DefaultStore
	}
	if os.Getenv("STATE_DIRECTORY") != "" || !unit.Reads(s.file) || !sitepath.Exists(DefaultStore) {
		return cmp.Or(s.stateDirectory(), DefaultStore)
	}
	// A node that was started by hand may have its data there, and must not lose sight of it.
	s.strayStore, _ = filepath.Abs(DefaultStore)
	s.warn("store", "store is not set, and %s exists, so this command uses it; the service uses %s; set store to the directory with your data",
		s.strayStore, unit.StateDirectory)
	return DefaultStore
}

// checkStoreIsClear keeps a command from working on one store while the operator means the other.
func (s *source) checkStoreIsClear() {
	if s.strayStore != "" && sitepath.Exists(unit.StateDirectory) {
		s.complain("store", "store is not set, and both %s and the service's %s exist; set store to the one that you mean, or run the command in another directory",
			s.strayStore, unit.StateDirectory)
	}
}
