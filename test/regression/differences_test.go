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
	relayLine  = "A push consumer that delivers into a stream needs only the subjects that others can bring there"
	routerLine = "A user may pass on a reply subject that it has received, and the headers of a schedule if no stream gets them"
	rollupLine = "a user's `Nats-Rollup: all` needs all the stream's subjects"
)

// differences is the one list of the intended differences to the previous release. A new release begins with an empty list.
var differences = []difference{
	{"listener on >", "heard", "@.ask", "A reload no longer opens private inboxes"},
	{"auditor", "received", `\$JS.EVENT.ADVISORY.@ @`, "such a user again receives the advisories that a stream has stored"},
	{"relay .* beside a source", "stored in @-books", `@.order=\d+ @.refund=\d+`, relayLine},
	{"relay .* beside a source", "findings", "", relayLine},
	{"absent named worker", "findings", "lost_messages no_worker", "A consumer with acks is a worker if it outlives its client"},
	{"router for _INBOX_own", "passed reply", "_INBOX_own.1", routerLine},
	{"router .*", "passed header", "timer", routerLine},
	{"rollup with allow_msg_schedules", "rollup of all", "nats: rollup value invalid.*", rollupLine},
	{"rollup with allow_msg_schedules", "stored in @", `@.other=\d+ @.own=1`, rollupLine},
	{"rollup with allow_msg_schedules", "findings", "refused_messages", rollupLine},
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
