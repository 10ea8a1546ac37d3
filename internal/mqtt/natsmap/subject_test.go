package natsmap

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/packet"
)

func hasReason(err error, reason packet.Reason) bool {
	bad, ok := errors.AsType[*packet.Error](err)
	return ok && bad.Reason == reason
}

func TestSubject(t *testing.T) {
	for topic, want := range map[string]string{
		"a": "a", "a/b": "a.b", "/": "/./", "/a//b/": "/.a./.b./", "v1.2/.": "v1//2.//", "living room": "living+20room",
		"a/*/>": "a.+2A.+3E", "a*/>>": "a*.>>", "\t\n\f\r\x7f": "+09+0A+0C+0D+7F", "$SYS/°C": "$SYS.°C",
	} {
		if got, err := Subject(topic); got != want || err != nil {
			t.Errorf("%q: got %q, %v; want %q", topic, got, err, want)
		}
	}
}

func TestTopicsAndFiltersHaveLimits(t *testing.T) {
	for _, longest := range []string{
		strings.Repeat("/", MaxLevels-1), strings.Repeat("a", MaxSubjectBytes), strings.Repeat(" ", MaxSubjectBytes/3),
	} {
		if _, err := Subject(longest); err != nil {
			t.Error(err)
		}
		tooLong := longest + longest[:1]
		if _, err := Subject(tooLong); !hasReason(err, packet.TopicNameInvalid) {
			t.Errorf("topic %.10q: got %v", tooLong, err)
		}
		if _, err := ParseFilter(tooLong); !hasReason(err, packet.TopicFilterInvalid) {
			t.Errorf("filter %.10q: got %v", tooLong, err)
		}
	}
}

func TestSubjectRefusesWildcardsAndAnEmptyTopic(t *testing.T) {
	for _, topic := range []string{"", "+", "a/#", "a+20b"} {
		if _, err := Subject(topic); !hasReason(err, packet.TopicNameInvalid) {
			t.Errorf("%q: got %v", topic, err)
		}
	}
}

func TestAppendTopicRefusesSubjectsWithoutALegalTopic(t *testing.T) {
	for _, subject := range []string{"", "/", "+", "a.#", "a+41", "a+2A", "a+2", "a\xff", "a+00", "a+0A", "a\x01", strings.Repeat("a", 1<<16)} {
		if got, ok := AppendTopic([]byte("kept"), subject); ok || string(got) != "kept" {
			t.Errorf("%.10q: got %.20q, %v", subject, got, ok)
		}
	}
}

func TestParseFilter(t *testing.T) {
	for filter, want := range map[string]Filter{
		"#": {Pattern: ">"}, "+/a b/#": {Pattern: "*.a+20b.>"}, "/+/": {Pattern: "/.*./"}, "*/>": {Pattern: "+2A.+3E"},
		"$share": {Pattern: "$share"}, "$share/g.1/a/+": {Pattern: "a.*", Group: "g.1"}, "$share/g//": {Pattern: "/./", Group: "g"},
	} {
		if got, err := ParseFilter(filter); got != want || err != nil || got.String() != filter {
			t.Errorf("%q: got %#v (%v), %v; want %#v", filter, got, got, err, want)
		}
	}
	for _, filter := range []string{"", "a#", "#/a", "#/", "##", "a+", "+a/b", "$share/", "$share/g", "$share/g/", "$share//a", "$share/+/a"} {
		if _, err := ParseFilter(filter); !hasReason(err, packet.TopicFilterInvalid) {
			t.Errorf("%q: got %v", filter, err)
		}
	}
}

func randomLevels(random *rand.Rand, choices ...string) []string {
	levels := make([]string, 1+random.IntN(4))
	for i := range levels {
		levels[i] = choices[random.IntN(len(choices))]
	}
	return levels
}

// matchesInMQTT follows section 4.7.1.
func matchesInMQTT(filter, topic []string) bool {
	for i, level := range filter {
		if level == "#" {
			return true
		}
		if i == len(topic) || level != "+" && level != topic[i] {
			return false
		}
	}
	return len(filter) == len(topic)
}

func TestSubjectsMatchPatternsAsTopicsMatchFilters(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	matches := 0
	for range 50_000 {
		topic := randomLevels(random, "a", "", ".", "a.a", " ", "*", ">")
		filter := randomLevels(random, "a", "", ".", "a.a", " ", "*", ">", "+", "+", "+", "#")
		subject, badTopic := Subject(strings.Join(topic, "/"))
		parsed, badFilter := ParseFilter(strings.Join(filter, "/"))
		if badTopic != nil || badFilter != nil {
			continue
		}
		parent, hasTail := strings.CutSuffix(parsed.Pattern, ".>")
		got := server.SubjectMatchesFilter(subject, parsed.Pattern) || hasTail && server.SubjectMatchesFilter(subject, parent)
		if got != matchesInMQTT(filter, topic) {
			t.Fatalf("topic %q and filter %q: %q matches %q is %v", topic, filter, subject, parsed.Pattern, got)
		}
		if got {
			matches++
		}
	}
	if matches < 1000 {
		t.Errorf("only %d pairs match", matches)
	}
}

func FuzzSubject(f *testing.F) {
	f.Add("/a.b//living room/*")
	f.Fuzz(func(t *testing.T, topic string) {
		subject, err := Subject(topic)
		if err != nil {
			return
		}
		if !server.IsValidPublishSubject(subject) || strings.Count(subject, ".") != strings.Count(topic, "/") {
			t.Fatalf("%q became %q", topic, subject)
		}
		back, ok := AppendTopic(nil, subject)
		if ok != packet.IsTopicName([]byte(topic)) || ok && string(back) != topic {
			t.Fatalf("%q became %q, and then %q, %v", topic, subject, back, ok)
		}
	})
}

func FuzzParseFilter(f *testing.F) {
	f.Add("$share/g/+/a.b//*/#")
	f.Fuzz(func(t *testing.T, filter string) {
		parsed, err := ParseFilter(filter)
		if err == nil && (!server.IsValidSubject(parsed.Pattern) || parsed.String() != filter) {
			t.Fatalf("%q became %#v, and then %q", filter, parsed, parsed.String())
		}
	})
}
