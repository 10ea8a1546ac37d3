package cli

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"holdfast/test/servers"
	"holdfast/test/wait"
)

func TestSinceTakesAnAgeOrADate(t *testing.T) {
	now := time.Date(2027, 1, 4, 9, 0, 0, 0, time.FixedZone("CET", 3600))
	for text, want := range map[string]string{
		"": "0001-01-01 00:00:00", "now": "2027-01-04 08:00:00", "90m": "2027-01-04 06:30:00", "3d": "2027-01-01 08:00:00",
		"2027-01-04": "2027-01-03 23:00:00", "2027-01-04 02:14": "2027-01-04 01:14:00", "2027-01-04 02:14:07 UTC": "2027-01-04 02:14:07",
		"-1h": "", "-1d": "", "d": "", "12": "", "yesterday": "",
	} {
		since, isValid := parseSince(text, now)
		if isValid != (want != "") || isValid && since.UTC().Format(time.DateTime) != want {
			t.Errorf("%q gives %s and %v, want %q", text, since.UTC(), isValid, want)
		}
	}
}

func TestEventsOfAllMembersAreListedInTheOrderOfTime(t *testing.T) {
	t.Parallel()
	s := startDeviceSite(t)
	leader := s.cluster.Leader()
	name := leader.Name()
	leader.Kill()
	await := func(texts ...string) {
		t.Helper()
		wait.For(t, servers.Timeout, "the events", func() error {
			out := s.run(0, []string{"events"})
			if !regexp.MustCompile("(?s)" + strings.Join(texts, ".*")).MatchString(out) {
				return fmt.Errorf("want %q in\n%s", texts, out)
			}
			return nil
		})
	}
	await("started", "became the leader", name+" does not respond")
	leader.Start()
	await(name+" +started", "became the leader", name+" +started after")

	var list struct {
		Events []struct {
			Time, Last   time.Time
			Member, Kind string
		}
	}
	if err := json.Unmarshal([]byte(s.run(0, []string{"events", "--json", "--since", "1h"})), &list); err != nil {
		t.Fatal(err)
	}
	started := map[string]bool{}
	for i, e := range list.Events {
		started[e.Member] = started[e.Member] || e.Kind == "start"
		if i > 0 && e.Last.IsZero() && e.Time.Before(list.Events[i-1].Time) {
			t.Errorf("%+v follows %+v", e, list.Events[i-1])
		}
	}
	if !started["n1"] || !started["n2"] || !started["n3"] {
		t.Errorf("a start is missing in %+v", list.Events)
	}
	if out := s.run(0, []string{"events", "--since", "2200-01-01"}); strings.Contains(out, "started") {
		t.Errorf("--since has left\n%s", out)
	}
	s.run(exitUsage, []string{"events", "--since", "yesterday"}, "12h")
}
