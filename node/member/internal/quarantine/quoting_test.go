package quarantine

import (
	"strings"
	"testing"

	"holdfast/wal"
)

func TestTheAdvisedCommandsQuoteThePath(t *testing.T) {
	alarm := new(Loss).alarm("n1", &wal.Quarantined{Path: "/my disk/quarantine/old copy.db"})
	for _, want := range []string{"`holdfast inspect --file '/my disk/quarantine/old copy.db' --export FILE`", "`holdfast discard 'old copy'`"} {
		if !strings.Contains(alarm, want) {
			t.Errorf("the alarm lacks %s: %s", want, alarm)
		}
	}
}
