package wal

import (
	"errors"

	"holdfast/protocol"
)

// Found appends a founding in that term to a finished stage, and activates the stage as the founder's store. All
// entries of the stage must be released. A crash leaves the store from before, or the founder's.
func (d *Dir) Found(stage *Stage, founding protocol.Founding, term uint64) error {
	if !stage.whole {
		return errors.New("found a lineage on an incomplete snapshot")
	}
	released, lineage := stage.Last(), protocol.Lineage(founding.Attempt)
	stage.whole = false
	err := stage.appendEntry(&protocol.Entry{
		Index: founding.Index, Term: term, Lineage: lineage, Kind: protocol.KindFound, Data: protocol.AppendFounding(nil, founding),
	})
	if err == nil {
		_, err = stage.Finish()
	}
	if err != nil {
		return errors.Join(err, stage.Discard())
	}
	return d.Activate(stage, Activation{
		Identity:  protocol.Identity{Store: founding.Voter.Store, Lineage: lineage},
		HardState: protocol.HardState{Term: term, Release: released},
	})
}
