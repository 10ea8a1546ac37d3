package segment

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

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

// maxWriteBytes bounds one write, and so the memory that a File keeps.
const maxWriteBytes = 4 << 20

// File is an open segment file.
type File struct {
	// Handle and Source read through the page cache. Source repeats a failed read on the device.
	*fsys.Handle
	Source
	// direct is opened separately, and writes past the page cache where that is supported. It is nil in
	// a file that is only read.
	direct *os.File
	ops    fsys.Ops
	buffer []byte // aligned for direct writes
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

// Writer writes whole blocks to a list of extents, with one system call for each extent or 4 MiB.
// Its first error ends the writing, and Finish returns it. A file has one Writer at a time.
type Writer struct {
	file    *File
	list    []layout.Extent
	written int64 // bytes of the list that are in the file
	filled  int   // bytes in the file's buffer that follow them
	err     error
}

// Writer begins to write at the start of a list of whole blocks.
func (f *File) Writer(list []layout.Extent) Writer {
	return Writer{file: f, list: list}
}

// enlarge makes the buffer hold so many bytes, or as many as it may.
func (f *File) enlarge(bytes int) {
	size := int(layout.RoundUp(int64(min(max(bytes, 2*len(f.buffer)), maxWriteBytes))))
	f.buffer = append(fsys.Aligned(size)[:0], f.buffer...)[:size]
}

// Offset is the position in the list at which the next byte is written.
func (w *Writer) Offset() int64 { return w.written + int64(w.filled) }

// Err returns the first error so far.
func (w *Writer) Err() error { return w.err }

// Write appends bytes. The list must have room for them.
func (w *Writer) Write(data []byte) {
	if want := min(w.filled+len(data), maxWriteBytes); want > len(w.file.buffer) {
		w.file.enlarge(want)
	}
	for len(data) > 0 && w.err == nil {
		n := copy(w.file.buffer[w.filled:], data)
		data = data[n:]
		if w.filled += n; w.filled == maxWriteBytes {
			w.flush()
		}
	}
}

// Pad fills the current block with zeros.
func (w *Writer) Pad() {
	end := int(layout.RoundUp(int64(w.filled)))
	clear(w.file.buffer[w.filled:end])
	if w.filled = end; w.filled == maxWriteBytes {
		w.flush()
	}
}

// Finish pads and writes the rest. It does not sync.
func (w *Writer) Finish() error {
	w.Pad()
	w.flush()
	return w.err
}

func (w *Writer) flush() {
	var few [2]layout.Extent
	data := w.file.buffer[:w.filled]
	for _, e := range layout.Slice(few[:0], w.list, w.written, w.Offset()) {
		if w.err == nil {
			w.err = w.file.write(data[:e.Len()], e.From)
		}
		data = data[e.Len():]
	}
	w.written, w.filled = w.Offset(), 0
}

func (f *File) write(blocks []byte, at int64) error {
	_, err := f.direct.WriteAt(blocks, at)
	if errors.Is(err, syscall.EINVAL) { // the file system has only accepted O_DIRECT
		_, err = unix.FcntlInt(f.direct.Fd(), unix.F_SETFL, 0)
		if err == nil {
			_, err = f.direct.WriteAt(blocks, at)
		}
	}
	if err != nil {
		return fmt.Errorf("write the segment file: %w", fsys.AsDiskFull(err))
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
			w.Write(e.Data)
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
