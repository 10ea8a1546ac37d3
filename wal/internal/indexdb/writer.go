package indexdb

import (
	"encoding/binary"
	"fmt"

	bolt "go.etcd.io/bbolt"

	"holdfast/protocol"
	"holdfast/wal/internal/layout"
)

// pairsFill is the FillPercent of the pairs. Their pages mostly arrive in the order of their keys,
// so a split fills a page completely, and they shrink as messages die. bbolt merges a page that has
// lost a key and is less full than half of this value.
const pairsFill = 2.5

// Writer changes the index within one transaction, and keeps the totals in the head record. bbolt
// keeps the data that is passed to a Writer until the transaction ends.
type Writer struct {
	tx                   *bolt.Tx
	head                 *layout.Head
	marks, pairs, pieces *bolt.Bucket
	sums                 layout.Summer
	key                  []byte
	entry                layout.Entry
	pack                 layout.Pack // from which entries are being deleted; it may have none

	// Saved is the change of the bytes that compression saves.
	Saved int64
	// Freed are the blocks of the segment file whose entries were deleted.
	Freed []layout.Extent
}

// newWriter creates the buckets in a new file, whose head record names no transaction yet.
func newWriter(tx *bolt.Tx, head *layout.Head) (*Writer, error) {
	if head.Transaction != 0 && uint64(tx.ID()) != head.Transaction+1 {
		// bbolt has fallen back to the older meta page.
		return nil, fmt.Errorf("the index is at transaction %d, not at %d", tx.ID()-1, head.Transaction)
	}
	for _, name := range layout.Buckets {
		if head.Transaction == 0 {
			if _, err := tx.CreateBucket([]byte(name)); err != nil {
				return nil, err
			}
		}
	}
	head.Transaction = uint64(tx.ID())
	w := &Writer{tx: tx, head: head}
	w.marks, w.pairs, w.pieces = w.bucket(layout.MarksBucket), w.bucket(layout.PairsBucket), w.bucket(layout.PiecesBucket)
	w.pieces.FillPercent, w.pairs.FillPercent = 1, pairsFill // the log grows at its end
	return w, nil
}

func (w *Writer) bucket(name string) *bolt.Bucket { return w.tx.Bucket([]byte(name)) }

func (w *Writer) putHead() error {
	return w.bucket(layout.HeadBucket).Put([]byte(layout.HeadKey), layout.AppendHead(nil, w.head))
}

// PutCheckpoint stores the checkpoint record.
func (w *Writer) PutCheckpoint(c *layout.Checkpoint) error {
	record := layout.AppendCheckpoint(nil, c)
	w.head.Record = layout.RecordSum(record)
	return w.bucket(layout.CheckpointBucket).Put([]byte(layout.CheckpointKey), record)
}

// PutEntry stores a reference to an entry that has extents, and the pieces of any other entry.
func (w *Writer) PutEntry(e *layout.Entry) error {
	if len(e.Extents) > 0 {
		return w.PutPiece(w.sums.Reference(e))
	}
	for piece := range uint32(len(e.Sums)) {
		from, to := layout.PieceSpan(e.Size, piece)
		if err := w.PutPiece(e.Key(piece), e.Data[from:to]); err != nil {
			return err
		}
	}
	return nil
}

// PutPiece stores one new key of the log.
func (w *Writer) PutPiece(k layout.PieceKey, value []byte) error {
	w.key = layout.AppendPieceKey(w.key[:0], k)
	w.head.Log.Add(layout.HashKey(w.key), storedBytes(&k, w.key, value))
	return w.pieces.Put(w.key, value)
}

// DeleteEntries deletes the unpacked entries from lo up to but not including hi, and returns the number of their keys.
func (w *Writer) DeleteEntries(lo, hi uint64) (keys int, err error) {
	// A cursor skips the leaves that a transaction has emptied one by one, so collect the keys first.
	var doomed [][]byte
	cursor := w.pieces.Cursor()
	for key, value := cursor.Seek(binary.BigEndian.AppendUint64(w.key[:0], lo)); key != nil; key, value = cursor.Next() {
		k, ok := layout.ParsePieceKey(key)
		if !ok {
			return 0, fmt.Errorf("log: key %x is invalid", key)
		}
		if k.Index >= hi {
			break
		}
		if k.Piece == layout.ReferencePiece {
			if err := w.sums.DecodeReference(&w.entry, &k, value); err != nil {
				return 0, fmt.Errorf("entry %d: %w", k.Index, err)
			}
			w.Freed = w.entry.AppendBlocks(w.Freed)
		}
		w.head.Log.Remove(layout.HashKey(key), storedBytes(&k, key, value))
		doomed = append(doomed, key)
	}
	for _, key := range doomed {
		if err := w.pieces.Delete(key); err != nil {
			return 0, err
		}
	}
	return len(doomed), nil
}

// PutMark stores a new mark.
func (w *Writer) PutMark(m protocol.Mark) error {
	w.head.Marks.Add(layout.HashMark(m), 8+layout.MarkValueBytes)
	return w.marks.Put(layout.MarkKey(w.key[:0], m), layout.AppendMarkValue(nil, m))
}

// DeleteMarks deletes the marks from an index on.
func (w *Writer) DeleteMarks(from uint64) error {
	for {
		key, value := w.marks.Cursor().Seek(layout.MarkKey(w.key[:0], protocol.Mark{Index: from}))
		if key == nil {
			return nil
		}
		m, err := layout.DecodeMark(key, value)
		if err != nil {
			return err
		}
		w.head.Marks.Remove(layout.HashMark(m), len(key)+len(value))
		if err := w.marks.Delete(key); err != nil {
			return err
		}
	}
}

// PutStoredPair stores a new pair whose value begins with its checksum.
func (w *Writer) PutStoredPair(key, stored []byte) error {
	sum, _ := layout.PairSum(stored)
	w.head.Pairs.Add(layout.HashPair(key, sum), len(key)+len(stored))
	return w.pairs.Put(key, stored)
}

// ChangePairs stores and deletes pairs of the checkpoint.
func (w *Writer) ChangePairs(puts []protocol.Pair, deletes [][]byte) error {
	size := 0
	for _, pair := range puts {
		size += layout.PairSumBytes + len(pair.Value)
	}
	values := make([]byte, 0, size)
	for _, pair := range puts {
		// bbolt merges pages only where a key was deleted, so delete the key of a value that shrinks.
		if before := w.forgetPair(pair.Key); before > len(pair.Value)+len(pair.Value)/10 {
			if err := w.pairs.Delete(pair.Key); err != nil {
				return err
			}
		}
		start := len(values)
		values = append(binary.LittleEndian.AppendUint32(values, w.sums.Pair(pair.Key, pair.Value)), pair.Value...)
		if err := w.PutStoredPair(pair.Key, values[start:]); err != nil {
			return err
		}
	}
	for _, key := range deletes {
		w.forgetPair(key)
		if err := w.pairs.Delete(key); err != nil {
			return err
		}
	}
	return nil
}

// forgetPair takes a stored pair out of the totals, and returns the size of its value.
func (w *Writer) forgetPair(key []byte) int {
	old := w.pairs.Get(key)
	if sum, ok := layout.PairSum(old); ok {
		w.head.Pairs.Remove(layout.HashPair(key, sum), len(key)+len(old))
	}
	return len(old)
}
