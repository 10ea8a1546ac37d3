package sitereport

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"
)

func TestTheLargestReportFitsAndIsRead(t *testing.T) {
	long := strings.Repeat(`"`, 9000) // two bytes each in JSON
	member := Member{Name: long, State: long, Version: long, UplinksDown: math.MaxInt}
	r := Report{
		State:   State{Store: long, Deployment: long, Leader: long, Members: slices.Repeat([]Member{member}, 100), AlarmCount: math.MaxInt, StalledSources: math.MaxInt},
		Waiting: long, Alarms: slices.Repeat([]string{long}, 100), StoreBytes: math.MaxInt64, FreeBytes: math.MaxInt64, MemberLag: math.MaxInt64,
		SourceLag: math.MaxInt64, BackupAgeSeconds: new(int64(math.MaxInt64)), CertificateSeconds: new(int64(math.MinInt64)), SteadySeconds: math.MaxInt64,
	}
	r.Warnings, r.WarningCount, r.Stalled = r.Alarms, math.MaxInt, long
	r.WarningKinds = r.Alarms
	r.Findings, r.FindingCount = slices.Repeat([]Findings{{long, math.MaxInt, long, math.MaxInt}}, 100), math.MaxInt
	r.Backlog = Backlog{math.MaxInt64, math.MaxInt64, math.MaxInt64}
	r.Authorities, r.HubAddresses, r.HubHosts = r.Alarms, r.Alarms, r.Alarms
	r.IntervalSeconds, r.Rare = math.MaxInt64, true
	r.NoSpace, r.NoMemory, r.AccountsDiffer, r.ReloadFailed, r.RestartNeeded = true, true, true, true, true
	if _, err := Decode(Encode(r)); err != nil {
		t.Error(err)
	}
	if r.Members[0] != member || r.Alarms[0] != long {
		t.Error("Encode has changed the caller's lists")
	}
}

func TestDecodeRefusesWhatIsNoReport(t *testing.T) {
	for _, payload := range []string{"", "null", "{}", "[]", `{"members":7}`, `{"members":[{}]}` + strings.Repeat(" ", MaxBytes)} {
		if _, err := Decode([]byte(payload)); err == nil {
			t.Errorf("%.20q was accepted", payload)
		}
	}
	if _, err := Decode([]byte(`{"members":[{}],"of_a_later_release":1}`)); err != nil {
		t.Error(err)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(`{"members":[{"name":"\u001b[2J","version":"a\"}\n","state":"\u202e"}],"leader":"\r","deployment":"\u001b","waiting":"\u009b\u202e\u2028","alarms":["\n\u0007"],"warnings":["\r"],"findings":[{"kind":"\n","cause":"\u001b"}],"free_bytes":-1}`))
	f.Add([]byte(`{"members":[` + strings.Repeat("{},", 4000) + `{}],"backup_age_seconds":9223372036854775807}`))
	f.Fuzz(func(t *testing.T, payload []byte) {
		r, err := Decode(payload)
		if err != nil {
			return
		}
		if text := fmt.Sprintf("%v", *r); strings.ContainsFunc(text, func(c rune) bool { return !unicode.IsPrint(c) }) {
			t.Errorf("not printable: %q", text)
		}
		if len(r.Members) > MaxMembers || r.FreeBytes < 0 || r.BackupAgeSeconds != nil && *r.BackupAgeSeconds > maxSeconds || len(Encode(*r)) > MaxBytes {
			t.Errorf("not bounded: %+v", r)
		}
	})
}

func TestReportsAreDueRegularlyAndAfterAChange(t *testing.T) {
	var s Schedule
	var sent []string
	for second := range 140 {
		r := Report{State: State{Members: []Member{{Name: "n1"}}, Serving: second < 70}, FreeBytes: int64(second), Waiting: fmt.Sprint(second)}
		if payload := s.Next(r, second < 110 || second >= 120, time.Unix(int64(second), 0)); payload != nil {
			decoded, _ := Decode(payload)
			sent = append(sent, fmt.Sprint(second, "/", decoded.SteadySeconds))
		}
	}
	if got, want := strings.Join(sent, " "), "0/0 5/5 35/35 65/65 70/0 75/5 105/35 120/50 125/55"; got != want {
		t.Errorf("sent at %s, want %s", got, want)
	}
}

// follower returns the report of a follower without a problem.
func follower() Report {
	members := []Member{{Name: "n1", Connected: true}, {Name: "n2", Connected: true}, {Name: "n3", Connected: true}}
	return Report{State: State{Members: members, Serving: true, Leader: "n1", FindingCount: 1}, StoreBytes: 9, FreeBytes: 1}
}

// sendTimes returns the seconds at which a member reports within 15 minutes. change applies from second 700.
func sendTimes(s Schedule, change func(*Report)) string {
	var sent []int
	for second := range 900 {
		r := follower()
		if second >= 700 {
			change(&r)
		}
		if s.Next(r, true, time.Unix(int64(second), 0)) != nil {
			sent = append(sent, second)
		}
	}
	return fmt.Sprint(sent)
}

func TestAFollowerOfAnInvitedSiteReportsRarelyUntilItHasAProblem(t *testing.T) {
	invited, unchanged := Schedule{Member: "n2", Invited: true}, func(*Report) {}
	for want, s := range map[string]Schedule{"[0 5 605]": invited, "[0 5 65 125 ": {Member: "n1", Invited: true}, "[0 5 35 65 ": {Member: "n2"}} {
		if got := sendTimes(s, unchanged); !strings.HasPrefix(got, want) {
			t.Errorf("%s, invited %t: sent at %s, want %s", s.Member, s.Invited, got, want)
		}
	}
	for name, change := range map[string]func(*Report){
		"it leads":                   func(r *Report) { r.Leader = "n2" },
		"it does not serve":          func(r *Report) { r.Serving = false },
		"another follower is away":   func(r *Report) { r.Members[2].Connected = false },
		"the leader has no uplink":   func(r *Report) { r.Members[0].UplinksDown = 1 },
		"it waits":                   func(r *Report) { r.Waiting = "a snapshot" },
		"an alarm":                   func(r *Report) { r.AlarmCount = 1 },
		"a warning":                  func(r *Report) { r.WarningCount = 1 },
		"no space":                   func(r *Report) { r.NoSpace = true },
		"low space":                  func(r *Report) { r.StoreBytes = 10 },
		"no memory":                  func(r *Report) { r.NoMemory = true },
		"a failed reload":            func(r *Report) { r.ReloadFailed = true },
		"a restart is needed":        func(r *Report) { r.RestartNeeded = true },
		"a repair":                   func(r *Report) { r.RecentRepair = true },
		"a certificate that expires": func(r *Report) { r.CertificateSeconds = new(int64(86400)) },
	} {
		if got, want := sendTimes(invited, change), "[0 5 605 700 705 765 825 885]"; got != want {
			t.Errorf("%s: sent at %s, want %s", name, got, want)
		}
	}
}
