package wildcard

import "strings"

// The wildcard tokens.
const (
	AnyToken = "*"
	AnyTail  = ">"
)

// IsLiteral reports whether a subject has no wildcard token.
func IsLiteral(subject string) bool { return len(LiteralPrefix(subject)) == len(subject) }

// Covers reports whether pattern matches every literal subject that subject matches. Both may have
// wildcards. For a literal subject this is ordinary matching.
func Covers(pattern, subject string) bool {
	for p, s := 0, 0; ; p, s = p+1, s+1 { // p and s are each at the beginning of a token
		if pattern[p:] == AnyTail {
			return true
		}
		if subject[s:] == AnyTail {
			return false
		}
		if any := p < len(pattern) && pattern[p] == '*' && (p+1 == len(pattern) || pattern[p+1] == '.'); any {
			for p++; s < len(subject) && subject[s] != '.'; s++ {
			}
		}
		for p < len(pattern) && s < len(subject) && pattern[p] != '.' && pattern[p] == subject[s] {
			p, s = p+1, s+1
		}
		if p == len(pattern) || s == len(subject) {
			return p == len(pattern) && s == len(subject)
		}
		if pattern[p] != '.' || subject[s] != '.' {
			return false
		}
	}
}

// Matcher returns a function that equals Covers for the pattern but is faster for many subjects. It first
// compares the literal tokens at both ends.
func Matcher(pattern string) func(subject string) bool {
	prefix := LiteralPrefix(pattern)
	if prefix == pattern {
		return func(subject string) bool { return subject == pattern }
	}
	rest := pattern[len(prefix):]
	suffix := rest[strings.LastIndexAny(rest, AnyToken+AnyTail)+1:]
	return func(subject string) bool {
		return strings.HasSuffix(subject, suffix) && strings.HasPrefix(subject, prefix) && Covers(rest, subject[len(prefix):])
	}
}

// CoversAny reports whether one of the patterns covers subject. An empty list covers everything.
func CoversAny(patterns []string, subject string) bool {
	for _, p := range patterns {
		if Covers(p, subject) {
			return true
		}
	}
	return len(patterns) == 0
}

// Up to fewPatterns, comparing patterns one by one is faster than an Index. Up to fewShapes, an
// Index is faster than a Table.
const (
	fewPatterns = 2
	fewShapes   = 4
)

// Covering returns a function that equals CoversAny for the patterns but is faster for many
// subjects. It also returns the maximum number of comparisons for one subject.
func Covering(patterns []string) (covers func(subject string) bool, looks int) {
	if len(patterns) == 1 {
		return Matcher(patterns[0]), 1
	}
	if len(patterns) <= fewPatterns {
		return func(subject string) bool { return CoversAny(patterns, subject) }, len(patterns)
	}
	var index Index[struct{}]
	for _, pattern := range patterns {
		index.Set(pattern, nil)
	}
	if len(index.shapes) <= fewShapes {
		return index.Covers, len(index.shapes)
	}
	table := NewTable(patterns)
	return func(subject string) bool { return table.Has(subject, Covered) }, fewShapes
}

// LiteralPrefix returns the part of a filter before its first wildcard token, including the dot. It
// returns the whole filter if there is no wildcard.
func LiteralPrefix(filter string) string {
	for at := 0; ; {
		token, _, more := strings.Cut(filter[at:], ".")
		if isWildcard(token) {
			return filter[:at]
		}
		if !more {
			return filter
		}
		at += len(token) + 1
	}
}
