package natsmap

import "testing"

// expectSpellings takes "" for a text without a mistake.
func expectSpellings(t *testing.T, find func(string) (Mistake, bool), spellings map[string]string) {
	t.Helper()
	for written, want := range spellings {
		if m, isFound := find(written); isFound != (want != "") || (isFound && m.Meant != want) {
			t.Errorf("%q: got %q, %t; want %q", written, m.Meant, isFound, want)
		}
		if m, isFound := find(want); isFound {
			t.Errorf("the right spelling gets a warning: %v", m)
		}
	}
}

func TestAFilterWithAWildcardOfNATSGetsItsSpelling(t *testing.T) {
	expectSpellings(t, MistakeInFilter, map[string]string{
		"a.>": "a/#", ">": "#", "*.b.*": "+/b/+", "a/>": "a/#", "v1.2/*/#": "v1.2/+/#", "north/a.>": "north/a/#", "v1//2.>": "v1.2/#",
		"a/#": "", "a.b": "", "files/*.txt": "", "a->b/+": "", "a/>/b": "",
	})
}

func TestASubjectWithAWildcardOfMQTTGetsItsSpelling(t *testing.T) {
	expectSpellings(t, MistakeInSubject, map[string]string{
		"a/#": "a.>", "#": ">", "+/b/+": "*.b.*", "a.#": "a.>", "a.+.*": "a.*.*", "a/>": "a.>", "/v1.2/+": "/.v1//2.*", "north/a.#": "north.a.>",
		">": "", "a.*": "", "a/b": "", "files.a/b.>": "", "lang.c++": "", "lang.c#": "", "a.Living+20room": "", "a.b//*": "", "a/#/b": "", "a.#.b": "",
	})
	expectSpellings(t, MistakeInStream, map[string]string{"a/+": "a.*", "#": "FIRST_LEVEL.>", "+/b": "FIRST_LEVEL.b", "*.b": ""})
}
