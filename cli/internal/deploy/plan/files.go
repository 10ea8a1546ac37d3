package plan

import (
	"maps"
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
	// An edited file that the site no longer has stays, like every file that deploy has not written.
	for _, path := range slices.Sorted(maps.Keys(c.Machine.Record.Files)) {
		_, wanted := c.Files[path]
		if (isConfig(path) || isStorageUnit(path)) && !wanted && c.Machine.Record.knows(path, c.Machine.Files[path].Hash) {
			c.Remove = append(c.Remove, path)
		}
	}
	return edits
}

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
