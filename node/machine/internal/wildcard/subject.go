package wildcard

import (
	"slices"
	"strings"
)

// The NATS server exports functions similar to those of this file, but their answers change between
// its releases. The answers here are part of the log format and must never change: a new rule needs
// a new function and a new batch version.

// ValidForPublish reports whether a message can be published to a subject: no token is empty
// or a wildcard, and the subject has no white space.
func ValidForPublish(subject string) bool {
	for token := range strings.SplitSeq(subject, ".") {
		if token == "" || isWildcard(token) {
			return false
		}
	}
	return !strings.ContainsAny(subject, " \t\n\f\r")
}

// ValidFilter is ValidForPublish with wildcards. Only the last token may be AnyTail.
func ValidFilter(filter string) bool {
	tokens := strings.Split(filter, ".")
	return !slices.Contains(tokens, "") && !slices.Contains(tokens[:len(tokens)-1], AnyTail) && !strings.ContainsAny(filter, " \t\n\f\r")
}

// Collide reports whether one literal subject can match both a and b. It answers as
// SubjectsCollide of nats-server 2.15.3 does, also for subjects that are not valid.
func Collide(a, b string) bool { return collide(a, b, isWildcard, isWildcard) }

// CollideV1 is Collide for entries of batch version 1. It answers as nats-server 2.15.2 does,
// which takes a token that merely begins with a wildcard character, such as "*a", for a
// wildcard when its subject also has a real one.
func CollideV1(a, b string) bool {
	star := func(token string) bool { return strings.HasPrefix(token, AnyToken) }
	return collide(a, b, star, func(token string) bool { return star(token) || strings.HasPrefix(token, AnyTail) })
}

func isWildcard(token string) bool { return token == AnyToken || token == AnyTail }

// collide takes two rules for which tokens match any other token: the first applies when one
// subject is literal, the second when both are patterns.
func collide(a, b string, wildForLiteral, wildForPattern func(token string) bool) bool {
	if a == b {
		return true
	}
	left, right := strings.Split(a, "."), strings.Split(b, ".")
	switch leftWild, rightWild := slices.ContainsFunc(left, isWildcard), slices.ContainsFunc(right, isWildcard); {
	case leftWild && rightWild:
		return patternsMeet(left, right, wildForPattern)
	case leftWild:
		return matches(left, right, wildForLiteral)
	case rightWild:
		return matches(right, left, wildForLiteral)
	}
	return false
}

func matches(pattern, literal []string, wild func(string) bool) bool {
	if tail := slices.Index(pattern, AnyTail); tail >= 0 {
		if len(literal) <= tail {
			return false
		}
		pattern, literal = pattern[:tail], literal[:tail]
	}
	return tokensMeet(pattern, literal, func(p, l string) bool { return p == l || wild(p) })
}

func patternsMeet(short, long []string, wild func(string) bool) bool {
	if len(short) > len(long) {
		short, long = long, short
	}
	if slices.Contains(short, AnyTail) {
		long = long[:len(short)]
	}
	return tokensMeet(short, long, func(s, l string) bool { return s == l || wild(s) || wild(l) })
}

// tokensMeet compares two lists token by token. An empty token meets nothing.
func tokensMeet(a, b []string, meet func(a, b string) bool) bool {
	return slices.EqualFunc(a, b, func(a, b string) bool { return a != "" && b != "" && meet(a, b) })
}
