package config

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/BurntSushi/toml"

	"holdfast/internal/host/sitepath"
)

// includeKey is the top-level key that names further TOML files.
const includeKey = "include"

// sourceFile is one of the files of a configuration. Lines are numbered through all files, in the order in which
// they were read. So one number places a key, and tells which of two keys comes later.
type sourceFile struct {
	sitepath.File
	linesBefore int
}

// Files returns the TOML files that were read: first the given one, and then those that it includes.
func (c *Config) Files() []string {
	paths := make([]string, len(c.source.files))
	for i, file := range c.source.files {
		paths[i] = file.Path
	}
	return paths
}

// NamedFiles returns the paths of the includes, keys and other files that the TOML files name, also of missing ones.
// Each stands under its name: the path from the configuration's directory on the member's machine, or an absolute
// path. The two differ in a site's directory, where the members share files.
func (c *Config) NamedFiles() map[string]string {
	paths := map[string]string{}
	for _, file := range c.source.named {
		paths[file.Name] = file.Path
	}
	return paths
}

// locate returns the file and the line in it for a line of all files. Line 0 is unknown.
func (s *source) locate(line int) (file string, lineInFile int) {
	f := s.fileOf(line)
	return f.Path, max(line-f.linesBefore, 0)
}

func (s *source) fileOf(line int) sourceFile {
	for _, f := range slices.Backward(s.files) {
		if line > f.linesBefore {
			return f
		}
	}
	return sourceFile{File: s.root()}
}

// find returns the file that another file means by a path, and notes it.
func (s *source) find(from sitepath.File, written string) sitepath.File {
	file := s.orCopy(from.Find(written))
	other := slices.IndexFunc(s.named, func(f sitepath.File) bool { return f.Name == file.Name && f.Path != file.Path })
	if other >= 0 {
		text := fmt.Sprintf("%s and %s would be one file on the machine; rename one", s.named[other].Path, file.Path)
		s.shape = append(s.shape, Problem{File: from.Path, Text: text})
	}
	s.named = append(s.named, file)
	return file
}

// merger reads a file and its includes into one tree. Tables are joined, and lists of tables are concatenated. Any
// other key may be set in one file only, so no file can silently override another.
type merger struct {
	source  *source
	tree    map[string]any
	lines   int           // of the files so far
	visited []os.FileInfo // the files so far
	failed  bool          // a file is not TOML, or cannot be found
}

// add reads the text of one file, and then the files that it includes.
func (m *merger) add(found sitepath.File, text string) {
	s, path := m.source, found.Path
	file := sourceFile{found, m.lines}
	s.files = append(s.files, file)
	m.lines += 1 + strings.Count(text, "\n")
	if info, err := os.Stat(path); err == nil {
		m.visited = append(m.visited, info)
	}
	tree, text, problem := parse(text)
	if problem != nil {
		problem.File = path
		s.shape, m.failed = append(s.shape, *problem), true
		return
	}
	lines, pitfalls := findLines(text)
	for _, p := range pitfalls[:min(len(pitfalls), maxDefinitionProblems)] {
		p.File, p.Warning = path, true
		s.notes = append(s.notes, p)
	}
	complain := func(key, format string, args ...any) {
		s.shape = append(s.shape, Problem{File: path, Line: lines.of(key), Text: fmt.Sprintf(format, args...)})
	}
	isSitesOwn := len(s.files) == 1 || found.Name == sitepath.SharedFile
	if !isSitesOwn && hasKey(tree, "hub") && hasKey(tree, "tunnel") {
		complain("tunnel", tunnelInInvitation)
	}
	if hasKey(tree, "hub") && s.received == nil {
		s.received = subjectsIn(text)
	}
	includes := takeIncludes(tree, complain)
	shifts := map[string]int{}
	m.merge("", m.tree, tree, shifts, complain)
	if len(s.lines) == 0 {
		s.lines = make(keyLines, len(lines))
	}
	for key, line := range lines {
		if key = shifted(key, shifts); s.lines[key] == 0 {
			s.lines[key] = file.linesBefore + line
		}
	}
	for i, name := range includes {
		m.include(found, lines.of(element(includeKey, i)), name)
	}
}

// parse also returns the text that it has parsed.
func parse(text string) (map[string]any, string, *Problem) {
	var tree map[string]any
	_, err := toml.Decode(text, &tree)
	if err == nil {
		return tree, text, nil
	}
	if spaced := strings.ReplaceAll(text, "\u00a0", " "); spaced != text { // copied from a web page
		return parse(spaced)
	}
	problem := &Problem{Text: err.Error()}
	if syntax, ok := errors.AsType[toml.ParseError](err); ok {
		// The parser's own line is the next one if it has stumbled over the end of a line.
		problem.Line = 1 + strings.Count(text[:min(max(syntax.Position.Start, 0), len(text))], "\n")
		problem.Text = explainSyntax(text, problem.Line, syntax.Message)
	}
	return nil, text, problem
}

// takeIncludes removes the include key from the tree of a file, and returns the names in it.
func takeIncludes(tree map[string]any, complain func(key, format string, args ...any)) (names []string) {
	for _, written := range slices.Sorted(maps.Keys(tree)) {
		if foldKey(written) != includeKey {
			continue
		}
		more, ok := texts(tree[written])
		if !ok {
			complain(includeKey, `include must be a list of file names, such as ["site.toml"]`)
		}
		names = append(names, more...)
		delete(tree, written)
	}
	return names
}

// include reads the file that a line of another file names.
func (m *merger) include(from sitepath.File, line int, name string) {
	problem := func(format string, args ...any) Problem {
		return Problem{File: from.Path, Line: line, Text: fmt.Sprintf("include %q: ", name) + fmt.Sprintf(format, args...)}
	}
	fail := func(format string, args ...any) {
		m.source.shape, m.failed = append(m.source.shape, problem(format, args...)), true
	}
	if filepath.Ext(name) == ".conf" {
		fail("this key takes TOML files; a file in nats-server's syntax belongs to nats.include, below [nats]")
		return
	}
	path, err := m.source.expand(name)
	inSite := from.Site() != "" || filepath.Base(from.Path) == sitepath.SharedFile
	if inSite && isElsewhere(from, path, err) {
		if m.source.overrides.OtherMachine {
			m.source.notes = append(m.source.notes, problem(uncheckedNote, "the file"))
			return
		}
		missing := err
		if missing == nil {
			_, missing = os.Stat(path)
		}
		if missing != nil && !errors.Is(missing, fs.ErrPermission) {
			// Peek may drop this problem, so the commands for a site's directory work without the file.
			m.source.problems = append(m.source.problems, keyProblem{Problem: problem("%v", missing), key: includeKey})
			return
		}
	}
	if err != nil {
		fail("%v", err)
		return
	}
	file := m.source.find(from, path)
	path = file.Path
	if site := file.Site(); site != "" && file.Name == sitepath.SharedFile && !sitepath.Same(path, filepath.Join(site, file.Name)) {
		note := problem("%s is a copy, and hides the site's file; run `holdfast prepare` in %s", path, site)
		note.Warning = true
		m.source.notes = append(m.source.notes, note)
	}
	if info, err := os.Stat(path); err == nil && slices.ContainsFunc(m.visited, func(other os.FileInfo) bool { return os.SameFile(info, other) }) {
		fail("the configuration has this file already; include each file once")
		return
	}
	content, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrPermission):
		m.source.unread = append(m.source.unread, problem("%v: %s", err, closeTo(path)))
	case err != nil:
		fail("%v", err)
	default:
		m.add(file, plainText(content))
	}
}

// merge adds a table of one file to the same table of the earlier files. Shifts gets the number of elements that each
// list had before.
func (m *merger) merge(path string, into, table map[string]any, shifts map[string]int, complain func(key, format string, args ...any)) {
	earlier := map[string]string{} // the spelling of each key
	for _, written := range slices.Sorted(maps.Keys(into)) {
		earlier[keyPath(path, written)] = written
	}
	for _, written := range slices.Sorted(maps.Keys(table)) {
		key, value := keyPath(path, written), table[written]
		spelling, known := earlier[key]
		if !known {
			into[written] = value
			continue
		}
		first, firstIsTable := into[spelling].(map[string]any)
		second, secondIsTable := value.(map[string]any)
		head, firstIsList := tables(into[spelling])
		tail, secondIsList := tables(value)
		switch {
		case firstIsTable && secondIsTable:
			m.merge(key, first, second, shifts, complain)
		case firstIsList && secondIsList:
			into[spelling], shifts[key] = slices.Concat(head, tail), len(head)
		default:
			file, line := m.source.locate(m.source.lines.of(key))
			complain(key, "%s is already set in %s:%d; set it in only one file", key, file, line)
		}
	}
}

// shifted returns the path that a key of one file has after its lists were appended to the earlier ones.
func shifted(key string, shifts map[string]int) string {
	list, rest, _ := strings.Cut(key, "[")
	if shifts[list] == 0 {
		return key
	}
	digits, rest, _ := strings.Cut(rest, "]")
	index, err := strconv.Atoi(digits)
	if err != nil {
		return key
	}
	return element(list, index+shifts[list]) + rest
}
