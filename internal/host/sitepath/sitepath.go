// Package sitepath finds the files that a member's configuration names, so that the same bytes are valid in a site's
// directory and on the member's machine.
//
// On the machine, one directory has all files. In a site's directory, the member's subdirectory has only its own
// files, and a name that it lacks means the shared file beside site.toml. So the site needs no links.
//
// A name such as ../common.toml leads out of the directory. Deploy gives the machine that file as
// _parent/common.toml, and such a copy counts before the original.
package sitepath

import (
	"path/filepath"
	"strings"

	"holdfast/internal/host/unit"
)

// SharedFile marks a site's directory.
const SharedFile = "site.toml"

// Parent stands for ".." in the name of a copy. No member can have this name.
const Parent = "_parent"

// File is a file that a configuration names. It may be missing.
type File struct {
	// Name is relative to the configuration's directory on the machine, or absolute.
	Name string
	// Path leads to the file from the working directory.
	Path string

	dir    string // of the configuration
	site   string // the site's directory above dir, or ""
	shared bool   // its ".." is the directory above site
}

// Root returns the file with which a configuration begins.
func Root(path string) File {
	dir := filepath.Dir(path)
	root := File{Name: filepath.Base(path), Path: path, dir: dir}
	above := filepath.Join(dir, "..")
	if root.Name != SharedFile && IsFile(filepath.Join(above, SharedFile)) && !unit.Reads(path) {
		root.site = above
	}
	return root
}

// Site returns the site's directory if the configuration is that of one of its members, and otherwise "".
func (f File) Site() string { return f.site }

// Find returns the file that f means by a path. In a site's directory, a path in the machine's /etc/holdfast means the
// file that the machine will get, if there is one.
func (f File) Find(written string) File {
	found := File{Name: filepath.Join(filepath.Dir(f.Name), written), dir: f.dir, site: f.site}
	if filepath.IsAbs(written) {
		found.Name = written
	}
	if !filepath.IsAbs(found.Name) {
		return found.search(f.shared)
	}
	found.Path = found.Name
	name, onMachine := strings.CutPrefix(found.Name, unit.ConfigDirectory()+"/")
	if onMachine && f.site != "" {
		here := File{Name: filepath.Clean(name), dir: f.dir, site: f.site}.search(f.shared)
		if IsFile(here.Path) {
			return here
		}
	}
	return found
}

// FindDirectory is Find for a directory. In a site's directory, both the member and the site may have a part of its files.
// The result has one path if there is no such directory.
func (f File) FindDirectory(written string) (paths []string) {
	found := f.Find(written)
	name := found.Name
	if f.site != "" {
		name = strings.TrimPrefix(name, unit.ConfigDirectory()+"/")
	}
	for _, dir := range []string{f.dir, f.site} {
		if path := filepath.Join(dir, Inside(name)); dir != "" && !filepath.IsAbs(name) && Exists(path) {
			paths = append(paths, path)
		}
	}
	if len(paths) == 0 {
		return []string{found.Path}
	}
	return paths
}

// search sets the path for a relative name.
func (f File) search(namedBySharedFile bool) File {
	dirs := []string{f.dir}
	if f.site != "" {
		dirs = append(dirs, f.site)
	}
	for _, dir := range dirs {
		f.Path = filepath.Join(dir, Inside(f.Name))
		if IsFile(f.Path) {
			f.shared = dir == f.site || f.isLinkToShared()
			return f
		}
	}
	f.Path = filepath.Join(f.site, f.Name)
	f.shared = namedBySharedFile && !filepath.IsLocal(f.Name) && IsFile(f.Path)
	if !f.shared {
		f.Path = filepath.Join(f.dir, f.Name)
	}
	return f
}

// isLinkToShared recognises the links that release 0.5 made.
func (f File) isLinkToShared() bool {
	return f.site != "" && Same(f.Path, filepath.Join(f.site, f.Name))
}

// Inside returns the name that a file has below the machine's directory.
func Inside(name string) string {
	if rest, leaves := strings.CutPrefix(name, "../"); leaves {
		return Parent + "/" + Inside(rest)
	}
	return name
}

// Outside is the inverse of Inside.
func Outside(name string) string {
	if rest, copied := strings.CutPrefix(name, Parent+"/"); copied {
		return "../" + Outside(rest)
	}
	return name
}
