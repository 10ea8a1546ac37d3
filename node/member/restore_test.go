package member

import (
	"fmt"
	"testing"

	"holdfast/node/machine"
	"holdfast/node/member/internal/membertest"
)

// Whoever watches the process hears from it while a large store is read.
func TestReadingAStoreGivesSignsOfLife(t *testing.T) {
	f := membertest.NewLog(t, machine.Options{})
	for i := range aliveEvery {
		f.CreateStream(fmt.Sprint("S", i))
	}
	f.Checkpoint()
	f.CreateStream("LAST")
	f.Checkpoint() // its horizon is the one before
	signs := 0
	alive := func() { signs++ }
	if _, err := restoreMachine(f.Store, 0, alive); err != nil {
		t.Fatal(err)
	}
	if signs < 3 { // two rows and an entry of each stream
		t.Errorf("%d signs of life while the state was read", signs)
	}
	checkpoint := f.Index
	for range 3 {
		f.Append(make([]byte, maxReleaseBytes))
	}
	signs = 0
	if _, _, err := readTail(f.Store, checkpoint, alive); err != nil || signs < 3 {
		t.Errorf("%d signs of life while the log was read: %v", signs, err)
	}
}
