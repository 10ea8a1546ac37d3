package recall

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// onlooker is a member that hears of who waits at others.
type onlooker struct {
	*testing.T
	pulls
	tick uint64
}

func newOnlooker(t *testing.T) *onlooker {
	return &onlooker{T: t, pulls: pulls{share: maxPullsBytes}, tick: 1000}
}

// hears takes a report; of each word the first character says whether one more or one
// fewer waits for the rest.
func (o *onlooker) hears(from string, term uint64, whole bool, words string) {
	o.Helper()
	sent := pullsReport{term: term, whole: whole}
	for _, word := range strings.Fields(words) {
		c := waiting{inbox: inbox{"A", word[1:]}}
		if word[0] == '+' {
			c.requests = 1
		}
		sent.changes = append(sent.changes, c)
	}
	report, err := decodePulls(sent.encode())
	if err != nil {
		o.Fatal(err)
	}
	o.heard(from, &report, o.at.leader == "self", o.tick)
}

func (o *onlooker) leads(term uint64) { o.succeed("self", term, o.tick) }

// recalls checks whom it tells to ask again.
func (o *onlooker) recalls(when, want string) {
	o.Helper()
	var told []string
	for _, to := range o.due(o.at.leader == "self", o.tick) {
		told = append(told, to.subject)
	}
	slices.Sort(told)
	if got := strings.Join(told, " "); got != want {
		o.Errorf("%s: %q are told, want %q", when, got, want)
	}
}

func TestNextLeaderRecallsWhoWaited(t *testing.T) {
	o := newOnlooker(t)
	o.hears("n1", 3, true, "+gone +stays +twice")
	o.hears("n1", 3, false, "+late +twice -gone -twice")
	o.unlink("n1")
	o.recalls("without a leader", "")
	o.leads(4)
	o.recalls("as it leads", "late stays twice")
	o.tick += recallTicks
	o.recalls("later", "")
}

func TestLeaderThatLivesTellsItsClients(t *testing.T) {
	o := newOnlooker(t)
	o.hears("n1", 3, true, "+a +b")
	o.leads(4)
	o.recalls("in a hand-over", "")
	o.tick += recallTicks - 1
	o.hears("n1", 3, false, "-a -b")
	o.tick++
	o.recalls("after it", "")
}

// A leader that was deposed tells its clients when perhaps nobody serves them yet.
func TestClientsOfADeposedLeaderAreToldAgain(t *testing.T) {
	o := newOnlooker(t)
	o.hears("n1", 3, true, "+a +b")
	o.leads(4)
	o.at.change(waiting{inbox: inbox{"A", "b"}, requests: 1}, o.share)
	o.tick += recallTicks
	o.recalls("who has not asked again", "a")
}

// A leader whose process dies may lead again before anybody else does.
func TestOthersRecallForALeaderThatIsBack(t *testing.T) {
	for _, lost := range []bool{true, false} {
		o := newOnlooker(t)
		o.hears("n1", 3, true, "+a +b")
		if lost {
			o.unlink("n1")
		}
		o.hears("n1", 4, true, "")
		o.recalls("before its subscriptions are known", "")
		o.hears("n1", 4, false, "+b")
		o.tick += recallTicks
		want := ""
		if lost {
			want = "a"
		}
		o.recalls(fmt.Sprintf("with lost=%t", lost), want)
	}
}

func TestReportsThatDoNotCount(t *testing.T) {
	o := newOnlooker(t)
	o.hears("n1", 3, true, "+a")
	o.hears("n2", 3, true, "+two-leaders-in-a-term")
	o.hears("n2", 2, true, "+late")
	o.hears("n2", 4, false, "+without-a-beginning")
	o.unlink("n1")
	o.leads(5)
	o.hears("n2", 6, true, "+while-it-leads")
	o.recalls("as it leads", "a")
}

func TestListOfWhoWaitsIsBounded(t *testing.T) {
	o := newOnlooker(t)
	o.share = maxPullsBytes / 2
	o.leads(1)
	come := func(account string, number int) bool {
		return o.at.change(waiting{inbox: inbox{account, fmt.Sprintf("_INBOX.%020d", number)}, requests: 1}, o.share)
	}
	most := 0
	for come("greedy", most) {
		most++
	}
	if most < 10_000 || !come("modest", 0) {
		t.Errorf("room for %d clients of one account, and none of another", most)
	}
	report := pullsReport{whole: true, changes: o.at.list}
	if size := len(report.encode()); size > maxPullsBytes {
		t.Errorf("a report of %d bytes", size)
	}
	o.at.change(waiting{inbox: o.at.list[0].inbox, requests: 0}, o.share)
	if !come("greedy", most) {
		t.Error("no room after one has left")
	}
}

func FuzzDecodePulls(f *testing.F) {
	f.Add((&pullsReport{term: 7, whole: true, changes: []waiting{{inbox: inbox{"A", "_INBOX.1"}, requests: 2}}}).encode())
	f.Add((&pullsReport{term: 7, changes: []waiting{{inbox: inbox{"", "_INBOX.1"}, requests: 0}}}).encode())
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, body []byte) {
		report, err := decodePulls(body)
		if err != nil {
			return
		}
		again := report.encode()
		if second, err := decodePulls(again); err != nil || len(again) > len(body) || !bytes.Equal(second.encode(), again) {
			t.Fatalf("%x encodes to %x, %v", body, again, err)
		}
	})
}
