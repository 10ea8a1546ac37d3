package cli

import (
	"testing"
	"time"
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
