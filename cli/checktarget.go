package cli

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"

	"holdfast/cli/internal/site"
	"holdfast/internal/host/sitepath"
	"holdfast/internal/host/unit"
	"holdfast/node"
	"holdfast/node/config"
)

// checkTarget is the configuration that a check is about, and the node that runs with it.
type checkTarget struct {
	file      string
	overrides config.Overrides // they have the given file as a copy, unless it is the configuration itself
	monitor   string           // "" if there is no node to compare the files with
	unasked   error            // why a running node cannot be asked
}

// findTarget takes the file of --config, and that of --in-place-of, which may be "".
func findTarget(given, original string, flags config.Overrides) checkTarget {
	t := checkTarget{file: given}
	if original != "" {
		t.file = original
	}
	monitor, isRunning := config.RunningMonitor(t.file)
	switch beside := filepath.Join(filepath.Dir(original), site.ConfigFile); {
	case os.Getenv(stagedVariable) != "": // deploy compares in a step of its own, and has its own flags for the consent
		isRunning = false
	case flags.Store != "": // that is no edit of the node's files
		isRunning = false
	case original != "" && sitepath.IsFile(beside):
		t.file = beside
		monitor, isRunning = config.RunningMonitor(t.file)
	case original == "" && !isRunning && config.NeedsFilesOf(given, unit.ConfigFile), !isRunning && readsItself(unit.ConfigFile, original):
		t.file = unit.ConfigFile
		monitor, isRunning = config.RunningMonitor(t.file)
	}
	if isRunning {
		file, overrides, err := node.Origin(monitor)
		t.unasked = err
		if file != "" {
			t.file, t.overrides, t.monitor = file, overrides, monitor
		}
	}
	if original == "" && (given == t.file || sitepath.Same(given, t.file)) {
		t.file = given
	} else {
		t.overrides.Copy, t.overrides.Original = given, cmp.Or(original, t.file)
	}
	t.overrides.Store = cmp.Or(flags.Store, t.overrides.Store)
	t.overrides.StoreKeyFile = cmp.Or(flags.StoreKeyFile, t.overrides.StoreKeyFile)
	return t
}

// readsItself reports whether a configuration names a file that the node reads, and not its NATS server. Mosquitto's files are such
// files, and may lie in another directory.
func readsItself(file, original string) bool {
	cfg, err := config.Peek(file)
	if err != nil {
		return false
	}
	for _, path := range cfg.NamedFiles() {
		isOriginal := filepath.Base(path) == filepath.Base(original) && sitepath.Same(filepath.Dir(path), filepath.Dir(original))
		if isOriginal && path != cfg.NATS.Include {
			return true
		}
	}
	return false
}

// checkCopyIsRead refuses a check that would pass without a look at the given file.
func (t checkTarget) checkCopyIsRead(cfg *config.Config) {
	isRead := slices.Contains(cfg.Files(), t.overrides.Copy)
	for _, path := range cfg.NamedFiles() {
		isRead = isRead || path == t.overrides.Copy
	}
	if t.overrides.Copy != "" && !isRead {
		cfg.Complain("", "--in-place-of %s: no TOML file of the configuration names that file", t.overrides.Original)
	}
}

// besideOriginal returns a path for a copy in nats-server's syntax, from which its relative includes find what lies
// beside the original. The NATS server reads those itself. The caller removes the path's directory.
func besideOriginal(file, original string) (string, error) {
	from, err := filepath.Abs(filepath.Dir(original))
	if err != nil {
		return "", err
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp("", "holdfast-check-")
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, filepath.Base(original))
	err = os.WriteFile(path, text, 0o600)
	entries, _ := os.ReadDir(from) // the check reports an include that is missing
	for _, entry := range entries {
		if err == nil && entry.Name() != filepath.Base(original) {
			err = os.Symlink(filepath.Join(from, entry.Name()), filepath.Join(dir, entry.Name()))
		}
	}
	if err != nil {
		os.RemoveAll(dir)
	}
	return path, err
}

// throughInclude takes the result of besideOriginal. If nats.include is a neighbour of the original, and may include it, it
// returns the paths with which the server reads the copy that way.
func throughInclude(file, copied, original string) (string, string) {
	cfg, err := config.Peek(file, "nats.include")
	if err != nil || !sitepath.IsFile(original) || !sitepath.Same(filepath.Dir(cfg.NATS.Include), filepath.Dir(original)) {
		return copied, original
	}
	return filepath.Join(filepath.Dir(copied), filepath.Base(cfg.NATS.Include)), cfg.NATS.Include
}
