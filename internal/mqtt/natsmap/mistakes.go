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

// Mistake is a text with a wildcard in the other protocol's spelling. That is valid, so one that is in use must keep working.
type Mistake struct {
	Written, Meant string
	rule           string
	parent         string // must be written beside Meant; may be ""
}

// Cause says why the text does not match what its author has in mind.
func (m Mistake) Cause() string { return fmt.Sprintf("%.200q is %s", m.Written, m.rule) }

// String adds the right spelling to the cause.
func (m Mistake) String() string {
	text := fmt.Sprintf("%s; if you mean a wildcard, write %q", m.Cause(), m.Meant)
	if m.parent != "" {
		text += fmt.Sprintf(", %q", m.parent)
	}
	return text
}

var (
	mqttWildcards = map[string]string{"*": "+", ">": "#"}
	natsWildcards = map[string]string{"+": "*", "#": ">"}
)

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
	m = Mistake{Written: filter, Meant: meant, rule: "an MQTT filter here, in which only + and # between slashes are wildcards"}
	return m, meant != filter && err == nil
}

// MistakeInSubject finds subjects such as sensors/#, sensors.+ and sensors/>, if they have a valid right spelling.
func MistakeInSubject(subject string) (m Mistake, isFound bool) {
	m = Mistake{Written: subject, rule: "a NATS subject here, in which only * and > between dots are wildcards"}
	if filter := respell(subject, "/", mqttWildcards); HasTopicWildcard(filter) && LooksLikeTopic(subject) {
		parsed, err := ParseFilter(filter)
		m.Meant = parsed.Pattern
		return m, err == nil
	}
	m.Meant = respell(subject, ".", natsWildcards)
	if m.Meant == subject || strings.Contains("."+m.Meant, ".>.") {
		return m, false
	}
	if LooksLikeTopic(m.Meant) {
		m.Meant = strings.ReplaceAll(m.Meant, "/", ".")
	}
	return m, true
}

// MistakeInRight is MistakeInSubject for a user's right. The filter a/# also covers the subject a.
func MistakeInRight(subject string) (m Mistake, isFound bool) {
	m, isFound = MistakeInSubject(subject)
	if parent, hasParent := strings.CutSuffix(m.Meant, ".>"); hasParent {
		m.parent = parent
	}
	return m, isFound
}

// MeantByDenial returns the subjects of a denial that is spelled as a topic or a topic filter, and nothing for any other.
func MeantByDenial(subject string) []string {
	m, isFound := MistakeInRight(subject)
	switch {
	case isFound && m.parent != "":
		return []string{m.Meant, m.parent}
	case isFound:
		return []string{m.Meant}
	case !LooksLikeTopic(subject) || strings.ContainsAny(subject, "*>"):
		return nil
	}
	if meant, err := Subject(subject); err == nil {
		return []string{meant}
	}
	return nil
}

// MistakeInStream is MistakeInSubject for a subject of a stream. A first wildcard would cover the subjects of JetStream itself, which
// a stream with acks may not have. So the right spelling has a placeholder there.
func MistakeInStream(subject string) (m Mistake, isFound bool) {
	m, isFound = MistakeInSubject(subject)
	if isFound && IsWild(m.Meant) {
		m.rule += ", and a stream needs the first level of your topics by name"
		if m.Meant == ">" {
			m.Meant = "*.>"
		}
		m.Meant = "FIRST_LEVEL" + strings.TrimPrefix(m.Meant, "*")
	}
	return m, isFound
}
