package bridge

import "testing"

func TestTheForecastSaysThatItCoversOnlyTheQueues(t *testing.T) {
	s := Status{Name: "cloud", Reason: "no route", Backlog: 90, SpaceSeconds: new(int64(7200))}
	const want = "bridge cloud: not connected (no route); backlog 90; the queues have space for 2 h more, but a stream's limits may remove messages sooner"
	if got := s.String(); got != want {
		t.Error(got)
	}
}
