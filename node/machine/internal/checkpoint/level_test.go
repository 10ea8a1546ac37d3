package checkpoint

import (
	"testing"

	"holdfast/protocol"
)

// A store reads this pair when it has lost the file with its level.
func TestTheLevelIsSavedWhereTheStoreLooksForIt(t *testing.T) {
	w := NewWriter(1 << 10)
	w.RaiseLevel(protocol.MaxLevel)
	w.Begin(func() {})
	puts := w.Finish().puts
	if len(puts) != 1 || string(puts[0].Key) != protocol.LevelKey || puts[0].Value[0] != protocol.MaxLevel {
		t.Errorf("the checkpoint has %x", puts)
	}
}
