// Package printable makes text from another process or machine safe for a terminal and a log.
package printable

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// Line replaces each character that is not printable, so the result is one line. It cuts the text after maxBytes,
// and then adds an ellipsis.
func Line(text string, maxBytes int) string {
	var line strings.Builder
	for _, r := range text {
		if !unicode.IsPrint(r) {
			r = unicode.ReplacementChar
		}
		if line.Len()+utf8.RuneLen(r) > maxBytes {
			return line.String() + "…"
		}
		line.WriteRune(r)
	}
	return line.String()
}

// Text replaces each character that is not printable, except line feeds and tabs.
func Text(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) || r == '\n' || r == '\t' {
			return r
		}
		return unicode.ReplacementChar
	}, text)
}
