package findings

import (
	"strings"
	"testing"
	"time"
)

func TestMirrorIsAFindingFromItsStopUntilItContinues(t *testing.T) {
	w, start := NewWatcher("n1", time.Minute), time.Unix(2e9, 0)
	observe := func(at time.Duration, stopped ...Mirror) []Finding {
		return w.Observe(&Sample{Elapsed: at, Date: start.Add(at), StoppedMirrors: stopped}).Findings
	}
	first, second := Mirror{"A", "FIRST", "READINGS", false}, Mirror{"A", "SECOND", "KV_settings", true}
	observe(0, first)
	found := observe(time.Hour, second, first)
	if len(found) != 2 || found[0].Stream != "FIRST" || !found[0].Since.Equal(start) || !found[1].Since.Equal(start.Add(time.Hour)) {
		t.Errorf("two stopped mirrors give %+v", found)
	}
	if f := found[1]; !strings.Contains(f.Cause, "a history that the mirror does not know") || !strings.Contains(f.Remedy, "`holdfast reload`") {
		t.Errorf("a bucket with an unknown history gives %+v", f)
	}
	found = observe(2 * time.Hour)
	if len(found) > 0 {
		t.Errorf("no stopped mirror gives %+v", found)
	}
}
