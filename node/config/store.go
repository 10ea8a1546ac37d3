package config

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"

	"holdfast/internal/host/container"
	"holdfast/internal/host/mounts"
	"holdfast/internal/host/sitepath"
	"holdfast/internal/host/unit"
	"holdfast/internal/mosquitto/conf"
)

// stateDirectory returns the directory that systemd makes for the service, or "". systemd tells only the
// service itself. A command that reads the service's file by hand must find the same directory.
func (s *source) stateDirectory() string {
	first, _, _ := strings.Cut(os.Getenv("STATE_DIRECTORY"), ":") // systemd separates several paths by colons
	if first == "" && unit.Reads(s.file) {
		return cmp.Or(s.imageStore, unit.StateDirectory)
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

// chooseStoreInImage lets the default store of the container image follow the mount for Mosquitto's data. The record follows the store.
// Every command reads the configuration, so all choose alike.
func (c *Config) chooseStoreInImage() {
	s := &c.source
	if !container.IsInside() || c.Store != unit.StateDirectory || os.Getenv("STATE_DIRECTORY") != "" {
		return
	}
	store, warning, err := container.ChooseStore(persistenceLocation(c.MQTT.Include))
	if err != nil {
		s.complain("store", "%v", err)
		return
	}
	if warning != "" {
		s.warn("store", "%s", warning)
	}
	c.Store, s.imageStore = store, store
	if warning != "" && mounts.IsAnonymousVolume(store) {
		s.volatileStore = "a new container will lose all data, because its volume has no name: " + warning +
			"; to keep the data, stop the container, and move it as docs/operate/container.md describes"
	}
}

// VolatileStore returns the warning of an image that keeps its store in an anonymous volume, although its operator has mounted
// a place for the data. It is "" for any other node.
func (c *Config) VolatileStore() string { return c.source.volatileStore }

// persistenceLocation takes mqtt.include. Without that, it reads the mounted file, because only a start has it on its command line.
func persistenceLocation(file string) string {
	if file == "" && sitepath.Exists(container.MosquittoFile()) {
		file = container.MosquittoFile()
	}
	if file == "" {
		file = container.OtherMosquittoFile()
	}
	if file == "" {
		return ""
	}
	parsed, _ := conf.Parse(file, &mosquittoFiles{source: &source{}, main: sitepath.Root(file)}) // readMosquitto reports the problems
	return parsed.DataDirectory
}

// checkStoreIsClear keeps a command from working on one store while the operator means the other.
func (s *source) checkStoreIsClear() {
	if s.strayStore != "" && sitepath.Exists(unit.StateDirectory) {
		s.complain("store", "store is not set, and both %s and the service's %s exist; set store to the one that you mean, or run the command in another directory",
			s.strayStore, unit.StateDirectory)
	}
}
