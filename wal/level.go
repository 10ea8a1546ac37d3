package wal

import "holdfast/protocol"

// unknownLevel stands for the level of a lost store that cannot be read. It is the level of the
// previous release, because an operator can finalize again but cannot go back.
const unknownLevel = protocol.MaxLevel - 1

// levelOf returns the level of a store from its content, for a directory that has lost the file "current".
func (d *Dir) levelOf(path string) int {
	if old, _ := openLegacy(path, d.storeOptions().mark, d.opt.Opening); old != nil {
		old.close()
		return protocol.BaseLevel
	}
	s, err := openStore(path, d.owner, d.storeOptions())
	if err != nil {
		return unknownLevel
	}
	defer s.Abandon()
	level, err := s.contentLevel()
	if err != nil || s.Meta().Identity.Lineage.Blank() {
		return max(level, unknownLevel)
	}
	return level
}

// contentLevel returns the highest level of the checkpoint and the entries above it. After an error it
// returns the highest level until then.
func (s *Store) contentLevel() (level int, err error) {
	level = protocol.BaseLevel
	raise := func(to int) {
		if to <= protocol.MaxLevel { // otherwise the directory would be refused from now on
			level = max(level, to)
		}
	}
	w := pairWalk{store: s, loose: true, after: []byte(protocol.LevelKey[:1])}
	pairs, err := w.next(1)
	if err == nil {
		err = s.openPairs(pairs)
	}
	if err != nil {
		return level, err
	}
	if len(pairs) > 0 && string(pairs[0].Key) == protocol.LevelKey && len(pairs[0].Value) > 0 {
		raise(int(pairs[0].Value[0]))
	}
	err = s.EachEntry(s.states.Load().durable.checkpoint.Index+1, s.Last()+1, func(e *protocol.Entry) error {
		raise(e.Level())
		return nil
	})
	return level, err
}
