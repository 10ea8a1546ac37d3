// Package shell quotes the arguments of commands that errors, logs and advice suggest, so that an
// operator can paste them into a shell. Every argument that is not a checked name goes through it.
package shell

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Quote returns text as one word of a shell command. Ordinary paths and names stay as they are.
// The result is printable and has no backtick, because advice uses backticks to delimit a command.
func Quote(text string) string {
	switch {
	case text != "" && !strings.ContainsFunc(text, isSpecial):
		return text
	case !strings.ContainsFunc(text, needsEscape):
		return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
	}
	quoted := []byte("$'")
	for _, b := range []byte(text) {
		if b >= utf8.RuneSelf || needsEscape(rune(b)) || b == '\'' || b == '\\' {
			quoted = fmt.Appendf(quoted, `\%03o`, b)
		} else {
			quoted = append(quoted, b)
		}
	}
	return string(quoted) + "'"
}

// Path is Quote for a path. It also keeps a command from reading the path as a flag.
func Path(path string) string {
	if strings.HasPrefix(path, "-") {
		path = "./" + path
	}
	return Quote(path)
}

func isSpecial(r rune) bool {
	return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("_-+.,/:@%", r)
}

func needsEscape(r rune) bool { return r == '`' || r == utf8.RuneError || !unicode.IsPrint(r) }
