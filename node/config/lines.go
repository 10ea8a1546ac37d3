package config

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// keyLines holds the line of each key, table and list element of a file, by its path. The TOML
// decoder does not report lines, so findLines reads the text a second time.
type keyLines map[string]int

// of returns the line of a key, or else of the innermost table around it, or else zero.
func (k keyLines) of(key string) int {
	for key != "" {
		if line, ok := k[key]; ok {
			return line
		}
		key = key[:max(strings.LastIndexAny(key, ".["), 0)]
	}
	return 0
}

// without returns a copy that lacks the keys with a prefix.
func (k keyLines) without(prefix string) keyLines {
	if k == nil {
		return nil
	}
	kept := keyLines{}
	for key, line := range k {
		if !strings.HasPrefix(key, prefix) {
			kept[key] = line
		}
	}
	return kept
}

// findLines reads a valid TOML text. It also returns the places where TOML reads something else than the
// writer is likely to mean. The decoded values do not show these.
func findLines(text string) (keyLines, []Problem) {
	s := lineScanner{rest: text, line: 1, lines: keyLines{}, elements: map[string]int{}, spellings: map[string]string{}}
	for table := ""; s.skipBlanks(); {
		if s.take("[") {
			table = s.header()
		} else {
			s.value(s.key(table))
		}
	}
	return s.lines, s.pitfalls
}

type lineScanner struct {
	rest      string
	line      int // of the start of rest
	lines     keyLines
	elements  map[string]int    // by the path of a list: its length so far
	spellings map[string]string // by the known name of a top-level list: its spelling in the last header
	pitfalls  []Problem
}

// header reads the header of a table after its first bracket, and returns the table's path.
func (s *lineScanner) header() string {
	inList := s.take("[")
	path := s.key("")
	s.checkSpelling(path)
	if inList {
		s.take("]")
		return s.element(path)
	}
	s.lines[path] = s.line // the header of a subtable may have named it before
	return path
}

// checkSpelling finds the header of a subtable that does not belong to the definition above it. To TOML, [[stream]]
// and [[Stream]] are two lists, and a subtable belongs to the last element of the list with its own spelling.
func (s *lineScanner) checkSpelling(path string) {
	list, _, isSubtable := strings.Cut(path, "[")
	above, known := s.spellings[foldKey(list)]
	switch {
	case !isSubtable:
		s.spellings[foldKey(list)] = list
	case known && above != list:
		owner := s.lines[element(list, s.elements[list]-1)]
		s.warn("this table belongs to the [[%s]] in line %d, and not to the [[%s]] above it; use one spelling for all", list, owner, above)
	}
}

func (s *lineScanner) warn(format string, args ...any) {
	s.pitfalls = append(s.pitfalls, Problem{Line: s.line, Text: fmt.Sprintf(format, args...)})
}

// key reads a dotted key in a table, with the = or ] after it, and returns its path. It records
// every table that the key names for the first time.
func (s *lineScanner) key(path string) string {
	for s.skipBlanks() {
		path = keyPath(path, s.word(" \t.=]"))
		if s.lines[path] == 0 {
			s.lines[path] = s.line
		}
		if s.skipBlanks(); !s.take(".") {
			s.advance(1)
			break
		}
		if n := s.elements[path]; n > 0 { // the name of a list stands for its last element
			path = element(path, n-1)
		}
	}
	return path
}

// keyPath returns the path of a key that is written in the table with the given path.
func keyPath(table, written string) string {
	isChannel := table == "stan.channels"                                              // its name is data
	isDefinition := table == "" && slices.Contains(definitionTables, foldKey(written)) // each spelling has its own list
	if isChannel || isDefinition {
		return join(table, written)
	}
	return join(table, foldKey(written))
}

// element records the next element of a list, and returns its path.
func (s *lineScanner) element(list string) string {
	path := element(list, s.elements[list])
	s.elements[list]++
	s.lines[path] = s.line
	return path
}

func (s *lineScanner) value(path string) {
	switch s.skipBlanks(); {
	case s.take("["):
		for s.skipBlanks() && !s.take("]") {
			s.value(s.element(path))
		}
	case s.take("{"):
		for s.skipBlanks() && !s.take("}") {
			s.value(s.key(path))
		}
	default:
		quoted := strings.ContainsAny(s.rest[:min(1, len(s.rest))], `"'`)
		value := strings.TrimSpace(s.word(",]}#\n"))
		if quoted {
			return
		}
		if whole := dottedThousands.FindStringSubmatch(value); whole != nil {
			s.warn("%s = %s is read as %s, because the dot is a decimal point; write %[3]s_000 or %[3]s", lastKey(path), value, whole[1])
		}
	}
}

// dottedThousands matches a number that is whole whether its dot is a decimal point or separates thousands.
var dottedThousands = regexp.MustCompile(`^\+?([1-9]\d*)\.000$`)

// word reads a string, or else at least one byte and all that precedes the next of the ends.
func (s *lineScanner) word(ends string) string {
	for _, quote := range []string{`"""`, `'''`, `"`, `'`} {
		if s.take(quote) {
			return s.quoted(quote)
		}
	}
	first := s.advance(1)
	if n := strings.IndexAny(s.rest, ends); n >= 0 {
		return first + s.advance(n)
	}
	return first + s.advance(len(s.rest))
}

// quoted reads the rest of a string.
func (s *lineScanner) quoted(quote string) string {
	n := 0
	for ; n < len(s.rest) && !strings.HasPrefix(s.rest[n:], quote); n++ {
		if s.rest[n] == '\\' && quote[0] == '"' {
			n++
		}
	}
	text := s.advance(n)
	for s.take(quote[:1]) { // a string of several lines may end in quotes of its own
	}
	if unescaped, err := strconv.Unquote(quote + text + quote); err == nil && quote == `"` {
		return unescaped
	}
	return text
}

// skipBlanks skips blanks, line ends, commas and comments. It reports whether more text follows.
func (s *lineScanner) skipBlanks() bool {
	for {
		s.advance(len(s.rest) - len(strings.TrimLeft(s.rest, " \t\n,")))
		if !strings.HasPrefix(s.rest, "#") {
			return s.rest != ""
		}
		s.word("\n")
	}
}

func (s *lineScanner) take(prefix string) bool {
	return strings.HasPrefix(s.rest, prefix) && s.advance(len(prefix)) != ""
}

func (s *lineScanner) advance(n int) (passed string) {
	n = min(n, len(s.rest))
	passed, s.rest = s.rest[:n], s.rest[n:]
	s.line += strings.Count(passed, "\n")
	return passed
}

func join(path, word string) string {
	if path == "" {
		return word
	}
	return path + "." + word
}
