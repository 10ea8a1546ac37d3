package regression

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// differences is the one list of the intended differences to the previous release. A new release begins with an empty list.
var differences = []difference{
	{inDistantSite, "a request between the near members", "what comes first", "the response", promptResponses},
	{inDistantSite, "a requester that has just subscribed", "responses that arrive once", "all", promptResponses},
	{inDistantSite, "a requester that a response may miss", "responses to a new queue group", "not all", missedResponses},
	{inDistantSite, "a requester that a response may miss", "large responses beside a watcher", "not all", missedResponses},
	{inDistantSite, "a retained value during a SUBSCRIBE", "values that arrive live exactly once", "all", "no longer arrives twice as a live one"},
	{inDistantSite, "a job that closes without a flush", "stored messages", "all", "A job that closes while it is slowed keeps its last messages"},
	{inDistantSite, "the neighbours of a flood", "alarms ahead of a later commit", "all", quietNeighbours},
	{inDistantSite, "the neighbours of a flood", "stored readings of the program", "all", quietNeighbours},
	{inDistantSite, "the neighbours of a flood", "stored readings of the quiet device", "all", quietNeighbours},
}

// These sentences of the changelog explain several differences.
const (
	promptResponses = "A device's response no longer waits for the farthest member"
	missedResponses = "A subscription that is made just before its request can miss a device's response"
	quietNeighbours = "A flood no longer pauses its quiet neighbours. It costs them no messages"
)

// difference is an intended change of some facts. The program, the aspect and the value that this release shows are
// regular expressions for the whole text.
type difference struct {
	in                             comparison
	program, aspect, is, changelog string
}

// comparison names the test that shows a difference.
type comparison int

const (
	inSites comparison = iota
	inProduct
	inCapacity
	inDistantSite
)

// verdict tracks which of the listed differences a comparison has shown.
type verdict struct {
	t     *testing.T
	in    comparison
	shown map[int]bool
}

func newVerdict(t *testing.T, in comparison) *verdict {
	return &verdict{t: t, in: in, shown: map[int]bool{}}
}

// find returns the index of the difference that explains a value, or -1.
func (v *verdict) find(f fact, value string) int {
	matches := func(pattern, text string) bool { return regexp.MustCompile("^(?:" + pattern + ")$").MatchString(text) }
	return slices.IndexFunc(differences, func(d difference) bool {
		return d.in == v.in && matches(d.program, f.program) && matches(d.aspect, f.aspect) && matches(d.is, value)
	})
}

func (v *verdict) explains(f fact, value string) bool { return v.find(f, value) >= 0 }

// noteShown takes a value that differs from that of the previous release.
func (v *verdict) noteShown(f fact, value string) { v.shown[v.find(f, value)] = true }

func (v *verdict) checkAllShown() {
	for i, d := range differences {
		if d.in == v.in && !v.shown[i] && !v.t.Failed() {
			v.t.Errorf("%s: %s: a difference is listed, but no run shows it", d.program, d.aspect)
		}
	}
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
