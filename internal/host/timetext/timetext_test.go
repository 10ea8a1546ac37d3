package timetext

import (
	"testing"
	"time"
)

func TestEveryPrintedTimeIsRead(t *testing.T) {
	moment := time.Date(2026, 12, 30, 3, 57, 0, 0, time.UTC)
	for _, text := range []string{
		"2026-12-30 03:57:00 UTC", "2026-12-30T03:57:00Z", "2026-12-30T03:57:00+0000", "2026-12-30 03:57:00Z", "2026-12-30T03:57Z",
		"2026-12-30 04:57 +01:00", "2026-12-30 01:57:00-02", "2026-12-30 09:27:00.000 +0530 IST", moment.String(), "20261230T035700.000000000Z",
	} {
		if got, err := Parse(text); err != nil || !got.Equal(moment) {
			t.Errorf("%q gives %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "2026-12-30", "2026-12-30 03:57:00", "2026-12-30 03:57 CET", "2026-13-30 03:57Z", "2026-12-30 24:57Z"} {
		if got, err := Parse(text); err == nil {
			t.Errorf("%q gives %v", text, got)
		}
	}
}
