package site

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"holdfast/internal/host/shell"
	"holdfast/internal/host/sitepath"
)

// A directory travels by scp, zip and git. These lose file modes, and may turn the links of release 0.5 into copies.
// Such a copy hides the shared file from its member, so that edits of the shared file would never arrive.

// LostLinks reports whether a member's links have become copies. No member has a site.toml of its own.
func (s *Site) LostLinks(m Member) bool {
	return s.Secure && sitepath.Exists(m.path(SharedFile)) && !sitepath.Same(m.path(SharedFile), s.path(SharedFile))
}

// copiesOf returns the names of a member's files that hide a shared file. site.toml comes last, because it marks the
// work as unfinished.
func (s *Site) copiesOf(m Member) ([]string, error) {
	paths := map[string]string{}
	if err := s.listOwn(m, "", paths); err != nil {
		return nil, err
	}
	maps.DeleteFunc(paths, func(name, path string) bool {
		return name == SharedFile || !sitepath.Exists(s.path(name)) || sitepath.Same(path, s.path(name))
	})
	return append(slices.Sorted(maps.Keys(paths)), SharedFile), nil
}

// planCopies removes the copies that are like their shared files. Only the operator can tell which of two different
// versions is right.
func (s *Site) planCopies() (steps []Step, err error) {
	var different, all []string
	named := s.NamedFiles()
	for _, m := range s.Members {
		if !s.LostLinks(m) {
			continue
		}
		names, err := s.copiesOf(m)
		if err != nil {
			return nil, err
		}
		var files []file
		for _, name := range names {
			link := sitepath.LinkToShared(name)
			copied, _ := os.ReadFile(m.path(name))
			shared, err := os.ReadFile(s.path(name))
			if err != nil {
				return nil, err
			}
			if !bytes.Equal(copied, shared) && string(copied) != link { // git may write a link as its text
				different = append(different, m.path(name))
			}
			standard := slices.Contains([]string{SharedFile, NATSFile, SecretFile, AuthorityFile}, name)
			if standard || slices.Contains(named, m.path(name)) {
				link = "" // the member finds the shared file without it
			}
			files = append(files, file{path: m.path(name), removes: true, target: link})
			all = append(all, shell.Path(m.path(name)))
		}
		text := fmt.Sprintf("replace the copies of %s in %s by the shared files", strings.Join(names, ", "), m.Dir)
		steps = append(steps, Step{Member: m.Name, Text: text, files: files})
	}
	if len(different) > 0 {
		return nil, fmt.Errorf("links have become copies, which hide the shared files, and these differ from them: %s\n"+
			"move any edits of the copies into the shared files. Then delete the copies, except a file that is meant for one member:\n  rm %s",
			strings.Join(different, ", "), strings.Join(all, " "))
	}
	return steps, nil
}
