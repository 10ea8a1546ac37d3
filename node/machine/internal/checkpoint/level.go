package checkpoint

import (
	"fmt"

	"holdfast/internal/feature"
	"holdfast/protocol"
)

// Level returns the cluster's level, which decides the version of the values.
func (w *Writer) Level() int { return max(w.level, protocol.BaseLevel) }

// RaiseLevel raises the level unless it is as high already. The next checkpoint saves it.
func (w *Writer) RaiseLevel(level int) {
	if level > w.Level() {
		w.level, w.levelUnsaved = level, true
	}
}

func (w *Writer) version() byte {
	switch {
	case w.level >= feature.QueuedRepublishes:
		return Version
	case w.level >= feature.QueueSweeps:
		return SweepsVersion
	case w.level >= feature.SharedQueues:
		return QueuesVersion
	case w.level >= feature.Outcomes:
		return OutcomeVersion
	case w.level >= feature.Ledgers:
		return LedgerVersion
	case w.level >= feature.LossCounts:
		return LossVersion
	case w.level > protocol.BaseLevel:
		return MiddleVersion
	}
	return BaseVersion
}

func (w *Writer) saveLevel() {
	if w.levelUnsaved {
		w.Object(0).Put(KeyLevel, []byte{byte(w.level)})
		w.levelUnsaved = false
	}
}

// RestoreLevel takes the level from the end of the sorted pairs, and returns the other pairs.
func (w *Writer) RestoreLevel(all []protocol.Pair) ([]protocol.Pair, error) {
	at := FindKind(all, KeyLevel)
	if at == len(all) {
		return all, nil
	}
	p := all[at]
	if at != len(all)-1 || len(p.Value) != 1 || p.Value[0] <= protocol.BaseLevel {
		return nil, fmt.Errorf("restore key %x: %w", p.Key, protocol.ErrMalformed)
	}
	if w.level = int(p.Value[0]); w.level > protocol.MaxLevel {
		return nil, protocol.CheckVersion("the cluster level", w.level, protocol.MaxLevel)
	}
	return all[:at], nil
}
