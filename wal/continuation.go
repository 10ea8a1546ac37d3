package wal

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"holdfast/protocol"
	"holdfast/wal/internal/layout"
)

// Continuation is what a restore adds to the log of a snapshot. Its functions may be nil.
type Continuation struct {
	// Next returns the released entries that follow the snapshot, one with each call, and then io.EOF.
	Next func() (*protocol.Entry, error)
	// Batch returns a batch of that level, or nil. It becomes the last entry, in the restored lineage.
	Batch func(level int) []byte
	// Ended gets the end of the restored log, which an Export of the new store needs.
	Ended func(Extent)
	// Checkpoint, unless nil, replaces that of the snapshot. Its Index is that of the last entry of Next, Puts has all its
	// pairs, and Dead lists in ascending order the entries that the restore leaves out. Only Stamp counts beside these.
	Checkpoint *protocol.Checkpoint
	// Compress compresses all entries up to the checkpoint. A store compresses its entries some time after it has got them,
	// so a copy that was made before then may not fit otherwise.
	Compress bool
}

// Fill writes a whole snapshot, and the entries of Continuation.Next behind it. The caller then calls Finish.
func (g *Stage) Fill(chunks Chunks, c Continuation) error {
	g.later, g.compress = c.Checkpoint, c.Compress
	if err := eachChunk(chunks, g.Write); err != nil {
		return err
	}
	if !g.intake.Done() {
		return errors.New("the end of the snapshot is missing")
	}
	for c.Next != nil {
		entry, err := c.Next()
		if err == io.EOF {
			break
		}
		if err == nil {
			err = g.appendEntry(entry)
		}
		if err != nil {
			return err
		}
	}
	if g.later == nil {
		return nil
	}
	return g.attempt(g.adoptCheckpoint)
}

// appendRestoredFounding names the new lineage after the log's last entry and the batch. So restored stores have the same
// lineage only if they have the same log.
func (g *Stage) appendRestoredFounding(c Continuation) error {
	var batch []byte
	if c.Batch != nil {
		batch = c.Batch(g.intake.Level)
	}
	end, last := &g.intake.Manifest.End, g.intake.Marks[len(g.intake.Marks)-1]
	position := protocol.AppendLineage(nil, last.Lineage)
	position = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(position, last.Term), end.Last)
	hash := sha256.Sum256(append(position, batch...))
	attempt := protocol.Attempt{Epoch: end.Epoch + 1, ID: protocol.AttemptID(binary.LittleEndian.Uint64(hash[:]) | 1)}

	entry := protocol.Entry{Index: end.Last + 1, Term: last.Term + 1, Lineage: protocol.Lineage(attempt), Kind: protocol.KindFound}
	entry.Data = protocol.AppendFounding(nil, protocol.RestoredFounding(attempt, entry.Index))
	if err := g.appendEntry(&entry); err != nil || batch == nil {
		return err
	}
	entry.Index, entry.Kind, entry.Data = entry.Index+1, protocol.KindBatch, batch
	return g.appendEntry(&entry)
}

// appendEntry adds the next entry of the log.
func (g *Stage) appendEntry(entry *protocol.Entry) error {
	return g.attempt(func() error {
		if err := g.describeEntry(entry); err != nil {
			return err
		}
		stored := g.intake.Entry(entry)
		var key []byte
		for piece := range layout.Pieces(stored.Size) {
			from, to := layout.PieceSpan(stored.Size, piece)
			key = layout.AppendPieceKey(key[:0], stored.Key(piece))
			if err := g.sink().Piece(key, stored.Data[from:to]); err != nil {
				return err
			}
		}
		return nil
	})
}

// describeEntry brings the manifest and the marks up to the next entry.
func (g *Stage) describeEntry(entry *protocol.Entry) error {
	in := &g.intake
	end, last := &in.Manifest.End, in.Marks[len(in.Marks)-1]
	founds := entry.Kind == protocol.KindFound
	if entry.Index != end.Last+1 || founds == (entry.Lineage == last.Lineage) || (!founds && entry.Term < last.Term) {
		return fmt.Errorf("entry %d of lineage %v and term %d cannot follow entry %d of lineage %v and term %d",
			entry.Index, entry.Lineage, entry.Term, end.Last, last.Lineage, last.Term)
	}
	if entry.Level() > protocol.MaxLevel {
		return protocol.CheckVersion("the cluster level of an entry", entry.Level(), protocol.MaxLevel)
	}
	if founds {
		founding, err := protocol.DecodeFounding(entry.Data, entry.Index)
		if err != nil {
			return err
		}
		end.Foundings, end.Configuration = append(end.Foundings, founding), protocol.NewConfiguration(founding.Voter)
	}
	if entry.Kind == protocol.KindConfig {
		configuration, err := protocol.DecodeConfiguration(entry.Data)
		if err != nil {
			return err
		}
		end.Configuration = configuration
	}
	if entry.Kind == protocol.KindBump {
		epoch, err := protocol.DecodeEpoch(entry.Data)
		if err != nil {
			return err
		}
		end.Epoch = max(end.Epoch, epoch)
	}
	end.Last, end.Epoch = entry.Index, max(end.Epoch, entry.Lineage.Epoch)
	in.Manifest.Lineage, in.Level = entry.Lineage, max(in.Level, entry.Level())
	if !founds && entry.Term == last.Term {
		return nil
	}
	mark := protocol.Mark{Index: entry.Index, Term: entry.Term, Lineage: entry.Lineage}
	in.Marks = append(in.Marks, mark)
	return g.builder.Mark(layout.MarkKey(nil, mark), layout.AppendMarkValue(nil, mark))
}
