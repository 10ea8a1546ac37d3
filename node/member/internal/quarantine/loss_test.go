package quarantine

import (
	"testing"

	"holdfast/node/machine"
	"holdfast/node/member/internal/membertest"
)

func TestEntriesThatNoClientCausedAreNoLoss(t *testing.T) {
	log := membertest.NewLog(t, machine.Options{})
	lost := func() bool {
		_, lost := MeasureLoss(log.Store, 2, log.Index, func() {})
		return lost
	}
	log.Apply(func(*machine.Batch) {}) // as the first batch of a new level
	if lost() {
		t.Error("a batch without commands counts as a lost write")
	}
	log.CreateStream("S")
	if !lost() {
		t.Error("a new stream does not count as a lost write")
	}
}
