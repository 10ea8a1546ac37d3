package pagecheck

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/bits"

	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/layout"
)

// bbolt trusts the pages of its file: a wrong one makes it panic, on opening
// even in a goroutine of its own, which would end the process at every start.
// So every tree of the file is walked here before bbolt sees it, with all that
// bbolt relies on checked: page numbers and kinds, bounds, order of keys, no
// page used twice. The layout is that of go.etcd.io/bbolt/internal/common
// (page.go, meta.go, bucket.go), file format version 2, in the byte order of
// the machines we run on.
const (
	PageSize        = layout.PageSize
	PageHeaderBytes = 16 // id 8, kind 2, count 2, overflow 4
	elementBytes    = 16 // leaf: flags, position, key size, value size; branch: position, key size, child 8
	bucketBytes     = 16 // root page 8, sequence 8
	MetaBytes       = PageHeaderBytes + 64

	pageBranch   = 0x01
	pageLeaf     = 0x02
	pageMeta     = 0x04
	pageFreelist = 0x10

	// noFreelist in a meta page says that the free pages are not listed.
	noFreelist = ^uint64(0)

	bboltMagic   = 0xED0CDAED
	bboltVersion = 2

	// bbolt searches recursively; a tree of this depth would hold 2^40 pages.
	maxDepth = 40
)

// Visitor is called for each key of each bucket, in the order of bucket and key.
// The slices are in the memory map.
type Visitor func(bucket string, key, value []byte) error

// Meta is the content of a meta page.
type Meta struct {
	Root      uint64
	HighWater uint64 // first page number that is not used
	Freelist  uint64 // page that lists the free ones, or noFreelist
	Tx        uint64
}

// ReadMeta reads one meta page's content, from the beginning of the page.
func ReadMeta(page []byte, slot uint64) (Meta, error) {
	if len(page) < MetaBytes {
		return Meta{}, errors.New("the file is too short")
	}
	meta := page[PageHeaderBytes:]
	switch {
	case binary.LittleEndian.Uint32(meta) != bboltMagic || binary.LittleEndian.Uint32(meta[4:]) != bboltVersion:
		return Meta{}, fmt.Errorf("meta page %d: not a store file", slot)
	case binary.LittleEndian.Uint64(meta[56:]) != metaSum(meta[:56]):
		return Meta{}, fmt.Errorf("meta page %d: checksum mismatch", slot)
	case binary.LittleEndian.Uint32(meta[8:]) != PageSize:
		return Meta{}, fmt.Errorf("meta page %d: page size %d", slot, binary.LittleEndian.Uint32(meta[8:]))
	case binary.LittleEndian.Uint64(page) != slot || binary.LittleEndian.Uint16(page[8:]) != pageMeta:
		return Meta{}, fmt.Errorf("meta page %d: wrong page header", slot)
	}
	return Meta{
		Root:      binary.LittleEndian.Uint64(meta[16:]),
		Freelist:  binary.LittleEndian.Uint64(meta[32:]),
		HighWater: binary.LittleEndian.Uint64(meta[40:]),
		Tx:        binary.LittleEndian.Uint64(meta[48:]),
	}, nil
}

// ReadMetas returns both meta pages, the newer first. Both have to be right and one
// transaction apart. bbolt itself would fall back to the older one where the newer is
// wrong, but the pages of that state may be reused already, and going back would forget
// what was acknowledged. A meta page lies in one disk sector, so no crash tears it.
func ReadMetas(data []byte) (newer, older Meta, err error) {
	if len(data) < 2*PageSize {
		return newer, older, errors.New("the file is too short")
	}
	even, err := ReadMeta(data, 0)
	if err != nil {
		return newer, older, err
	}
	odd, err := ReadMeta(data[PageSize:], 1)
	if err != nil {
		return newer, older, err
	}
	if even.Tx%2 != 0 || (odd.Tx != even.Tx+1 && even.Tx != odd.Tx+1) {
		return newer, older, fmt.Errorf("meta pages: transactions %d and %d do not follow each other", even.Tx, odd.Tx)
	}
	newer, older = even, odd
	if odd.Tx > even.Tx {
		newer, older = odd, even
	}
	return newer, older, nil
}

// Walk visits everything that is reachable from one of the meta pages.
type Walk struct {
	data      []byte
	highWater uint64
	used      []uint64 // a bit for every page
	Visit     Visitor
	Buckets   []string // the names that the walk has met
	// Skip, when set, is told of what is wrong with a page and everything below
	// it, and the walk goes on behind that.
	Skip func(err error)
	// Pass, when set, says of which pages the walk leaves out all that they lead to.
	Pass func(id uint64) bool
	// seen is how many pages were walked; Progress, when set, is told now and then of
	// their bytes and of those that there are at most.
	seen     uint64
	Progress func(done, total int64)
}

// ProgressPages is how many pages are walked between two reports: 64 MiB.
const ProgressPages = 8192

// NewWalk is a walk over what a meta page leads to.
func NewWalk(data []byte, metas Meta) (*Walk, error) {
	if metas.HighWater < 4 || metas.HighWater > uint64(len(data)/PageSize) {
		return nil, fmt.Errorf("the file is too short: it has %d pages of %d", len(data)/PageSize, metas.HighWater)
	}
	return &Walk{data: data, highWater: metas.HighWater, used: make([]uint64, metas.HighWater/64+1)}, nil
}

// All walks every bucket of the file.
func (w *Walk) All(root uint64) error {
	return w.tree(root, func(key, value []byte, isBucket bool) error {
		if !isBucket || len(value) < bucketBytes {
			return fmt.Errorf("key %q outside of a bucket", key)
		}
		w.Buckets = append(w.Buckets, string(key))
		return w.part(func() error { return w.bucket(string(key), value) })
	})
}

// part walks a part of the file. Where the walk goes on behind what is wrong, that may
// also be a disk that cannot be read.
func (w *Walk) part(walk func() error) error {
	if w.Skip == nil {
		return walk()
	}
	if err := fsys.Guard(walk); err != nil {
		w.Skip(err)
	}
	return nil
}

// bucket walks the tree of one bucket.
func (w *Walk) bucket(name string, value []byte) error {
	emit := func(key, value []byte, isBucket bool) error {
		if isBucket {
			return fmt.Errorf("bucket %s: bucket inside", name)
		}
		return w.Visit(name, key, value)
	}
	root := binary.LittleEndian.Uint64(value)
	if root != 0 {
		return w.tree(root, emit)
	}
	page := value[bucketBytes:]
	if len(page) < PageHeaderBytes || binary.LittleEndian.Uint64(page) != 0 ||
		binary.LittleEndian.Uint16(page[8:]) != pageLeaf || binary.LittleEndian.Uint32(page[12:]) != 0 {
		return fmt.Errorf("bucket %s: wrong inline page", name)
	}
	return walkLeaf(page, nil, emit)
}

type emitter func(key, value []byte, isBucket bool) error

func (w *Walk) tree(root uint64, emit emitter) error {
	return w.node(root, nil, nil, 0, emit)
}

// node walks the page and everything below. Its first key is low and all are less than high,
// where they are given: bbolt looks for the first key of a page in the one above when it
// writes the page anew.
func (w *Walk) node(id uint64, low, high []byte, depth int, emit emitter) error {
	if w.Pass != nil && w.Pass(id) {
		return nil
	}
	page, err := w.page(id)
	if err != nil {
		return err
	}
	if depth > maxDepth {
		return fmt.Errorf("page %d: the tree is too deep", id)
	}
	count := int(binary.LittleEndian.Uint16(page[10:]))
	isLeaf := binary.LittleEndian.Uint16(page[8:]) == pageLeaf
	if isLeaf && (low == nil || count == 0) {
		return w.leafAt(id, page, high, emit)
	}
	if count == 0 {
		return fmt.Errorf("page %d: empty branch", id)
	}
	key, err := elementKey(page, 0, count)
	if err != nil {
		return fmt.Errorf("page %d: %w", id, err)
	}
	if low != nil && !bytes.Equal(key, low) {
		err := fmt.Errorf("page %d: its first key differs from the key in its parent page", id)
		if w.Skip == nil {
			return err
		}
		w.Skip(err) // what it has may be right
	}
	if isLeaf {
		return w.leafAt(id, page, high, emit)
	}
	for i := range count {
		next := high
		if i+1 < count {
			if next, err = elementKey(page, i+1, count); err != nil {
				return fmt.Errorf("page %d: %w", id, err)
			}
		}
		if next != nil && bytes.Compare(key, next) >= 0 {
			return fmt.Errorf("page %d: keys out of order", id)
		}
		err := w.part(func() error { return w.node(branchChild(page, i), key, next, depth+1, emit) })
		if err != nil {
			return err
		}
		key = next
	}
	return nil
}

// pageAt returns a page of a file of so many pages, with its overflow, after checking its
// number, kind and place.
func pageAt(data []byte, id, pages uint64) ([]byte, error) {
	if id < 2 || id >= pages {
		return nil, fmt.Errorf("page %d: outside of the file's %d pages", id, pages)
	}
	end, err := checkHeader(data[id*PageSize:], id, pages)
	if err != nil {
		return nil, fmt.Errorf("page %d: %w", id, err)
	}
	return data[id*PageSize : end*PageSize], nil
}

// checkHeader checks the header of a leaf or branch, and returns the number of the page behind its overflow.
func checkHeader(page []byte, id, pages uint64) (end uint64, err error) {
	kind := binary.LittleEndian.Uint16(page[8:])
	switch end = id + 1 + uint64(binary.LittleEndian.Uint32(page[12:])); {
	case binary.LittleEndian.Uint64(page) != id:
		return 0, fmt.Errorf("its header has page number %d", binary.LittleEndian.Uint64(page))
	case kind != pageLeaf && kind != pageBranch:
		return 0, fmt.Errorf("wrong kind %#x", kind)
	case end > pages:
		return 0, fmt.Errorf("ends outside of the file's %d pages", pages)
	}
	return end, nil
}

// branchChild is the page below the i-th element of a branch.
func branchChild(page []byte, i int) uint64 {
	return binary.LittleEndian.Uint64(page[PageHeaderBytes+i*elementBytes+8:])
}

// page is pageAt after checking that nothing else uses the page.
func (w *Walk) page(id uint64) ([]byte, error) {
	page, err := pageAt(w.data, id, w.highWater)
	if err != nil {
		return nil, err
	}
	if w.seen++; w.Progress != nil && w.seen%ProgressPages == 0 {
		w.Progress(int64(w.seen)*PageSize, int64(w.highWater)*PageSize)
	}
	return page, w.claim(id, uint64(len(page)/PageSize))
}

// claim marks pages as used, and fails if one of them is used already.
func (w *Walk) claim(id, count uint64) error {
	for at := id; at < id+count; at++ {
		if w.Used(at) {
			return fmt.Errorf("page %d: used twice", at)
		}
		w.used[at/64] |= 1 << (at % 64)
	}
	return nil
}

// Used reports whether the walk has reached a page.
func (w *Walk) Used(id uint64) bool { return id < w.highWater && w.used[id/64]&(1<<(id%64)) != 0 }

// UsedBytes is the size of all pages that the walk has reached.
func (w *Walk) UsedBytes() (bytes int64) {
	for _, word := range w.used {
		bytes += int64(bits.OnesCount64(word)) * PageSize
	}
	return bytes
}

func (w *Walk) leafAt(id uint64, page, high []byte, emit emitter) error {
	if err := walkLeaf(page, high, emit); err != nil {
		return fmt.Errorf("page %d: %w", id, err)
	}
	return nil
}

func walkLeaf(page, high []byte, emit emitter) error {
	count := int(binary.LittleEndian.Uint16(page[10:]))
	var previous []byte
	end := uint64(PageHeaderBytes)
	for i := range count {
		key, err := elementKey(page, i, count)
		if err != nil {
			return err
		}
		if i > 0 && bytes.Compare(previous, key) >= 0 || (high != nil && bytes.Compare(key, high) >= 0) {
			return errors.New("keys out of order")
		}
		previous = key
		element := page[PageHeaderBytes+i*elementBytes:]
		flags := binary.LittleEndian.Uint32(element)
		start := uint64(PageHeaderBytes+i*elementBytes) + uint64(binary.LittleEndian.Uint32(element[4:])) + uint64(len(key))
		end = start + uint64(binary.LittleEndian.Uint32(element[12:]))
		if flags > 1 || end > uint64(len(page)) {
			return fmt.Errorf("element %d: outside of the page", i)
		}
		if err := emit(key, page[start:end:end], flags == 1); err != nil {
			return err
		}
	}
	// A leaf has no more overflow pages than it needs. This checks the length of a large value
	// to within a page.
	if uint64(len(page))-end >= PageSize {
		return errors.New("its elements end before its last overflow page")
	}
	return nil
}

// elementKey returns the key of the i-th of count elements of a page.
func elementKey(page []byte, i, count int) ([]byte, error) {
	at := uint64(PageHeaderBytes + i*elementBytes)
	elementsEnd := uint64(PageHeaderBytes + count*elementBytes)
	if elementsEnd > uint64(len(page)) {
		return nil, errors.New("more elements than fit")
	}
	position, size := binary.LittleEndian.Uint32(page[at:]), binary.LittleEndian.Uint32(page[at+4:])
	if binary.LittleEndian.Uint16(page[8:]) == pageLeaf {
		position, size = binary.LittleEndian.Uint32(page[at+4:]), binary.LittleEndian.Uint32(page[at+8:])
	}
	start := at + uint64(position)
	end := start + uint64(size)
	if size == 0 || start < elementsEnd || end > uint64(len(page)) {
		return nil, fmt.Errorf("element %d: outside of the page", i)
	}
	return page[start:end:end], nil
}

// metaSum is bbolt's checksum of a meta page.
func metaSum(content []byte) uint64 {
	sum := uint64(14695981039346656037) // FNV-1a
	for _, c := range content {
		sum = (sum ^ uint64(c)) * 1099511628211
	}
	return sum
}

// Listed reports whether the transaction wrote a list of the free pages.
func (m *Meta) Listed() bool { return m.Freelist != noFreelist }

// Freelist checks the list of free pages that begins at a page, after All. No listed page may be
// in use, or be listed twice.
func (w *Walk) Freelist(id uint64) error {
	if id < 2 || id >= w.highWater {
		return fmt.Errorf("freelist: page %d is outside of the file", id)
	}
	page := w.data[id*PageSize:]
	pages := 1 + uint64(binary.LittleEndian.Uint32(page[12:]))
	if binary.LittleEndian.Uint64(page) != id || binary.LittleEndian.Uint16(page[8:]) != pageFreelist || id+pages > w.highWater {
		return fmt.Errorf("freelist: page %d has a wrong header", id)
	}
	if err := w.claim(id, pages); err != nil {
		return fmt.Errorf("freelist: %w", err)
	}
	count, ids := uint64(binary.LittleEndian.Uint16(page[10:])), page[PageHeaderBytes:pages*PageSize]
	if count == math.MaxUint16 { // the count of a long list is its first element
		count, ids = binary.LittleEndian.Uint64(ids), ids[8:]
	}
	if count > uint64(len(ids)/8) {
		return errors.New("freelist: more elements than fit")
	}
	previous := uint64(1)
	for i := range count {
		free := binary.LittleEndian.Uint64(ids[8*i:])
		if free <= previous || free >= w.highWater || w.Used(free) {
			return fmt.Errorf("freelist: page %d is not free", free)
		}
		previous = free
	}
	return nil
}
