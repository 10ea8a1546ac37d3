package wal

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"holdfast/protocol"
	"holdfast/wal/internal/directory"
	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/indexdb"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/pack"
	"holdfast/wal/internal/seal"
	"holdfast/wal/internal/segment"
)

const (
	// buildBatchBytes is about how many bytes of keys and values one transaction of a builder stores.
	buildBatchBytes = 4 << 20
	// buildSyncBytes is how much a builder writes to the segment file between two syncs. One sync at
	// the end could hold up every other sync on the disk for as long as the whole file takes.
	buildSyncBytes = 32 << 20
)

// builder writes a new store from marks, pairs and pieces that arrive checked and in the order of
// their keys. It is a snapshot.Sink. It encrypts them with Keys.Current. The files are no store before finish.
type builder struct {
	path string
	opt  *Options
	db   *indexdb.DB
	head layout.Head

	file   *segment.File
	writer segment.Writer
	synced int64        // the writer's offset at the last sync
	large  layout.Entry // the large entry that is arriving; Size zero: none
	sums   layout.Summer

	key     *seal.Key      // nil: the store is not encrypted
	plain   protocol.Entry // the entry that is arriving, if it is to be sealed or packed
	form    layout.Form    // of it
	lacking int            // bytes of it
	sealed  []byte

	holes    []Hole // of all entries so far
	pack     pack.Builder
	unpacked int // bytes of small entries since the last one of the pack

	// batch has the keys and values for the next transaction, and memory their bytes.
	batch  []func(*indexdb.Writer) error
	memory []byte
}

// newBuilder creates the files of a store, in the place of older ones.
func newBuilder(path string, opt *Options) (*builder, error) {
	key := opt.Keys.Current.seal()
	b := &builder{path: path, opt: opt, key: key, head: layout.Head{Tag: layout.NewTag(opt.Random), Key: key.ID()}}
	err := opt.disk.Step("create", path, func() error {
		f, err := fsys.Create(path)
		if err == nil {
			err = f.Close()
		}
		if err == nil {
			b.db, err = indexdb.Open(path, opt.MapBytes)
		}
		if err != nil {
			return err
		}
		if b.file, err = segment.Create(directory.SegmentPath(path), segment.Header{Tag: b.head.Tag, Key: b.head.Key}); err != nil {
			return errors.Join(err, b.db.Close())
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	b.writer = b.file.Writer([]layout.Extent{{From: layout.BlockBytes, To: math.MaxInt64}})
	return b, nil
}

// build creates the files of a store, lets fill write and finish them, and closes them.
func build(path string, opt *Options, fill func(*builder) error) error {
	b, err := newBuilder(path, opt)
	if err != nil {
		return err
	}
	return errors.Join(fill(b), b.close())
}

func (b *builder) close() error { return errors.Join(b.db.Close(), b.file.Close()) }

// keep copies bytes until the next transaction.
func (b *builder) keep(data []byte) []byte {
	if len(data) > cap(b.memory)-len(b.memory) { // earlier copies stay where they are
		b.memory = make([]byte, len(b.memory), max(2*cap(b.memory), len(b.memory)+len(data)))
	}
	b.memory = append(b.memory, data...)
	return b.memory[len(b.memory)-len(data):]
}

// add queues one key.
func (b *builder) add(put func(*indexdb.Writer) error) error {
	if b.batch = append(b.batch, put); b.batchBytes() < buildBatchBytes {
		return nil
	}
	return b.flush()
}

func (b *builder) batchBytes() int64 {
	return int64(len(b.memory) + len(b.batch)*(layout.FirstKeyBytes+16))
}

// Mark adds a mark.
func (b *builder) Mark(key, value []byte) error {
	m, err := layout.DecodeMark(key, value)
	if err != nil {
		return err
	}
	return b.add(func(w *indexdb.Writer) error { return w.PutMark(m) })
}

// Pair adds a pair whose value begins with its checksum.
func (b *builder) Pair(key, value []byte) error {
	if b.key != nil {
		value = b.key.SealValue(make([]byte, layout.PairSumBytes), key, value[layout.PairSumBytes:])
		binary.LittleEndian.PutUint32(value, b.sums.Pair(key, value[layout.PairSumBytes:]))
	}
	key, value = b.keep(key), b.keep(value)
	return b.add(func(w *indexdb.Writer) error { return w.PutStoredPair(key, value) })
}

// Form has the next entry packed, as it was in the store that it comes from. So the new store needs no
// more space than that one.
func (b *builder) Form(form layout.Form) { b.form = form }

// Piece adds a piece of an entry.
func (b *builder) Piece(key, data []byte) error {
	k, _ := layout.ParsePieceKey(key)
	if k.Piece == 0 && !k.Header.Large() && b.form.Packing == layout.Unpacked {
		b.unpacked += int(k.Header.Size)
	}
	if b.key == nil && b.form.Packing == layout.Unpacked {
		return b.addPiece(k, data)
	}
	if k.Piece == 0 {
		if b.key != nil && k.Header.Size > seal.MaxEntryBytes {
			return fmt.Errorf("entry %d has %d bytes, and an encrypted store takes at most %d", k.Index, k.Header.Size, seal.MaxEntryBytes)
		}
		b.plain, b.lacking = k.Header.Protocol(k.Index, b.plain.Data[:0]), int(k.Header.Size)
	}
	b.plain.Data = append(b.plain.Data, data...)
	switch b.lacking -= len(data); {
	case b.lacking > 0:
		return nil
	case b.form.Packing == layout.Unpacked:
		return b.addSealed()
	}
	return b.addPacked()
}

// addSealed adds the stored form of the entry that has arrived.
func (b *builder) addSealed() error {
	e := b.sums.Entry(&sealEntries(b.key, &b.sealed, []protocol.Entry{b.plain})[0])
	for piece := range layout.Pieces(e.Size) {
		from, to := layout.PieceSpan(e.Size, piece)
		if err := b.addPiece(e.Key(piece), e.Data[from:to]); err != nil {
			return err
		}
	}
	return nil
}

// addPacked adds the entry that has arrived to a pack. A pack spans few unpacked entries, because those
// can never be packed later.
func (b *builder) addPacked() error {
	if !b.pack.Takes(&b.plain) || b.unpacked >= layout.LargeBytes {
		if err := b.endPack(); err != nil {
			return err
		}
	}
	b.pack.Add(&b.plain, b.form)
	for _, span := range b.form.Holes {
		b.holes = append(b.holes, Hole{b.plain.Index, span.From, span.To})
	}
	b.form, b.unpacked = layout.Form{}, 0
	return nil
}

func (b *builder) endPack() error {
	if len(b.pack.Entries) == 0 {
		return nil
	}
	b.pack.Encode(b.key)
	at := layout.BlockBytes + b.writer.Offset()
	placed := b.pack.Place([]layout.Extent{{From: at, To: at + b.pack.BlockBytes()}})
	b.writer.Write(b.pack.Stored)
	b.pack = pack.Builder{}
	if err := b.endBlock(); err != nil {
		return err
	}
	key, value := placed.Record() // far smaller than the decoded record
	key, value = b.keep(key), b.keep(value)
	return b.add(func(w *indexdb.Writer) error {
		var p layout.Pack
		if err := p.Decode(key, value); err != nil {
			return err
		}
		return w.PutPack(&p)
	})
}

// addPiece adds a piece in its stored form. The pieces of a large entry go to the segment file.
func (b *builder) addPiece(k layout.PieceKey, data []byte) error {
	if k.Piece == 0 && k.Header.Large() {
		at := layout.BlockBytes + b.writer.Offset()
		b.large = layout.Entry{Index: k.Index, Header: k.Header, Sums: b.large.Sums[:0]}
		b.large.Extents = []layout.Extent{{From: at, To: at + int64(k.Header.Size)}}
	}
	if b.large.Size > 0 {
		b.writer.Write(data)
		if b.large.Sums = append(b.large.Sums, k.Sum); len(b.large.Sums) < int(layout.Pieces(b.large.Size)) {
			return b.writer.Err()
		}
		if err := b.endBlock(); err != nil {
			return err
		}
		k, data = b.sums.Reference(&b.large)
		b.large.Size = 0
	}
	data = b.keep(data)
	return b.add(func(w *indexdb.Writer) error { return w.PutPiece(k, data) })
}

func (b *builder) endBlock() error {
	b.writer.Pad()
	if err := cmp.Or(b.writer.Err(), b.checkLimit()); err != nil || b.writer.Offset()-b.synced < buildSyncBytes {
		return err
	}
	b.synced = b.writer.Offset()
	return b.file.Sync()
}

func (b *builder) checkLimit() error {
	if limit := b.opt.MaxBytes; limit > 0 && b.db.Space().End+overhead+b.writer.Offset() > limit {
		return fmt.Errorf("%w: the size limit of %d bytes is reached", ErrDiskFull, limit)
	}
	return nil
}

// flush stores the batch in one transaction.
func (b *builder) flush() error {
	for need := b.batchBytes() + b.batchBytes()/16 + overhead/2; ; need += need / 2 {
		if lacking := need - b.db.Space().Tail(); lacking > 0 {
			if err := b.db.Grow(layout.RoundUp(lacking)); err != nil {
				return err
			}
		}
		head := b.head
		err := b.db.Update(&head, true, func(w *indexdb.Writer) error {
			for _, put := range b.batch {
				if err := put(w); err != nil {
					return err
				}
			}
			return nil
		})
		if errors.Is(err, indexdb.ErrTooShort) {
			continue
		}
		if err != nil {
			return err
		}
		clear(b.batch)
		b.head, b.batch, b.memory = head, b.batch[:0], b.memory[:0]
		return b.checkLimit()
	}
}

// sync makes everything durable that was added.
func (b *builder) sync() error {
	if err := b.endPack(); err != nil {
		return err
	}
	if err := b.writer.Finish(); err != nil {
		return err
	}
	if err := b.opt.disk.Step("sync", b.file.Name(), b.file.Sync); err != nil {
		return err
	}
	if len(b.batch) == 0 {
		return nil
	}
	return b.flush()
}

// finish makes the files a store with these records, durably. It ignores the fields of the head
// record that describe the files.
func (b *builder) finish(h layout.Head, c *layout.Checkpoint) error {
	b.head.Identity, b.head.Boot, b.head.Counter = h.Identity, h.Boot, h.Counter
	b.head.HardState, b.head.Promise, b.head.Last = h.HardState, h.Promise, h.Last
	b.batch = append(b.batch, func(w *indexdb.Writer) error { return w.PutCheckpoint(c) })
	if err := b.sync(); err != nil {
		return err
	}
	_, err := b.db.Shrink(b.db.Space().Tail() - overhead)
	return err
}
