package events

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"holdfast/internal/health"
)

func TestPublicEventsNameNothingAndShareTheSameLines(t *testing.T) {
	alias := func(text string) string { return fmt.Sprint(crc32.ChecksumIEEE([]byte(text))) }
	outline := func(l List) (lines []string) {
		for _, e := range l.Merged().Events {
			lines = append(lines, fmt.Sprint(e.ID, e.Kind, e.members(), e.label(), e.Time))
		}
		return lines
	}
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		pick := func(values ...string) string { return values[random.IntN(len(values))] }
		list := List{Notes: []string{"MARK"}}
		for i := range 100 {
			list.Events = append(list.Events, Event{
				ID: fmt.Sprint(i), Time: night.Add(time.Duration(i) * time.Second), Member: pick("n1", "n2", "n3"), Kind: pick(health.NoSpace, "of_a_later_release"),
				Severity: health.Severity(pick("", "alarm", "finding")), Ends: random.IntN(4) == 0,
				Subject: pick("", "MARK 1", "MARK 2"), Account: pick("", "MARK"), Text: pick("MARK 1", "MARK 2"),
			})
		}
		public := list.Public(alias, "run it")
		if encoded, _ := json.Marshal(public); strings.Contains(string(encoded), "MARK") {
			t.Fatalf("seed %d: %s", seed, encoded)
		}
		if got, want := outline(public), outline(list); fmt.Sprint(got) != fmt.Sprint(want) || len(want) == len(list.Events) {
			t.Fatalf("seed %d: got\n%q, want\n%q", seed, got, want)
		}
	}
}
