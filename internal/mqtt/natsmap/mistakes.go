package natsmap

import (
	"fmt"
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

// Mistake is a text with a wildcard in the other protocol's spelling. That is valid, so a caller only warns of it.
type Mistake struct {
	Written, Meant string
	rule           string
}

// Cause says why the text does not match what its author has in mind.
func (m Mistake) Cause() string { return fmt.Sprintf("%.200q is %s", m.Written, m.rule) }

// String adds the right spelling to the cause.
func (m Mistake) String() string {
	return fmt.Sprintf("%s; if you mean a wildcard, write %q", m.Cause(), m.Meant)
}

var mqttWildcards = map[string]string{"*": "+", ">": "#"}

// respell replaces whole parts of a text.
func respell(text, separator string, replacements map[string]string) string {
	parts := strings.Split(text, separator)
	for i, part := range parts {
		if replacement, isListed := replacements[part]; isListed {
			parts[i] = replacement
		}
	}
	return strings.Join(parts, separator)
}

// MistakeInFilter finds topic filters such as sensors.> and sensors/*, if they have a valid right spelling.
func MistakeInFilter(filter string) (m Mistake, isFound bool) {
	meant := respell(filter, "/", mqttWildcards)
	if dotted := respell(filter, ".", mqttWildcards); meant == filter && dotted != filter {
		meant = strings.ReplaceAll(dotted, ".", "/")
		if !LooksLikeTopic(filter) { // a whole subject may have escapes
			meant = Filter{Pattern: filter}.String()
		}
	}
	_, err := ParseFilter(meant)
	return Mistake{filter, meant, "an MQTT filter here, in which only + and # between slashes are wildcards"}, meant != filter && err == nil
}
