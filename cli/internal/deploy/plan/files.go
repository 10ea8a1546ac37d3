package plan

import (
	"maps"
	"path"
	"slices"
	"strings"
)

// Edit is a file that differs from the site's, and that deploy has not written.
type Edit struct {
	Member *Member
	Path   string
	Wanted File
	Found  Found
}

func isUnit(path string) bool { return strings.HasPrefix(path, UnitDirectory) }

// guards reports whether deploy looks for edits in a file. An archive also has the manual and an example.
func (c *Change) guards(path string) bool {
	_, ofMember := c.Member.Files[path]
	_, recorded := c.Machine.Record.Files[path]
	return ofMember || recorded || isUnit(path)
}

// compareFiles finds the files to write and to remove, and returns those that would lose an edit.
func (c *Change) compareFiles() (edits []Edit) {
	for _, path := range slices.Sorted(maps.Keys(c.Files)) {
		wanted := c.Files[path]
		found, exists := c.Machine.Files[path]
		_, ofMember := c.Member.Files[path]
		same := exists && found.Hash == wanted.Hash
		if !same || (ofMember && !found.Secured) {
			c.Write = append(c.Write, path)
		}
		if exists && !same && c.isEdited(path, found) {
			edits = append(edits, Edit{Member: c.Member, Path: path, Wanted: wanted, Found: found})
		}
	}
	for _, path := range slices.Sorted(maps.Keys(c.Machine.Record.Files)) {
		found, exists := c.Machine.Files[path]
		_, wanted := c.Files[path]
		isRemovable := isConfig(path) || isStorageUnit(path)
		switch {
		case wanted || !exists || !isRemovable:
		case c.Machine.Record.knows(path, found.Hash):
			c.Remove = append(c.Remove, path)
		case c.Member.Config.lists(path):
			// The node would go on reading this edited file. Elsewhere it stays, like every file that deploy has not written.
			c.Remove = append(c.Remove, path)
			if c.isEdited(path, found) {
				edits = append(edits, Edit{Member: c.Member, Path: path, Found: found})
			}
		}
	}
	return edits
}

func (c Config) lists(file string) bool { return slices.Contains(c.ListedDirectories, path.Dir(file)) }

func (c *Change) isEdited(path string, found Found) bool {
	if c.Member.Last.knows(path, found.Hash) { // it was fetched, and the site's file has changed again since
		return false
	}
	if _, recorded := c.Machine.Record.Files[path]; recorded {
		return !c.Machine.Record.knows(path, found.Hash) && !found.Default
	}
	return c.guards(path) && !found.Default
}

// changes reports whether a file gets another content.
func (c *Change) changes(path string) bool {
	wanted, ok := c.Files[path]
	return ok && wanted.Hash != c.Machine.Files[path].Hash
}
