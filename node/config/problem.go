package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"holdfast/internal/host/sitepath"
)

// Problem is one thing that is wrong with a configuration.
type Problem struct {
	File string // or the flag that the value came from; may be empty
	Line int    // zero: unknown
	Text string
	// Warning marks a note about a setting that puts data at risk.
	Warning bool
}

// String is file:line: text, as far as they are known.
func (p Problem) String() string {
	switch {
	case p.File == "":
		return p.Text
	case p.Line == 0:
		return p.File + ": " + p.Text
	}
	return fmt.Sprintf("%s:%d: %s", p.File, p.Line, p.Text)
}

// Errors is everything that is wrong with a configuration, by line.
type Errors []Problem

// Error has a line for each problem.
func (e Errors) Error() string {
	lines := make([]string, len(e))
	for i, p := range e {
		lines[i] = p.String()
	}
	return strings.Join(lines, "\n")
}

// source tells where the values of a configuration came from, and collects what
// is wrong with them. A key is named by its path: cluster.member[0].mesh.
type source struct {
	file       string
	files      []sourceFile    // file and its includes
	named      []sitepath.File // see Config.NamedFiles
	secrets    []string        // the paths of those with a secret
	listed     []string        // see Config.NamedDirectories
	unread     Errors          // the includes that this account may not read
	unchecked  []string        // the keys of leaveUnchecked
	retiredOn  []string        // see Config.SetsRetired
	overrides  Overrides
	pipedKey   func() ([]byte, error) // reads the pipe of --key-file once; nil without such a pipe
	runsAs     string                 // the name of the node that reads its file again; empty at a start
	lines      keyLines
	flags      map[string]string // keys that a flag set, and its name
	shape      Errors            // found while decoding
	problems   []keyProblem      // with the values
	notes      []Problem
	strayStore string     // see defaultStore
	imageStore string     // see chooseStoreInImage
	listeners  []listener // those of further checks

	volatileStore string           // see Config.VolatileStore
	received      ReceivedSubjects // see Config.ReceivedSubjects
}

// keyProblem is a problem with the value of a key.
type keyProblem struct {
	Problem
	key string
	// unusable means that the value could not be determined. Later complaints about the key would
	// be about a default or about an empty value, and are dropped.
	unusable bool
}

func (s *source) setByFlag(key, flag string) {
	if s.flags == nil {
		s.flags = map[string]string{}
	}
	s.flags[key] = flag
	s.problems = slices.DeleteFunc(s.problems, func(p keyProblem) bool { return p.key == key }) // the file's value does not count
}

// at makes a problem of the value under key.
func (s *source) at(key, format string, args ...any) Problem {
	text := fmt.Sprintf(format, args...)
	if flag, ok := s.flags[key]; ok {
		return Problem{File: flag, Text: text}
	}
	file, line := s.locate(s.lines.of(key))
	return Problem{File: file, Line: line, Text: text}
}

// complain notes a problem of the value under key.
func (s *source) complain(key, format string, args ...any) {
	s.problems = append(s.problems, keyProblem{Problem: s.at(key, format, args...), key: key})
}

// unusable complains about a key whose value cannot be determined.
func (s *source) unusable(key, format string, args ...any) {
	s.problems = append(s.problems, keyProblem{Problem: s.at(key, format, args...), key: key, unusable: true})
}

const uncheckedNote = "%s is not checked here; deploy checks it on the machine"

// leaveUnchecked notes a key whose file is on another machine. Complaints about the key are dropped.
func (s *source) leaveUnchecked(key, written string) {
	s.unchecked = append(s.unchecked, key)
	s.note(key, uncheckedNote, written)
}

// isUnusable reports whether the value of a key, or of a key in that table, cannot be determined.
func (s *source) isUnusable(key string) bool {
	covered := func(other string) bool { return other == key || strings.HasPrefix(other, key+".") }
	return slices.ContainsFunc(s.unchecked, covered) || slices.ContainsFunc(s.problems, func(p keyProblem) bool { return p.unusable && covered(p.key) })
}

func (s *source) note(key, format string, args ...any) {
	s.notes = append(s.notes, s.at(key, format, args...))
}

func (s *source) warn(key, format string, args ...any) {
	warning := s.at(key, format, args...)
	warning.Warning = true
	s.notes = append(s.notes, warning)
}

// errors returns all problems in the order of their files and lines, or nil.
func (s *source) errors() error {
	if len(s.unread) > 0 {
		return s.unread // other problems may only follow from what is missing
	}
	all := slices.Clone(s.shape)
	for _, p := range s.problems {
		if p.unusable || !s.isUnusable(p.key) {
			all = append(all, p.Problem)
		}
	}
	if len(all) == 0 {
		return nil
	}
	fileIndex := func(p Problem) int {
		return max(0, slices.IndexFunc(s.files, func(f sourceFile) bool { return f.Path == p.File }))
	}
	slices.SortStableFunc(all, func(a, b Problem) int { return cmp.Or(fileIndex(a)-fileIndex(b), a.Line-b.Line) })
	return all
}

// maxTypos is how many letters may be wrong for a suggestion.
const maxTypos = 2

// suggestion returns what to add to a complaint about an unknown word.
func suggestion(word string, known []string) string {
	best, least := "", maxTypos+1
	for _, candidate := range known {
		if d := distance(word, candidate); d < least {
			best, least = candidate, d
		}
	}
	if best == "" || least >= len(best) {
		return ""
	}
	return fmt.Sprintf("; did you mean %q?", best)
}

// distance is the least number of letters to insert, delete, replace or swap
// with the next one to make b of a (optimal string alignment).
func distance(a, b string) int {
	var before, last []int
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		before, last, row = last, row, make([]int, len(b)+1)
		row[0] = i + 1
		for j := range len(b) {
			cost := 1
			if a[i] == b[j] {
				cost = 0
			}
			row[j+1] = min(last[j]+cost, last[j+1]+1, row[j]+1)
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				row[j+1] = min(row[j+1], before[j-1]+1)
			}
		}
	}
	return row[len(b)]
}
