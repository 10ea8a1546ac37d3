package broker

import (
	"fmt"
	"testing"
)

func TestTheSampleOfUntakenTopicsIsBoundedAndHasSpaceForAQuietClient(t *testing.T) {
	var s untakenSample
	for i := range int64(1000) {
		now := i * sweepInterval / 10
		s.add(fmt.Sprint("noise.", i), "noisy", now)
		if i == 500 {
			s.add("typo", "quiet", now)
		}
	}
	if s.bySubject["typo"] == nil || len(s.bySubject) != maxUntakenOfClient+1 {
		t.Errorf("the sample is %v", s.bySubject)
	}
	for i := range int64(1000) {
		s.add(fmt.Sprint("fleet.", i), fmt.Sprint(i), (1000+i)*sweepInterval)
	}
	if s.bySubject["fleet.999"] == nil || len(s.bySubject) != maxUntaken || len(s.perClient) != maxUntaken {
		t.Errorf("the sample has %d subjects of %d clients", len(s.bySubject), len(s.perClient))
	}
}
