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
		State:   State{Store: long, Leader: long, Members: slices.Repeat([]Member{member}, 100), AlarmCount: math.MaxInt, StalledSources: math.MaxInt},
		Waiting: long, Alarms: slices.Repeat([]string{long}, 100), StoreBytes: math.MaxInt64, FreeBytes: math.MaxInt64, MemberLag: math.MaxInt64,
		SourceLag: math.MaxInt64, BackupAgeSeconds: new(int64(math.MaxInt64)), CertificateSeconds: new(int64(math.MinInt64)), SteadySeconds: math.MaxInt64,
	}
	r.Warnings, r.WarningCount, r.Stalled = r.Alarms, math.MaxInt, long
	r.Findings, r.FindingCount = slices.Repeat([]Findings{{long, math.MaxInt, long}}, 100), math.MaxInt
	r.Backlog = Backlog{math.MaxInt64, math.MaxInt64, math.MaxInt64}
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
	f.Add([]byte(`{"members":[{"name":"\u001b[2J","version":"a\"}\n","state":"\u202e"}],"leader":"\r","waiting":"\u009b\u202e\u2028","alarms":["\n\u0007"],"warnings":["\r"],"findings":[{"kind":"\n","cause":"\u001b"}],"free_bytes":-1}`))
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
