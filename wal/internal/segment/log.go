package segment

import (
	"errors"
	"fmt"
	"hash/crc32"
	"math"

	"holdfast/protocol"
	"holdfast/wal/internal/layout"
)

// Log appends frames to the active segments of a file.
//
// Frames are numbered across both segments, and numbers never repeat within a store. A frame is
// written only after the one before it was synced. So the stale frames in reused blocks have numbers
// that the index already contains, and only the frame behind the last complete one can be torn.
type Log struct {
	file     *File
	tag      layout.Tag
	segments layout.Segments
	used     [2]int64 // bytes of each segment that hold frames
	// After Prepare, the next segments begin at the offset cut of these, and frames stay out of the last
	// barred bytes.
	cut, barred [2]int64
	start       []byte // the header and body of the newest frame
	list        []layout.Extent
}

// Prepare announces the segments that a transaction of the index is about to name. If frames are appended
// before Restart or Cancel, each of these segments must begin with as much of Rest as its length allows.
// The frames stay within that part, so the old and the new head record both lead to them.
func (l *Log) Prepare(next layout.Segments) {
	l.cut = l.used
	for segment := range next {
		l.barred[segment] = max(0, l.RestBytes(segment)-layout.Length(next[segment]))
	}
}

// Cancel goes on in the old segments, because the transaction has failed.
func (l *Log) Cancel() { l.cut, l.barred = [2]int64{}, [2]int64{} }

// Restart continues in the prepared segments, behind the frames that were appended since Prepare.
func (l *Log) Restart(next layout.Segments) {
	for segment := range next {
		l.used[segment] -= l.cut[segment]
	}
	l.segments = next
	l.Cancel()
}

// Rotated returns the blocks of a segment, with those that hold frames last.
func (l *Log) Rotated(segment int) []layout.Extent {
	return layout.Slice(l.Rest(segment), l.segments[segment], 0, l.used[segment])
}

// UsedBytes is the size of the frames in a segment.
func (l *Log) UsedBytes(segment int) int64 { return l.used[segment] }

// NearlyFull reports whether the index should take over the frames of a segment.
func (l *Log) NearlyFull(segment int) bool {
	return NearlyFull(l.used[segment], layout.Length(l.segments[segment]))
}

// NearlyFull reports whether only a quarter of some space is left. That quarter takes the frames that
// come while the index takes over the others.
func NearlyFull(used, size int64) bool { return used > size-size/4 }

// Rest returns the part of a segment that holds no frame yet.
func (l *Log) Rest(segment int) []layout.Extent {
	return layout.Slice(nil, l.segments[segment], l.used[segment], math.MaxInt64)
}

// RestBytes is the size of Rest.
func (l *Log) RestBytes(segment int) int64 {
	return layout.Length(l.segments[segment]) - l.used[segment]
}

// Fits reports whether a frame's segment has room for it.
func (l *Log) Fits(f *layout.Frame) bool {
	bytes, segment := frameBytes(f)
	return bytes <= l.RestBytes(segment)-l.barred[segment]
}

// Append makes a frame that fits durable, and sets Extents and InFrame of its entries. After an error
// the frame may be on the disk, so its number must not be used for another frame.
func (l *Log) Append(f *layout.Frame) error {
	bytes, segment := frameBytes(f)
	l.list = layout.Slice(l.list[:0], l.segments[segment], l.used[segment], l.used[segment]+bytes)
	l.start = AppendFrameStart(l.start[:0], l.tag, f)
	w := l.file.Writer(l.list)
	w.Write(l.start)
	writeLarge(&w, f.Entries)
	if err := w.Finish(); err != nil {
		return err
	}
	if err := l.file.Sync(); err != nil {
		return err
	}
	if len(f.Entries) == 1 && segment == layout.SmallSegment {
		e, end := &f.Entries[0], int64(len(l.start))
		e.InFrame = layout.Slice(nil, l.list, end-int64(e.Size), end)
	}
	l.used[segment] += bytes
	return nil
}

// Recover returns the log that a head record names, with the complete frames that the index does
// not contain. An incomplete frame ends the log, unless a later frame shows that it was synced. That
// is an error, and the frames before it are returned too.
func Recover(file *File, head *layout.Head) (l *Log, frames []layout.Frame, err error) {
	l = &Log{file: file, tag: head.Tag, segments: head.Segments}
	next := head.Frames + 1
	for ; ; next++ {
		f, found, err := l.recoverFrame(next)
		if err != nil {
			return l, frames, err
		}
		if !found {
			break
		}
		frames = append(frames, f)
	}
	for segment := range l.segments {
		err = errors.Join(err, file.eachHeader(l.tag, l.Rest(segment), func(at int64, h frameHeader) error {
			if h.number > next || h.number == next && at > 0 {
				return fmt.Errorf("frame %d is missing or corrupt, and frame %d is there", next, h.number)
			}
			return nil
		}))
	}
	return l, frames, err
}

// recoverFrame looks for the complete frame with that number at the end of both segments.
func (l *Log) recoverFrame(number uint64) (f layout.Frame, found bool, err error) {
	var start [FrameHeaderBytes]byte
	for segment := range l.segments {
		rest := l.Rest(segment)
		if len(rest) == 0 {
			continue
		}
		if err := l.file.read(start[:], rest, 0); err != nil {
			return f, false, err
		}
		h, ok := parseHeader(l.tag, start[:])
		if !ok || h.number != number {
			continue
		}
		if f, err = l.file.readFrame(rest, h); err == nil {
			err = l.file.verifyLarge(f.Entries)
		}
		if errors.Is(err, layout.ErrChecksum) {
			return f, false, nil
		}
		if err != nil {
			return f, false, fmt.Errorf("frame %d: %w", number, err)
		}
		bytes, _ := frameBytes(&f)
		l.used[segment] += bytes
		return f, true, nil
	}
	return f, false, nil
}

// readFrame reads the frame with that header at the start of a list. It does not read large entries.
func (f *File) readFrame(list []layout.Extent, h frameHeader) (frame layout.Frame, err error) {
	if err := protocol.CheckVersion("it", h.version, FrameVersion); err != nil {
		return frame, err
	}
	at := FrameHeaderBytes + h.length
	if at > min(layout.Length(list), layout.MaxEntryBytes) {
		return frame, protocol.ErrMalformed
	}
	body := make([]byte, h.length)
	if err := f.read(body, list, FrameHeaderBytes); err != nil {
		return frame, err
	}
	if crc32.Checksum(body, layout.Castagnoli) != h.sum {
		return frame, layout.ErrChecksum
	}
	if frame, err = decodeBody(body); err != nil {
		return frame, err
	}
	frame.Number = h.number
	for i := range frame.Entries {
		if e := &frame.Entries[i]; e.Large() {
			e.Extents = layout.Slice(nil, list, at, at+int64(e.Size))
			at = layout.RoundUp(at + int64(e.Size))
		}
	}
	return frame, nil
}

// scanBytes is the size of one read while many blocks are checked.
const scanBytes = 256 << 10

func (f *File) verifyLarge(entries []layout.Entry) error {
	for i := range entries {
		if entries[i].Large() {
			if err := f.VerifyEntry(&entries[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// VerifyEntry reads and checks all of a large entry.
func (f *File) VerifyEntry(e *layout.Entry) (err error) {
	const step = scanBytes / layout.BlockBytes
	var sums layout.Summer
	var data []byte
	for first, count := uint32(0), layout.Pieces(e.Size); first < count && err == nil; first += step {
		data, err = f.ReadEntry(data[:0], &sums, e, first, min(first+step, count)-1)
	}
	return err
}

// eachHeader calls fn for every block of a list that begins with a frame's header.
func (f *File) eachHeader(tag layout.Tag, list []layout.Extent, fn func(at int64, h frameHeader) error) error {
	length := layout.Length(list)
	buffer := make([]byte, min(length, scanBytes))
	for at := int64(0); at < length; at += scanBytes {
		blocks := buffer[:min(scanBytes, length-at)]
		if err := f.read(blocks, list, at); err != nil {
			return err
		}
		for i := 0; i+FrameHeaderBytes <= len(blocks); i += layout.BlockBytes {
			if h, ok := parseHeader(tag, blocks[i:]); ok {
				if err := fn(at+int64(i), h); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// Rescue returns every frame in a list of extents whose header and body are intact, and passes over
// whatever cannot be read. The zero tag matches any store.
func (f *File) Rescue(tag layout.Tag, list []layout.Extent) (frames []layout.Frame) {
	scan := func(from, to int64) error {
		return f.eachHeader(tag, layout.Slice(nil, list, from, to), func(at int64, h frameHeader) error {
			if frame, err := f.readFrame(layout.Slice(nil, list, from+at, math.MaxInt64), h); err == nil {
				frames = append(frames, frame)
			}
			return nil
		})
	}
	for at, length := int64(0), layout.Length(list); at < length; at += scanBytes {
		if scan(at, at+scanBytes) == nil {
			continue
		}
		for block := at; block < at+scanBytes; block += layout.BlockBytes {
			_ = scan(block, block+layout.BlockBytes)
		}
	}
	return frames
}
