package regression

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// difference is an intended change of some facts. The program, the aspect and the value that this release shows are
// regular expressions for the whole text.
type difference struct{ program, aspect, is, changelog string }

const (
	willsLine    = "Wills no longer stop a cluster whose store is full"
	majorityLine = "Without a majority, messages with QoS 0 keep flowing between the devices of a node"
	importLine   = "MQTT devices follow a reloaded import"
)

// differences is the one list of the intended differences to the previous release. A new release begins with an empty list.
var differences = []difference{
	{"full store", "purge|QoS 1 after the purge", works, willsLine},
	{"lost majority", "QoS 0 without a majority", works, majorityLine},
	{"reloaded import", "the device hears after the reload", "added", importLine},
}

// findDifference returns the difference that explains a value, or nil.
func findDifference(f fact, value string) *difference {
	matches := func(pattern, text string) bool { return regexp.MustCompile("^(?:" + pattern + ")$").MatchString(text) }
	for i, d := range differences {
		if matches(d.program, f.program) && matches(d.aspect, f.aspect) && matches(d.is, value) {
			return &differences[i]
		}
	}
	return nil
}

func TestEachDifferenceIsInTheChangelog(t *testing.T) {
	text, err := os.ReadFile("../../CHANGELOG.md")
	check(t, err)
	newest := strings.Split(string(text), "\n## ")[1]
	for _, d := range differences {
		if !strings.Contains(strings.Join(strings.Fields(newest), " "), d.changelog) {
			t.Errorf("the newest release in the changelog does not say %q", d.changelog)
		}
	}
}
