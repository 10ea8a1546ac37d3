package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestSilentMistakesGetAWarningWithTheirLine(t *testing.T) {
	const stream, consumer = "[[stream]]\nname = 'A'\n", "[[stream.consumer]]\nname = 'c'\n"
	for text, want := range map[string][]string{
		stream + "max_msgs = 100.000 # many":                                                       {":3: max_msgs = 100.000 is read as 100, because the dot is a decimal point; write 100_000 or 100"},
		stream + "consumer_limits = { max_ack_pending = 1.000 }":                                   {":3: max_ack_pending = 1.000 is read as 1,"},
		"store_limit_mb = 16.000\n[stan]\nmax_msgs = 5.000":                                        {":1: store_limit_mb", ":3: max_msgs"},
		stream + "max_msgs = 1e6\nmax_bytes = 2.0\ndescription = '1.000'":                          nil,
		stream + consumer + `metadata = { "holdfast.order_by" = "subject" }`:                       {`:5: consumer "c" of stream "A": the metadata key "holdfast.order_by" has no effect; did you mean "holdfast.ordered_by"?`},
		stream + consumer + "[stream.consumer.metadata]\nowner = 'x'\nholdfast.dead_letters = 'd'": {`:7: consumer "c" of stream "A": the metadata key "holdfast.dead_letters" has no effect; did you mean "holdfast.dead_letter"?`},
		stream + consumer + `metadata = { "Holdfast.Ordered-By" = "subject" }`:                     {`did you mean "holdfast.ordered_by"?`},
		stream + consumer + `metadata = { "holdfast.dlq" = "d" }`:                                  {"reads only holdfast.ordered_by, holdfast.dead_letter, holdfast.ack_in_publish, holdfast.intended_losses, holdfast.nak_delay here"},
		stream + `metadata = { "holdfast.ordered_by" = "subject" }`:                                {"belongs into the metadata of a consumer"},
		stream + "metadata.holdfast.atomic_group = 'g'\n" + consumer + "metadata = { 'holdfast.ordered_by' = 'subject', 'holdfast.dead_letter' = 'd', team = 'holdfast' }": nil,
		stream + "mirror = { name = 'O' }\nmetadata = { 'holdfast.follow_deletes' = 'true' }":                                                                              nil,
		stream + "mirror = { name = 'O' }\nmetadata = { 'holdfast.follow_delete' = 'true' }":                                                                               {`did you mean "holdfast.follow_deletes"?`},
		stream + "[[Stream]]\nname = 'B'\n" + consumer:                                                                                                                     {":5: this table belongs to the [[stream]] in line 1, and not to the [[Stream]] above it"},
		stream + consumer + "[[Stream]]\nname = 'B'\n[[Stream.consumer]]\nname = 'c'":                                                                                      nil,
	} {
		notes := load(t, text).Notes()
		if !slices.EqualFunc(notes, want, func(note Problem, part string) bool { return note.Warning && strings.Contains(note.String(), part) }) {
			t.Errorf("%s\ngot  %q\nwant the warnings %q", text, fmt.Sprint(notes), want)
		}
	}
}

func TestEachSpellingOfAListHasItsOwnLines(t *testing.T) {
	got := problems(t, "[[stream]]\nname = 'A'\n[[Stream]]\nname = 'B'\nmax_age = 1\n[[stream]]\nname = 'C'\nmax_age = 2")
	if len(got) != 2 || !strings.Contains(got[0], ":5: max_age = 1") || !strings.Contains(got[1], ":8: max_age = 2") {
		t.Errorf("got %q", got)
	}
}

func TestAllDurationsHaveTheSameUnits(t *testing.T) {
	for text, want := range map[string]time.Duration{"30d": 30 * day, "1w 12h": 7*day + 12*time.Hour, "90 min": 90 * time.Minute, "1.5s": 1500 * time.Millisecond} {
		c := load(t, fmt.Sprintf("scrub_interval = %q\n[stan]\nmax_age = %[1]q\nchannels.a.max_inactivity = %[1]q\n[[stream]]\nname = 'S'\nmax_age = %[1]q", text))
		declared := strings.Contains(c.Definitions()[0].Config, fmt.Sprintf(`"max_age":%d,`, want))
		if c.ScrubInterval != want || *c.Stan.MaxAge != want || *c.Stan.Channels["a"].MaxInactivity != want || !declared {
			t.Errorf("%s: scrub_interval %v, stan.max_age %v, definition %s", text, c.ScrubInterval, *c.Stan.MaxAge, c.Definitions()[0].Config)
		}
	}
}

// A hint that ends in a line of TOML must lead to a file that loads.
func TestHintsLeadToAValidFile(t *testing.T) {
	const stream = "[[stream]]\nname = 'S'\n"
	for line, want := range map[string]string{
		"allow_direct = True":      "allow_direct = true",
		"no_ack = FALSE # for now": "no_ack = false",
		"max_msgs = 100,000":       "max_msgs = 100_000",
		"max_msgs = 1.000.000":     "max_msgs = 1_000_000",
		"max_msgs = 1 000":         "max_msgs = 1_000",
		"max_bytes = 100 MB":       `max_bytes = "100 MB"`,
	} {
		if got := problems(t, stream+line); len(got) != 1 || !strings.HasSuffix(got[0], ": "+want) {
			t.Errorf("%s: got %q, want the hint %s", line, got, want)
		}
		load(t, stream+want)
	}
	for text, want := range map[string]string{
		stream + "max_age = 2592000000000000":                       `nanoseconds, as in the JetStream API, write "30d"`,
		stream + "duplicate_window = 1.2e11":                        `write "2m"`,
		"scrub_interval = 90000000000":                              `write "1m30s"`,
		stream + `"max_age": 0,`:                                    ":3: this looks like JSON",
		stream + `metadata = {"owner": "ops"}`:                      ":3: this looks like JSON",
		"[[stream]]\n{\n  \"name\": \"S\"\n}":                       ":2: this looks like JSON",
		"{\n  \"name\": \"S\",\n  \"subjects\": [\n\"s\"\n]\n}":     ":1: this looks like JSON",
		`{"name": "S", "retention": "limits", "max_consumers": -1}`: ":1: this looks like JSON",
	} {
		if got := problems(t, text); len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("%s\ngot %q, want %s", text, got, want)
		}
	}
}
