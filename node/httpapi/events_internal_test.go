package httpapi

import (
	"testing"

	"holdfast/internal/health"
	"holdfast/node/status/events"
)

func TestAllAccountsSeeRefusalsButOnlyItsOwnTheirLikelyCause(t *testing.T) {
	for _, c := range []struct {
		event     events.Event
		isForeign bool
	}{
		{events.Event{Kind: events.Refusing, Severity: health.Alarm}, false},
		{events.Event{Kind: events.LikelyCause, Account: "A"}, false},
		{events.Event{Kind: events.LikelyCause, Account: "B"}, true},
		{events.Event{Kind: events.LikelyCause}, true},
		{events.Event{Kind: events.Passed}, true},
	} {
		if isForeign(&c.event, "A") != c.isForeign {
			t.Errorf("%+v", c)
		}
	}
}
