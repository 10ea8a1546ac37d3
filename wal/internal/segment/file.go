package segment

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"syscall"

	"holdfast/protocol"
	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/layout"
)

// The first block of a segment file begins with a header:
//
//	| "HFSG" | version 1 | zero 3 | tag 8 | checksum 4 | only in version 2: key ID 8 | checksum 4 |
const (
	fileMagic = "HFSG"
	// FileVersion adds the key ID, and is written only in an encrypted store.
	FileVersion      = 2
	PlainFileVersion = 1

	plainHeaderBytes = 20
	fileHeaderBytes  = 32
)

// Header ties a segment file to its store. It repeats the key ID of the index, so that a salvage
// knows the key if either file is intact.
type Header struct {
	Tag layout.Tag
	Key layout.KeyID
}

// File is an open segment file.
type File struct {
	// Handle and Source read through the page cache. Source repeats a failed read on the device.
	*fsys.Handle
	Source
	// direct is opened separately, and writes past the page cache where that is supported. It is nil in
	// a file that is only read.
	direct *os.File
	ops    fsys.Ops
	buffer []byte   // aligned for direct writes
	parts  [][]byte // empty; each Writer uses its memory
}

// AppendFileHeader appends the header of a segment file.
func AppendFileHeader(dst []byte, h Header) []byte {
	start, version := len(dst), byte(FileVersion)
	if h.Key == (layout.KeyID{}) {
		version = PlainFileVersion
	}
	dst = append(append(append(dst, fileMagic...), version, 0, 0, 0), h.Tag[:]...)
	dst = binary.LittleEndian.AppendUint32(dst, crc32.Checksum(dst[start:], layout.Castagnoli))
	if version == PlainFileVersion {
		return dst
	}
	return binary.LittleEndian.AppendUint32(append(dst, h.Key[:]...), crc32.Checksum(h.Key[:], layout.Castagnoli))
}

// Create creates a segment file, in the place of an older one. It is not synced yet.
func Create(path string, h Header) (*File, error) {
	file, err := fsys.Create(path)
	if err != nil {
		return nil, err
	}
	f, err := forWriting(file, fsys.Ops{})
	if err != nil {
		return nil, err
	}
	w := f.Writer([]layout.Extent{{To: layout.BlockBytes}})
	w.Write(AppendFileHeader(nil, h))
	if err := w.Finish(); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// Open opens a segment file for reading and writing. It asks ops before each sync.
func Open(path string, ops fsys.Ops) (*File, error) {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	return forWriting(file, ops)
}

// OpenToRead opens a segment file that is never written.
func OpenToRead(path string) (*File, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	return &File{Handle: fsys.Watch(file), Source: Source{fsys.NewRereader(file)}}, nil
}

// forWriting closes the file if it fails.
func forWriting(file *os.File, ops fsys.Ops) (*File, error) {
	direct, err := os.OpenFile(file.Name(), os.O_RDWR|syscall.O_DIRECT, 0)
	if err != nil {
		direct, err = os.OpenFile(file.Name(), os.O_RDWR, 0)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return &File{Handle: fsys.Watch(file), Source: Source{fsys.NewRereader(file)}, direct: direct, ops: ops}, nil
}

// Close closes the file.
func (f *File) Close() error {
	if f.direct == nil {
		return f.Handle.Close()
	}
	return errors.Join(f.direct.Close(), f.Handle.Close())
}

// Header reads and checks the file's header.
func (f *File) Header() (h Header, err error) {
	var b [fileHeaderBytes]byte
	if _, err := f.From.ReadAt(b[:], 0); err != nil {
		return h, fmt.Errorf("read the header of the segment file: %w", err)
	}
	summed := func(part []byte) bool {
		return binary.LittleEndian.Uint32(part[len(part)-4:]) == crc32.Checksum(part[:len(part)-4], layout.Castagnoli)
	}
	version := b[4]
	if string(b[:4]) != fileMagic || !summed(b[:plainHeaderBytes]) || version == FileVersion && !summed(b[plainHeaderBytes:]) {
		return h, errors.New("the header of the segment file is corrupt")
	}
	if h.Tag = layout.Tag(b[8:]); version == PlainFileVersion {
		return h, nil
	}
	h.Key = layout.KeyID(b[plainHeaderBytes:])
	return h, protocol.CheckVersion("the segment file", version, FileVersion)
}

// Sync waits until everything that was written or allocated is on the disk.
func (f *File) Sync() error { return f.sync(f.direct) }

// SyncBesideFrames is Sync for a second goroutine. The kernel reports a failed write-back once to each
// open file. With only one, the sync of a frame could take the error that concerns a pack.
func (f *File) SyncBesideFrames() error { return f.sync(f.Handle.File) }

func (f *File) sync(file *os.File) error {
	err := f.ops.Ask("sync", f.Name())
	if err == nil {
		err = fsys.SyncData(file)
	}
	if err != nil {
		return fmt.Errorf("sync the segment file: %w", err)
	}
	return nil
}

// Zero overwrites extents. A later write to them changes no metadata of the file system, which
// halves the time of its sync.
func (f *File) Zero(list []layout.Extent) error {
	const step = 256 << 10
	zeros := make([]byte, min(step, layout.Length(list)))
	for at := int64(0); at < layout.Length(list); at += step {
		part := layout.Slice(nil, list, at, at+step)
		w := f.Writer(part)
		w.Write(zeros[:layout.Length(part)])
		if err := w.Finish(); err != nil {
			return err
		}
	}
	return nil
}

// WriteEntries writes large entries to a list of blocks without a frame, each from the start of a
// block, and sets their extents. The list has exactly the blocks that they need.
func (f *File) WriteEntries(list []layout.Extent, entries []layout.Entry) error {
	w := f.Writer(list)
	writeLarge(&w, entries)
	return w.Finish()
}

// writeLarge writes the large ones of some entries, and sets their extents. Each ends its last block.
func writeLarge(w *Writer, entries []layout.Entry) {
	for i := range entries {
		if e := &entries[i]; e.Large() {
			e.Extents = layout.Slice(nil, w.list, w.Offset(), w.Offset()+int64(e.Size))
			w.lend(e.Data)
			w.Pad()
		}
	}
}

// WriteCached writes data and then zeros to a list of whole blocks, through the page cache. So a pack
// is as quick to read as its entries were in the index.
func (f *File) WriteCached(list []layout.Extent, data []byte) error {
	data = append(data, make([]byte, layout.Length(list)-int64(len(data)))...)
	for _, e := range list {
		if _, err := f.WriteAt(data[:e.Len()], e.From); err != nil {
			return fmt.Errorf("write the segment file: %w", fsys.AsDiskFull(err))
		}
		data = data[e.Len():]
	}
	return nil
}
