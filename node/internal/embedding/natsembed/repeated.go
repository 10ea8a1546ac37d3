package natsembed

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// The server's parser keeps only the last value of a key, and says nothing. So a second authorization block locks
// out the users of the first. The parser does not show its tokens, so this file reads the text a second time.

// maxRepeatedSettings bounds the warnings, which a generated file may cause thousands of times.
const maxRepeatedSettings = 20

// repeatedSettings returns a warning for each key that a block has twice, in a file that the server has parsed
// or in its includes. The path may be "".
func repeatedSettings(path string) []string {
	var s settingScanner
	s.file(path, map[string]string{}, true)
	return s.warnings[:min(len(s.warnings), maxRepeatedSettings)]
}

type settingScanner struct {
	textPosition
	reading  []string // the file, and those that include it
	warnings []string

	// values are those of the whole text, and blocks counts its blocks. With oneFile, an include is only such a value.
	oneFile bool
	values  []writtenValue
	blocks  int
}

// writtenValue is a text, a number or the like, and its place in a file.
type writtenValue struct {
	key        string // in lower case; also for each element of a list
	block      int    // the same for the values of one block
	text       string // without quotes
	start, end int    // in bytes, with the quotes
}

// writtenValues lists the values of a text in their order. An include has the key "include".
func writtenValues(text string) []writtenValue {
	s := settingScanner{textPosition: textPosition{rest: text}, oneFile: true}
	s.block(map[string]string{}, true)
	return s.values
}

type textPosition struct {
	path         string
	rest         string
	line, offset int // of the start of rest
}

// file adds the keys of a file to those of a block. Seen has the FILE:LINE of each key.
func (s *settingScanner) file(path string, seen map[string]string, topLevel bool) {
	if slices.Contains(s.reading, path) {
		return
	}
	text, _ := os.ReadFile(path) // the server reports an error
	outer, reading := s.textPosition, s.reading
	s.textPosition, s.reading = textPosition{path: path, rest: string(text), line: 1}, append(reading, path)
	s.block(seen, topLevel)
	s.textPosition, s.reading = outer, reading
}

const quotedText = `"(?:[^"\\]|\\.)*"|'[^']*'`

var (
	settingGap       = regexp.MustCompile(`^(?:[\s,;]|(?:#|//).*)*`)
	settingKey       = regexp.MustCompile(`^(?s:` + quotedText + `|[^\s:=]+)`)
	settingSeparator = regexp.MustCompile(`^\s*[:=]?\s*`)
	// A text in parentheses ends with a line that has only the closing one.
	settingValue = regexp.MustCompile(`^(?s:` + quotedText + `|\(.*?\n\)(?:\n|$)|[^\s,;\]}]+)`)
)

// block reads keys and their values up to the closing brace, or to the end of the file.
func (s *settingScanner) block(seen map[string]string, topLevel bool) {
	s.blocks++
	block := s.blocks
	for s.skipGap() && !s.take("}") {
		if s.take("{") { // the braces around a file in JSON
			s.block(seen, topLevel)
			continue
		}
		place := fmt.Sprintf("%s:%d", s.path, s.line)
		written := s.word(settingKey)
		s.match(settingSeparator)
		if strings.EqualFold(written, "include") && !s.oneFile {
			name := strings.Trim(s.word(settingValue), `"'`)
			s.file(filepath.Join(filepath.Dir(s.path), name), seen, topLevel)
			continue
		}
		key := strings.Trim(written, `"'`)
		if topLevel { // further down, a key may be the name of an account, whose case counts
			key = strings.ToLower(key)
		}
		if first, repeated := seen[key]; repeated {
			s.warnings = append(s.warnings, fmt.Sprintf("%q is set at %s and again at %s, and only one of the two applies; merge them", key, first, place))
		}
		seen[key] = place
		s.value(writtenValue{key: strings.ToLower(key), block: block})
	}
}

func (s *settingScanner) value(v writtenValue) {
	switch {
	case s.take("{"):
		s.block(map[string]string{}, false)
	case s.take("["):
		for s.skipGap() && !s.take("]") {
			s.value(v)
		}
	default:
		v.start = s.offset
		v.text = strings.Trim(s.word(settingValue), `"'`)
		v.end = s.offset
		s.values = append(s.values, v)
	}
}

// skipGap skips blanks, separators and comments. It reports whether more text follows.
func (s *settingScanner) skipGap() bool {
	s.match(settingGap)
	return s.rest != ""
}

// word reads a match of the pattern, or else one byte, so that the scanner ends on any text.
func (s *settingScanner) word(pattern *regexp.Regexp) string {
	if word := s.match(pattern); word != "" {
		return word
	}
	return s.advance(min(1, len(s.rest)))
}

func (s *settingScanner) match(pattern *regexp.Regexp) string {
	return s.advance(len(pattern.FindString(s.rest)))
}

func (s *settingScanner) take(prefix string) bool {
	if !strings.HasPrefix(s.rest, prefix) {
		return false
	}
	s.advance(len(prefix))
	return true
}

func (s *settingScanner) advance(n int) (passed string) {
	passed, s.rest = s.rest[:n], s.rest[n:]
	s.offset += n
	s.line += strings.Count(passed, "\n")
	return passed
}
