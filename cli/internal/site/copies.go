package site

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"holdfast/internal/host/shell"
	"holdfast/internal/host/sitepath"
	"holdfast/internal/host/unit/unitpath"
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

// secretPatterns match the files with keys and passwords, in the form of a .gitignore.
var secretPatterns = []string{"/" + AuthorityDir + "/", "/" + ClientsDir + "/", "/" + InvitationsDir + "/", "/" + HubFile, "*.secret", "*.key"}

// IsSecret reports whether git leaves out the file with this name in the site's directory, or in that of a member.
func IsSecret(name string) bool {
	return slices.ContainsFunc(secretPatterns, func(pattern string) bool {
		matches, _ := filepath.Match(pattern, filepath.Base(name))
		inDirectory := strings.HasSuffix(pattern, "/") && strings.HasPrefix("/"+name, pattern)
		return matches || inDirectory || "/"+name == pattern
	})
}

// Explain adds the remedy to an error that says that a deployed directory lacks a key, as a git clone does.
func Explain(dir string, err error) error {
	if err == nil || !sitepath.Exists(filepath.Join(dir, HistoryFile)) {
		return err
	}
	for _, match := range missingFile.FindAllStringSubmatch(err.Error(), -1) {
		if name := filepath.Base(match[1]); IsSecret(name) {
			return fmt.Errorf("%w\ngit leaves out keys and passwords; `holdfast deploy --fetch --from HOST` copies those that the machines have", err)
		}
	}
	return err
}

var missingFile = regexp.MustCompile(`(\S+): no such file`)

// Ignore keeps the keys and passwords of a directory out of git. It adds to a .gitignore that exists.
func Ignore(dir string) error {
	path := filepath.Join(dir, ".gitignore")
	text, err := os.ReadFile(path)
	if err != nil && !os.IsNotExist(err) {
		return err
	}
	// A member's .deployed has the hashes of its secrets, and a previous version may be one of a secret.
	lines := slices.DeleteFunc(slices.Concat(secretPatterns, []string{unitpath.RecordName, "*" + BackupSuffix}), func(line string) bool {
		return slices.Contains(strings.Fields(string(text)), line)
	})
	if len(lines) == 0 {
		return nil
	}
	if len(text) > 0 {
		text = append(text, '\n')
	}
	text = fmt.Appendf(text, "# Holdfast's keys and passwords. docs/operate/operations.md says how to share them.\n%s\n", strings.Join(lines, "\n"))
	return file{path: path, content: text, mode: public}.write()
}

// planModes closes the secrets that everybody may read. A node would refuse them.
func (s *Site) planModes() []Step {
	paths := s.NamedFiles()
	dirs := []string{s.path(AuthorityDir), s.path(ClientsDir), s.path(InvitationsDir)}
	for _, m := range s.Members {
		dirs = append(dirs, m.Dir)
	}
	for _, dir := range dirs {
		entries, _ := os.ReadDir(dir)
		for _, entry := range entries {
			paths = append(paths, filepath.Join(dir, entry.Name()))
		}
	}
	const tooOpen fs.FileMode = 0o027
	var files []file
	for _, path := range paths {
		name, _ := filepath.Rel(s.Dir, path)
		info, err := os.Stat(path)
		if err == nil && info.Mode().IsRegular() && info.Mode()&tooOpen != 0 && IsSecret(name) {
			files = append(files, file{path: path, mode: private, modeOnly: true})
		}
	}
	if len(files) == 0 {
		return nil
	}
	return []Step{{Text: "close the keys and passwords in " + s.Dir + " to other users", files: files}}
}
