package journal

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/health"
	"holdfast/internal/sites/silentsite"
	"holdfast/node/status/events"
)

const siteStep = 5 * time.Second

// hubRig is a member of a hub. Each of its running sites reports once a minute, in a second of its own.
type hubRig struct {
	*rig
	watch      silentsite.Watch
	other      silentsite.Watch // of a second member
	isFull     bool
	isDead     []bool
	reportedAt []time.Time
}

func newHubRig(t *testing.T, sites int) *hubRig {
	h := &hubRig{rig: newRig(t).run(), isDead: make([]bool, sites), reportedAt: make([]time.Time, sites)}
	h.spend(4 * time.Minute)
	return h
}

func (h *hubRig) spend(d time.Duration) {
	for ; d > 0; d -= siteStep {
		overdue, now := []silentsite.Site{}, h.now.UnixNano()
		for i := range h.isDead {
			isDue := (h.now.Unix()/5+int64(i))%12 == 0
			if isDue && !h.isDead[i] && h.status.Serving && !h.isFull {
				h.reportedAt[i] = h.now
			}
			site := silentsite.Site{ID: silentsite.ID{Account: "APP", Name: fmt.Sprint("shop", i)}, ReportedAt: h.reportedAt[i].UnixNano(), ReportDate: h.reportedAt[i]}
			if !h.reportedAt[i].IsZero() && site.IsOverdue(now) {
				overdue = append(overdue, site)
			}
		}
		if h.status.Serving {
			h.other.Judge(slices.Clone(overdue), now, !h.isFull, []silentsite.Uptime{h.watch.Uptime()})
			h.RecallSilentSites(overdue)
			h.watch.Judge(overdue, now, !h.isFull, []silentsite.Uptime{h.other.Uptime()})
			h.status.OverdueSites, h.status.Problems = overdue, silentsite.Warnings(overdue)
		}
		h.pass(siteStep)
	}
}

func (h *hubRig) elect() {
	h.status.Serving = false
	h.spend(siteStep)
	h.status.Serving = true
}

// restartMember restarts one of the two members, while the other one serves.
func (h *hubRig) restartMember(isOther bool) {
	if isOther {
		h.other = silentsite.Watch{}
	} else {
		h.watch = silentsite.Watch{}
	}
	h.spend(siteStep)
}

// restart is that of the whole hub. It takes a while to judge the sites again, as a member does that has to catch up.
func (h *hubRig) restart(after time.Duration) {
	h.halt()
	h.cutPower(after)
	h.other = silentsite.Watch{}
	h.watch, h.status.OverdueSites, h.status.Problems = silentsite.Watch{}, nil, nil
	h.run()
	for range 3 {
		h.pass(siteStep)
	}
}

func (h *hubRig) expectEvents(beginnings ...string) {
	h.t.Helper()
	all := h.ofKind(health.SilentSite)
	if !slices.EqualFunc(all, beginnings, func(e events.Event, want string) bool { return strings.HasPrefix(e.Text, want) }) {
		h.t.Fatalf("the events are %+v, want %q", all, beginnings)
	}
}

func TestEachSilentSiteHasItsOwnEvent(t *testing.T) {
	h := newHubRig(t, 3)
	h.isDead[0] = true
	h.spend(4 * time.Minute)
	h.expectEvents("site shop0 is silent")

	h.isDead[1] = true
	h.spend(4 * time.Minute)
	h.elect()
	h.restart(time.Hour)
	h.spend(5 * time.Minute)
	h.expectEvents("site shop0 is silent", "site shop1 is silent")

	h.isDead[0] = false
	h.spend(time.Minute)
	h.expectEvents("site shop0 is silent", "site shop1 is silent", "ended")
	if got := h.status.Problems; len(got) != 1 || !strings.Contains(got[0].Text, "shop1") {
		t.Errorf("the warnings are %v", got)
	}
}

func TestASiteThatFallsSilentDoesNotContinueTheEventOfOneThatReturns(t *testing.T) {
	h := newHubRig(t, 0)
	for _, name := range []string{"north", "south"} {
		h.status.OverdueSites = []silentsite.Site{{ID: silentsite.ID{Name: name}, IsSilent: true}}
		h.pass(time.Second)
	}
	h.expectEvents("site north is silent", "ended", "site south is silent")
}

func TestMoreThanFiveSitesInAMinuteShareAnEvent(t *testing.T) {
	for dead, want := range map[int][]string{
		5:   slices.Repeat([]string{"site shop"}, 5),
		6:   {"6 sites are silent: shop0, shop1, shop2, shop3, shop4, shop5"},
		150: {"150 sites are silent: shop0, "},
	} {
		h := newHubRig(t, 160)
		for i := range dead {
			h.isDead[i] = true
		}
		h.spend(5 * time.Minute)
		h.restart(time.Minute)
		h.spend(5 * time.Minute)
		h.expectEvents(want...)
		if got := len(h.status.Problems); got != min(dead, 101) {
			t.Errorf("%d silent sites have %d warnings", dead, got)
		}
		clear(h.isDead)
		h.spend(time.Minute)
		h.expectEvents(append(want, slices.Repeat([]string{"ended"}, len(want))...)...)
	}
}

// The rule: a site has a warning if it has been dead for long while the hub could hear it, and keeps that until it reports.
// A site that runs gets none. The restart of a single member changes nothing.
// An open event names each site that has had a warning for over a minute.
func TestSilentSitesFollowTheirRule(t *testing.T) {
	const sites = 12
	for seed := range uint64(10) {
		random, h := rand.New(rand.NewPCG(seed, 0)), newHubRig(t, sites)
		var diedAt, warnedAt [sites]time.Time
		var hearsSince time.Time
		for range 60 {
			switch i := random.IntN(sites); random.IntN(10) {
			case 0, 1, 2:
				h.isDead[i] = !h.isDead[i]
			case 3:
				copy(h.isDead, slices.Repeat([]bool{random.IntN(2) == 0}, i))
			case 4:
				h.elect()
			case 5:
				h.restart(time.Duration(random.IntN(600)) * time.Second)
				hearsSince = h.now
			case 6:
				h.isFull = true
				h.spend(time.Duration(random.IntN(600)) * time.Second)
				h.isFull, hearsSince = false, h.now
			case 7, 8:
				h.restartMember(i%2 == 0)
				h.restartMember(i%3 == 0)
			}
			for i, isDead := range h.isDead {
				if !isDead {
					diedAt[i] = time.Time{}
				} else if diedAt[i].IsZero() {
					diedAt[i] = h.now
				}
			}
			h.spend(time.Duration(70+random.IntN(120)) * time.Second)
			var named string
			for _, text := range h.book.siteLines().texts {
				named += text + ","
			}
			for i := range sites {
				name := fmt.Sprint("shop", i)
				isWarned := slices.ContainsFunc(h.status.Problems, func(p health.Problem) bool { return strings.Contains(p.Text, name+" ") })
				const late = silentsite.After + 3*siteStep
				isDue := h.isDead[i] && h.now.Sub(diedAt[i]) > late && h.now.Sub(hearsSince) > late
				hadEvent := !warnedAt[i].IsZero() && h.reportedAt[i].Before(warnedAt[i])
				isNamed := strings.Contains(named, name+" ") || strings.Contains(named, name+",")
				switch {
				case isWarned && (!h.isDead[i] || h.now.Sub(h.reportedAt[i]) < silentsite.After):
					t.Fatalf("seed %d: %s has a warning too early", seed, name)
				case !isWarned && (isDue || hadEvent):
					t.Fatalf("seed %d: %s has no warning", seed, name)
				case isNamed && !isWarned, !isNamed && isDue && h.now.Sub(diedAt[i]) > late+time.Minute && h.now.Sub(hearsSince) > late+time.Minute:
					t.Fatalf("seed %d: the warning of %s is %v, and the open events are %q", seed, name, isWarned, named)
				}
				if isNamed {
					warnedAt[i] = h.now
				}
			}
		}
	}
}
