package broker

import (
	"maps"
	"slices"

	"holdfast/node/machine"
)

// patternsPerFlush keeps a new leader with many sessions from stalling its loop.
const patternsPerFlush = 256

// foreignInterest makes the leader listen to the patterns of all queues. A device of another account or cluster may
// publish to them with QoS 1 or 2, and one member has to put that message into the log.
type foreignInterest struct {
	listening map[string]bool
	missing   []string // the patterns that the sessions had when this member began to lead
}

func (f *foreignInterest) set(in *interest, pattern string, listens bool) {
	switch {
	case listens == f.listening[pattern]:
	case listens:
		if f.listening == nil {
			f.listening = map[string]bool{}
		}
		f.listening[pattern] = true
		in.add(filterKey{pattern: pattern})
	default:
		delete(f.listening, pattern)
		in.remove(filterKey{pattern: pattern})
	}
}

func (f *foreignInterest) catchUp(in *interest, r *machine.MQTTRegistry) {
	count := min(len(f.missing), patternsPerFlush)
	for _, pattern := range f.missing[:count] {
		f.set(in, pattern, r.HasPattern(pattern))
	}
	f.missing = f.missing[count:]
}

func (f *foreignInterest) clear(in *interest) {
	for _, pattern := range slices.Sorted(maps.Keys(f.listening)) {
		f.set(in, pattern, false)
	}
	f.missing = nil
}
