package findings

import (
	"strings"
	"testing"
	"time"
)

func TestArchiveIsAFindingWhileItLagsAndForADayAfterAGap(t *testing.T) {
	for _, test := range []struct {
		archive Archive
		cause   string
	}{
		{Archive{Lag: time.Hour + 59*time.Second, Error: "refused"}, ""},
		{Archive{Lag: time.Hour + time.Minute, Error: "refused"}, `archive.url of n1 lacks the changes of the last 61 min: "refused"`},
		{Archive{SinceGap: 23 * time.Hour}, "some times cannot be restored"},
		{Archive{SinceGap: 24 * time.Hour}, ""},
	} {
		test.archive.Target, test.archive.Interval = "url", time.Hour
		list := NewWatcher("n1", time.Minute).Observe(&Sample{Elapsed: 48 * time.Hour, Date: time.Unix(2e9, 0), Archives: []Archive{test.archive}})
		found := list.Counts[ArchiveBehind] == 1
		if found != (test.cause != "") || (found && !strings.Contains(list.Findings[0].Cause, test.cause)) {
			t.Errorf("%+v gives %+v", test.archive, list.Findings)
		}
	}
}
