package journal

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"holdfast/internal/host/atomicfile"
	"holdfast/wal"
)

// The file is a row of slots. A record keeps its slot, and is overwritten there when it changes. So the file is never
// rewritten as a whole, which alone would take more than the writes of a day.
//
//	slot  | CRC-32 4 | version 1 | sealed 1 | length 2 | body | zeros |
//
// The checksum covers the rest of the header, and the body. The body is a record in JSON, sealed if the store has a key.
// A slot is free if it is torn, corrupt, of another version, or sealed with an unknown key.
const (
	version     = 1
	headerBytes = 8
	slotBytes   = 1024
	maxSlots    = 4096
	blockBytes  = 4096
)

// record has one of Line, Sample, Facts and Mark. Its other fields describe the journal at the time of the write, so that no
// head of the file needs a write of its own. The highest serial number has their last values.
type record struct {
	Serial    uint64        `json:"serial"`
	Written   moment        `json:"written"`
	BootID    uint32        `json:"boot_id"`
	Origins   map[int]int64 `json:"origins"` // of the boots of its moments, in nanoseconds since 1970
	Credit    time.Duration `json:"credit"`
	IsStopped bool          `json:"stopped,omitempty"`

	Line   *line   `json:"line,omitempty"`
	Sample *sample `json:"sample,omitempty"`
	Facts  *facts  `json:"facts,omitempty"`
	Mark   *mark   `json:"mark,omitempty"`
}

// state returns nil for a record without content.
func (r *record) state() *stored {
	switch {
	case r.Line != nil:
		return &r.Line.stored
	case r.Sample != nil:
		return &r.Sample.stored
	case r.Facts != nil:
		return &r.Facts.stored
	case r.Mark != nil:
		return &r.Mark.stored
	}
	return nil
}

func (r *record) moments() []moment {
	all := []moment{r.Written}
	if r.Sample != nil {
		all = append(all, r.Sample.At)
	}
	if l := r.Line; l != nil {
		for _, m := range []*moment{&l.First, &l.Last, l.After, l.End} {
			if m != nil {
				all = append(all, *m)
			}
		}
	}
	return all
}

// encode returns a slot. It shortens the text of a line that does not fit, and returns a free slot if that is not enough.
func encode(r record, key *wal.Key) []byte {
	slot := make([]byte, slotBytes)
	body, _ := json.Marshal(r) // of strings and numbers
	if key != nil {
		body, slot[5] = key.Wrap(body), 1
	}
	if headerBytes+len(body) > slotBytes {
		if r.Line == nil || len(r.Line.Text)+len(r.Line.LastText) < 32 {
			return make([]byte, slotBytes)
		}
		r.Line = new(*r.Line)
		most := max(len(r.Line.Text), len(r.Line.LastText)) * 7 / 8
		r.Line.Text, r.Line.LastText = shortened(r.Line.Text, most), shortened(r.Line.LastText, most)
		return encode(r, key)
	}
	slot[4] = version
	binary.BigEndian.PutUint16(slot[6:], uint16(len(body)))
	copy(slot[headerBytes:], body)
	binary.BigEndian.PutUint32(slot, crc32.ChecksumIEEE(slot[4:headerBytes+len(body)]))
	return slot
}

// decode returns nil for a free slot. It also returns the key that has sealed the slot.
func decode(slot []byte, keys wal.Keys) (r *record, key *wal.Key) {
	if len(slot) < headerBytes || slot[4] != version {
		return nil, nil
	}
	end := headerBytes + int(binary.BigEndian.Uint16(slot[6:]))
	if end > len(slot) || crc32.ChecksumIEEE(slot[4:end]) != binary.BigEndian.Uint32(slot) {
		return nil, nil
	}
	body := slot[headerBytes:end]
	if slot[5] != 0 {
		body, key = unseal(body, keys)
	}
	if json.Unmarshal(body, &r) != nil || r == nil || r.state() == nil {
		return nil, nil
	}
	return r, key
}

func unseal(sealed []byte, keys wal.Keys) ([]byte, *wal.Key) {
	for _, key := range []*wal.Key{keys.Current, keys.Previous} {
		if key == nil {
			continue
		}
		if body, err := key.Unwrap(bytes.Clone(sealed)); err == nil {
			return body, key
		}
	}
	return nil, nil
}

// Place is a path at which the file may lie.
type Place struct {
	Path string
	// IsInStore makes the journal wait for AllowStore before it writes there.
	IsInStore bool
	// IsVolatile says that a boot may erase the file.
	IsVolatile bool
}

func (p Place) hasRecentEvents(now time.Time) bool {
	info, err := os.Stat(p.Path)
	return err == nil && info.Mode().IsRegular() && info.Size() > 0 && now.Sub(info.ModTime()) < retention
}

// content is the result of reading the file.
type content struct {
	records []*record
	slots   int
	// hasOtherKey says that the store's encryption has changed since a record was written.
	hasOtherKey bool
}

// read fails if the place cannot be written. Outside the store, it creates the file to find that out.
func (p Place) read(keys wal.Keys) (c content, err error) {
	flags := os.O_RDWR
	if !p.IsInStore {
		flags |= os.O_CREATE
		_ = os.MkdirAll(filepath.Dir(p.Path), 0o755) // the opening reports a failure
	}
	f, _, err := p.open(flags)
	if p.IsInStore && errors.Is(err, os.ErrNotExist) {
		return c, nil
	}
	if err != nil {
		return c, err
	}
	defer f.Close()
	for ; c.slots < maxSlots; c.slots++ {
		slot := make([]byte, slotBytes)
		n, err := f.ReadAt(slot, int64(c.slots)*slotBytes) // a slot that the disk cannot read is free
		if n == 0 && err == io.EOF {
			break
		}
		if r, key := decode(slot[:n], keys); r != nil {
			*r.state() = stored{slot: c.slots + 1, isSaved: true}
			c.records, c.hasOtherKey = append(c.records, r), c.hasOtherKey || key.ID() != keys.Current.ID()
		}
	}
	return c, nil
}

func (p Place) open(flags int) (_ *os.File, size int64, err error) {
	f, err := os.OpenFile(p.Path, flags|syscall.O_NOFOLLOW, 0o600) // root may run the node in a directory of the service
	if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = fmt.Errorf("%s is no regular file", p.Path)
	}
	if err != nil {
		f.Close()
		return nil, 0, err
	}
	if dir, err := os.Stat(filepath.Dir(p.Path)); err == nil && info.Size() == 0 && os.Geteuid() == 0 {
		owner := dir.Sys().(*syscall.Stat_t)
		_ = f.Chown(int(owner.Uid), int(owner.Gid)) // otherwise the service reports that it cannot use the file
	}
	return f, info.Size(), nil
}

// write writes and syncs slots by their numbers. It returns how many slots the file had before, and whether it has written
// any. It opens the file each time, because somebody may have removed it, and so that its disk can be unmounted.
func (p Place) write(slots map[int][]byte) (had int, hasWritten bool, err error) {
	f, size, err := p.open(os.O_RDWR | os.O_CREATE)
	if err != nil {
		return 0, false, err
	}
	if size > maxSlots*slotBytes {
		err = f.Truncate(maxSlots * slotBytes)
	}
	for number, slot := range slots {
		_, failure := f.WriteAt(slot, int64(number-1)*slotBytes)
		err, hasWritten = cmp.Or(err, failure), hasWritten || failure == nil
	}
	err = cmp.Or(err, f.Sync())
	if err == nil && size == 0 {
		err = atomicfile.SyncDir(filepath.Dir(p.Path))
	}
	f.Close() // the sync has reported all errors
	return int((size + slotBytes - 1) / slotBytes), hasWritten, err
}
