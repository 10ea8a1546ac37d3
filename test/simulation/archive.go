package simulation

import (
	"errors"
	"slices"

	"holdfast/mesh"
	"holdfast/node/member"
	"holdfast/wal"
)

// archive is a host's member.LocalArchive, on a disk that a wipe leaves alone. It keeps whole snapshots, because
// the format of the real archive has its own tests.
type archive struct {
	states []archived // oldest first
	stop   mesh.Position
	// readOnly is how a card fails that is worn out.
	readOnly  bool
	unmounted bool

	// The member's record lies on another disk. If that is writable too, the record refutes a stop that could not be removed.
	record       mesh.Record
	recordsStops bool
}

// archived is the applied log at one moment.
type archived struct {
	end     mesh.Position
	log     mesh.ArchiveLog
	chunks  [][]byte
	corrupt bool // only a reading shows that
}

// localArchive returns the archive of the process, or nil.
func (p *process) localArchive() member.LocalArchive {
	if p.host.archive == nil {
		return nil
	}
	return p.host.archive
}

func (p *process) record() mesh.Record {
	if p.host.archive == nil {
		return mesh.Record{}
	}
	return p.host.archive.record
}

// archiveApplied adds the log that the process has applied to its archive.
func (p *process) archiveApplied() {
	if p.localArchive() == nil || p.host.archive.readOnly || p.host.archive.unmounted {
		return
	}
	a, local, index := p.host.archive, p.member.Local(), p.member.Machine().Applied()
	mark, _ := p.member.Store().Mark(index)
	state := archived{end: mesh.Position{Lineage: mark.Lineage, Index: index}}
	if index == 0 || (state.end == a.Describe().End && !a.states[len(a.states)-1].corrupt) {
		return
	}
	export, err := p.member.Store().Export(wal.Extent{Last: index, Configuration: local.InForce, Epoch: local.Epoch, Foundings: local.Foundings})
	if errors.Is(err, wal.ErrNoFounding) {
		return
	}
	for done := false; !done && err == nil; {
		var chunk []byte
		chunk, done, err = export.Next(1 << 20)
		state.chunks = append(state.chunks, chunk)
	}
	if err != nil {
		p.host.world.fail("%s cannot archive its log: %v", p.host.name, err)
	}
	state.log = mesh.ArchiveLog{LastIndex: index, LastTerm: mark.Term, Date: p.member.Machine().Stamp(), Epoch: local.Epoch, Foundings: local.Foundings}
	for ok := true; ok && mark.Index > 0; mark, ok = p.member.Store().Mark(mark.Index - 1) {
		state.log.Marks = slices.Insert(state.log.Marks, 0, mark)
	}
	a.states = append(a.states, state)
}

func (a *archive) Describe() mesh.Archive {
	if a.unmounted {
		return mesh.Archive{Doubt: "its disk is not mounted"}
	}
	found := mesh.Archive{Stop: a.stop}
	if count := len(a.states); count > 0 {
		found.End, found.Date = a.states[count-1].end, a.states[count-1].log.Date
		found.Term = a.states[count-1].log.LastTerm
	}
	return found
}

func (a *archive) Stager(dir *wal.Dir) (read func() (*wal.Stage, mesh.ArchiveLog, error), cancel func()) {
	return func() (*wal.Stage, mesh.ArchiveLog, error) { return a.stageNewest(dir) }, func() {}
}

func (a *archive) stageNewest(dir *wal.Dir) (*wal.Stage, mesh.ArchiveLog, error) {
	for i := len(a.states) - 1; i >= 0; i-- {
		if state := &a.states[i]; !state.corrupt {
			stage, err := state.stage(dir)
			return stage, state.log, err
		}
	}
	return nil, mesh.ArchiveLog{}, nil
}

func (state *archived) stage(dir *wal.Dir) (*wal.Stage, error) {
	stage, err := dir.NewStage()
	if err != nil {
		return nil, err
	}
	for _, chunk := range state.chunks {
		stage.Write(chunk) // Finish repeats an error
	}
	_, err = stage.Finish()
	return stage, err
}

func (a *archive) SetStop(stop mesh.Position) error {
	isRefuted := a.recordsStops && stop == mesh.Position{}
	if (a.readOnly || a.unmounted) && !isRefuted {
		return errors.New("read-only file system")
	}
	a.stop = stop
	return nil
}
