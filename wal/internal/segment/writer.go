package segment

import (
	"errors"
	"fmt"
	"syscall"

	"golang.org/x/sys/unix"

	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/layout"
)

const (
	// maxBufferBytes bounds the memory that a File keeps.
	maxBufferBytes = 4 << 20
	// leastLentBytes is the size from which data is written without a copy.
	leastLentBytes = 64 << 10
)

// Writer writes whole blocks to a list of extents, with one system call for each extent or full buffer.
// Its first error ends the writing, and Finish returns it. A file has one Writer at a time.
type Writer struct {
	file    *File
	list    []layout.Extent
	written int64 // bytes of the list that are in the file
	// The unwritten bytes are parts, and then buffer[listed:filled] of the file. Each part has whole blocks.
	parts          [][]byte
	listed, filled int
	lentBytes      int64 // of the parts that lie outside the buffer
	err            error
}

// Writer begins to write at the start of a list of whole blocks.
func (f *File) Writer(list []layout.Extent) Writer {
	return Writer{file: f, list: list, parts: f.parts}
}

// enlarge makes the buffer hold so many bytes, or as many as it may. Parts of the old buffer stay valid.
func (f *File) enlarge(bytes int) {
	size := int(layout.RoundUp(int64(min(max(bytes, 2*len(f.buffer)), maxBufferBytes))))
	f.buffer = append(fsys.Aligned(size)[:0], f.buffer...)[:size]
}

// Offset is the position in the list at which the next byte is written.
func (w *Writer) Offset() int64 { return w.written + w.lentBytes + int64(w.filled) }

// Err returns the first error so far.
func (w *Writer) Err() error { return w.err }

// Write appends bytes. The list must have space for them.
func (w *Writer) Write(data []byte) {
	if want := min(w.filled+len(data), maxBufferBytes); want > len(w.file.buffer) {
		w.file.enlarge(want)
	}
	for len(data) > 0 && w.err == nil {
		n := copy(w.file.buffer[w.filled:], data)
		data = data[n:]
		if w.filled += n; w.filled == maxBufferBytes {
			w.flush()
		}
	}
}

// lend is Write for data that does not change before Finish. A direct write takes only whole blocks that are
// aligned both in memory and in the file, so the rest is copied. Go aligns large allocations. The first entry of
// a frame is copied all the same, because it follows the header within a block.
func (w *Writer) lend(data []byte) {
	if len(data) >= leastLentBytes && w.filled%layout.BlockBytes == 0 && fsys.IsAligned(data) {
		whole := len(data) / layout.BlockBytes * layout.BlockBytes
		w.listBuffer()
		w.parts = append(w.parts, data[:whole])
		w.lentBytes += int64(whole)
		data = data[whole:]
	}
	w.Write(data)
}

// listBuffer makes a part of the newest blocks in the buffer.
func (w *Writer) listBuffer() {
	if w.listed < w.filled {
		w.parts = append(w.parts, w.file.buffer[w.listed:w.filled])
		w.listed = w.filled
	}
}

// Pad fills the current block with zeros.
func (w *Writer) Pad() {
	end := int(layout.RoundUp(int64(w.filled)))
	clear(w.file.buffer[w.filled:end])
	if w.filled = end; w.filled == maxBufferBytes {
		w.flush()
	}
}

// Finish pads and writes the rest. It does not sync.
func (w *Writer) Finish() error {
	w.Pad()
	w.flush()
	w.file.parts = w.parts
	return w.err
}

func (w *Writer) flush() {
	w.listBuffer()
	var few [2]layout.Extent
	rest := w.parts
	for _, e := range layout.Slice(few[:0], w.list, w.written, w.Offset()) {
		var parts [][]byte
		parts, rest = fsys.SplitParts(rest, e.Len())
		if w.err == nil {
			w.err = w.file.write(parts, e.From)
		}
	}
	clear(w.parts) // or the file would keep the entries alive
	*w = Writer{file: w.file, list: w.list, written: w.Offset(), parts: w.parts[:0], err: w.err}
}

func (f *File) write(parts [][]byte, at int64) error {
	err := fsys.WritePartsAt(f.direct, parts, at)
	if errors.Is(err, syscall.EINVAL) { // the file system has only accepted O_DIRECT
		_, err = unix.FcntlInt(f.direct.Fd(), unix.F_SETFL, 0)
		if err == nil {
			err = fsys.WritePartsAt(f.direct, parts, at)
		}
	}
	if err != nil {
		return fmt.Errorf("write the segment file: %w", fsys.AsDiskFull(err))
	}
	return nil
}
