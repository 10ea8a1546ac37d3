package offline

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"syscall"

	"holdfast/internal/host/usertext"
)

// Merge reads exports of one cluster as if they were of one store: every message once, and
// those of a stream in the order in which it stored them. All files are read once
// before fn is called; where the messages are is kept in memory, 32 bytes each. A file may
// hold several exports. A pipe that is the only file is read with Lines.
func Merge(files []*os.File) Export {
	if info, err := files[0].Stat(); len(files) == 1 && err == nil && !info.Mode().IsRegular() {
		return Lines(files[0])
	}
	return func(fn func(line *Line) error) error {
		files := slices.Clone(files)
		names := make([]string, len(files))
		for i, file := range files {
			if names[i] = file.Name(); !readableInPlace(file) {
				spooled, err := spool(file)
				if errors.Is(err, errNoLine) {
					return fmt.Errorf("%s: %w", names[i], err)
				} else if err != nil {
					return fmt.Errorf("copy %s to a temporary file: %w", names[i], err)
				}
				defer spooled.Close()
				files[i] = spooled
			}
		}
		streams, err := findMessages(files, names)
		if err != nil {
			return err
		}
		for _, s := range streams {
			if line := s.config(); line != nil {
				if err := fn(line); err != nil {
					return err
				}
			}
		}
		readers := make([]lineReader, len(files))
		for _, s := range streams {
			for _, at := range s.messages {
				line, err := readers[at.file].read(files[at.file], at)
				if err == nil {
					err = fn(line)
				}
				if err != nil {
					return err
				}
			}
		}
		return nil
	}
}

// readableInPlace reports whether a file is UTF-8 and can be read at any offset.
func readableInPlace(file *os.File) bool {
	var mark [2]byte
	_, err := file.ReadAt(mark[:], 0)
	return !errors.Is(err, syscall.ESPIPE) && mark != [2]byte{0xff, 0xfe} && mark != [2]byte{0xfe, 0xff}
}

// spool copies a file, as UTF-8, to a temporary file without a name. It stops at a line that is no
// part of an export, so that an endless one does not fill the disk.
func spool(from *os.File) (*os.File, error) {
	to, err := os.CreateTemp("", "holdfast-import-")
	if err != nil {
		return nil, err
	}
	if err = os.Remove(to.Name()); err == nil {
		buffered := bufio.NewWriterSize(to, 64<<10)
		err = eachLine(io.TeeReader(usertext.NewReader(from), buffered), func(*Line, int64, int64) error { return nil })
		err = cmp.Or(err, buffered.Flush())
	}
	if err != nil {
		return nil, errors.Join(err, to.Close())
	}
	return to, nil
}

// merged is a stream of several exports.
type merged struct {
	configs  map[origin]*Line
	first    *Line   // the first of configs
	parts    []uint8 // by the file: how many lines about the stream it has had so far
	messages []place
}

// origin identifies one export. Each line about a stream begins another export of that stream.
type origin struct {
	file uint16
	part uint8
}

// place is where a message is.
type place struct {
	time     int64  // of the log if the export has that, or else the date; 0: not known
	sequence uint64 // 0: not known
	from     int64  // in the file
	size     uint32
	file     uint16
	part     uint8
	own      uint8 // 0: another stream of the export has it as well
}

func (p place) origin() origin { return origin{p.file, p.part} }

// findMessages returns the streams as they come, each with its messages once and in order.
func findMessages(files []*os.File, names []string) ([]*merged, error) {
	var streams []*merged
	byName := map[[2]string]*merged{} // account and stream
	for number, file := range files {
		err := eachLine(io.NewSectionReader(file, 0, math.MaxInt64), func(line *Line, from, size int64) error {
			s := byName[[2]string{line.Account, line.Stream}]
			if s == nil {
				s = &merged{configs: map[origin]*Line{}, parts: make([]uint8, len(files))}
				byName[[2]string{line.Account, line.Stream}] = s
				streams = append(streams, s)
			}
			if line.Config == nil {
				at := place{time: line.logTime(), sequence: line.Sequence, from: from, size: uint32(size), file: uint16(number), part: s.parts[number]}
				if !line.Copied {
					at.own = 1
				}
				s.messages = append(s.messages, at)
			} else {
				s.parts[number]++
				s.configs[origin{uint16(number), s.parts[number]}], s.first = line, cmp.Or(s.first, line)
			}
			return nil
		})
		if err != nil {
			return nil, fmt.Errorf("%s: %w", names[number], err)
		}
	}
	for _, s := range streams {
		slices.SortFunc(s.messages, place.compare)
		reversed := s.timeGoesBack()
		if s.messages = slices.CompactFunc(s.messages, place.again); reversed {
			s.orderBySequence()
		}
	}
	return streams, nil
}

// timeGoesBack reports whether the order of the messages contradicts the sequences of one export. An
// export of release 0.3 has only dates, and these go back with the clocks.
func (s *merged) timeGoesBack() bool {
	last := map[origin]uint64{}
	for _, p := range s.messages {
		if p.sequence == 0 || p.time == 0 {
			continue
		}
		if p.sequence < last[p.origin()] {
			return true
		}
		last[p.origin()] = p.sequence
	}
	return false
}

// orderBySequence puts the messages without a sequence last, as an export does.
func (s *merged) orderBySequence() {
	slices.SortStableFunc(s.messages, func(p, q place) int { return cmp.Compare(p.sequence-1, q.sequence-1) })
}

// compare orders messages by time. Of those that may be one, that which tells most comes
// first: 0 - 1 is the highest sequence.
func (p place) compare(q place) int {
	return cmp.Or(cmp.Compare(p.time, q.time), cmp.Compare(p.sequence-1, q.sequence-1), cmp.Compare(p.own, q.own),
		cmp.Compare(p.file, q.file), cmp.Compare(p.from, q.from))
}

// again reports whether a message is the one before it. No two of a stream have the same
// time, unless they were taken over from elsewhere.
func (p place) again(before place) bool {
	if p.time == 0 || p.time != before.time {
		return false
	}
	if p.sequence == 0 {
		return p.origin() != before.origin()
	}
	return p.sequence == before.sequence
}

// lineReader reads the lines of one file by their places. It reads ahead, because they mostly follow each other.
type lineReader struct {
	text []byte
	from int64 // of the text in the file
}

func (r *lineReader) read(file *os.File, at place) (*Line, error) {
	size := int(at.size)
	if at.from < r.from || at.from+int64(size) > r.from+int64(len(r.text)) {
		text := r.text[:cap(r.text)]
		if len(text) != max(size, readBytes) { // the memory of a long line is not kept
			text = make([]byte, max(size, readBytes))
		}
		n, err := file.ReadAt(text, at.from)
		if r.text, r.from = text[:n], at.from; n < size {
			return nil, fmt.Errorf("%s: %w", file.Name(), err)
		}
	}
	line, err := decodeLine(r.text[at.from-r.from:][:size])
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file.Name(), err)
	}
	return line, nil
}

// config is the stream's line of the export that has its last message: the others are older.
func (s *merged) config() *Line {
	if n := len(s.messages); n > 0 {
		return cmp.Or(s.configs[s.messages[n-1].origin()], s.first)
	}
	return s.first
}
