package natsmap

import (
	"slices"
	"strings"
)

// HasTopicWildcard reports whether a text has a wildcard of MQTT as one of its levels.
func HasTopicWildcard(text string) bool {
	levels := strings.Split(text, "/")
	return slices.Contains(levels, "#") || slices.Contains(levels, "+")
}

// LooksLikeTopic reports whether a subject was probably meant as a topic filter. No topic has such a subject, because that has a
// single slash only as a whole token.
func LooksLikeTopic(subject string) bool {
	hasSeparator := func(token string) bool {
		return token != "/" && strings.Contains(strings.ReplaceAll(token, "//", ""), "/")
	}
	return HasTopicWildcard(subject) || slices.ContainsFunc(strings.Split(subject, "."), hasSeparator)
}
