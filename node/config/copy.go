package config

import (
	"path/filepath"
	"slices"

	"holdfast/internal/host/sitepath"
)

// Tools such as Ansible check a temporary copy before they install it. The copy must mean what it will mean in its
// place: its relative paths start there, and it has the same store and record.

// root returns the file with which the configuration begins.
func (s *source) root() sitepath.File { return s.orCopy(sitepath.Root(s.file)) }

// orCopy gives a file the path of its copy, if it has one. A copy of the whole configuration may have further files beside it.
func (s *source) orCopy(file sitepath.File) sitepath.File {
	o := s.overrides
	if o.Copy == "" {
		return file
	}
	beside := filepath.Join(filepath.Dir(o.Copy), file.Name)
	switch {
	case isSamePath(file.Path, o.Original):
		file.Path = o.Copy
	case isSamePath(s.file, o.Original) && filepath.IsLocal(file.Name) && sitepath.IsFile(beside):
		file.Path = beside
	}
	return file
}

// isSamePath also works for a file that is not installed yet.
func isSamePath(a, b string) bool {
	return sitepath.Same(a, b) || (filepath.Base(a) == filepath.Base(b) && sitepath.Same(filepath.Dir(a), filepath.Dir(b)))
}

// Origin returns the arguments of Load with which another process reads the file as this one has, whatever its working
// directory and its STATE_DIRECTORY are. The file is "" if there is none.
func (c *Config) Origin() (file string, overrides Overrides) {
	absolute := func(path string) string {
		if path != "" {
			path, _ = filepath.Abs(path) // it fails only without a working directory
		}
		return path
	}
	scratch := source{file: c.source.file, overrides: c.source.overrides} // for the notes of defaultStore
	overrides = c.source.overrides
	overrides.DefaultStore = absolute(scratch.defaultStore())
	overrides.Store, overrides.StoreKeyFile = absolute(overrides.Store), absolute(overrides.StoreKeyFile)
	overrides.Mosquitto = absolute(overrides.Mosquitto)
	return absolute(c.source.file), overrides
}

// NeedsFilesOf reports whether a configuration names a file by a relative path that is missing beside it, and that lies
// beside another configuration.
func NeedsFilesOf(file, other string) bool {
	if dir := filepath.Dir(other); !sitepath.Exists(dir) || sitepath.Same(dir, filepath.Dir(file)) {
		return false // reading a large file takes long
	}
	return slices.ContainsFunc(readWhatIsThere(file).source.named, func(named sitepath.File) bool {
		return !filepath.IsAbs(named.Name) && !sitepath.Exists(named.Path) && sitepath.IsFile(sitepath.Root(other).Find(named.Name).Path)
	})
}
