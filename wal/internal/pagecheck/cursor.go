package pagecheck

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"sort"
)

// Cursor searches one bucket like bbolt's cursor, but reads the pages from a file instead of the memory
// map. The caller holds a read transaction, so the pages do not change. Like bbolt's cursor it panics
// on a page that is wrong or unreadable, so it is used under fsys.Guard. A key and its value are valid
// until the next call.
type Cursor struct {
	file  io.ReaderAt
	root  uint64
	pages uint64
	path  []position // from the root to a leaf
}

// Reset points the cursor at the root page of a bucket, in a file of so many pages. It keeps its memory.
func (c *Cursor) Reset(file io.ReaderAt, root, pages uint64) {
	*c = Cursor{file, root, pages, c.path[:0]}
}

// position is a page and one of its elements.
type position struct {
	id           uint64
	page         []byte
	keys, values [][]byte // a branch has no values
	at           int
}

func (p *position) isLeaf() bool { return binary.LittleEndian.Uint16(p.page[8:]) == pageLeaf }

// Seek returns the first key that is not less than the given one, or nil.
func (c *Cursor) Seek(from []byte) (key, value []byte) {
	c.descend(0, c.root, from)
	return c.current()
}

// Next returns the key behind the one that was returned last, or nil.
func (c *Cursor) Next() (key, value []byte) {
	c.path[len(c.path)-1].at++
	return c.current()
}

// descend follows a key from a page at some depth down to a leaf.
func (c *Cursor) descend(depth int, id uint64, key []byte) {
	for ; ; depth++ {
		if depth == len(c.path) || c.path[depth].id != id {
			c.path = slices.Grow(c.path[:depth], 1)[:depth+1]
			if err := c.read(&c.path[depth], id); err != nil {
				c.path = c.path[:0]
				panic(fmt.Errorf("page %d: %w", id, err))
			}
		}
		p := &c.path[depth]
		var found bool
		if p.at, found = sort.Find(len(p.keys), func(i int) int { return bytes.Compare(key, p.keys[i]) }); p.isLeaf() {
			return
		}
		if !found {
			p.at = max(p.at-1, 0)
		}
		id = branchChild(p.page, p.at)
	}
}

// current returns the element at the cursor. At the end of a leaf it moves to the next leaf first.
func (c *Cursor) current() (key, value []byte) {
	for {
		depth := len(c.path) - 1
		if leaf := &c.path[depth]; leaf.at < len(leaf.keys) {
			return leaf.keys[leaf.at], leaf.values[leaf.at]
		}
		for depth--; depth >= 0 && c.path[depth].at+1 == len(c.path[depth].keys); {
			depth--
		}
		if depth < 0 {
			return nil, nil
		}
		branch := &c.path[depth]
		branch.at++
		c.descend(depth+1, branchChild(branch.page, branch.at), nil)
	}
}

// maxOverflow is more than the largest values need. It keeps a wrong header from taking all memory.
const maxOverflow = 128 << 20 / PageSize

// read loads a page into p, whose memory it reuses.
func (c *Cursor) read(p *position, id uint64) error {
	if id >= c.pages || len(c.path) > maxDepth {
		return fmt.Errorf("it is at depth %d of a file of %d pages", len(c.path), c.pages)
	}
	*p = position{id: id, page: slices.Grow(p.page[:0], PageSize)[:PageSize], keys: p.keys[:0], values: p.values[:0]}
	if _, err := c.file.ReadAt(p.page, int64(id)*PageSize); err != nil {
		return err
	}
	end, err := checkHeader(p.page, id, min(c.pages, id+maxOverflow))
	if err == nil && end > id+1 {
		p.page = append(p.page, make([]byte, (end-id-1)*PageSize)...)
		_, err = c.file.ReadAt(p.page[PageSize:], int64(id+1)*PageSize)
	}
	if err == nil && p.isLeaf() {
		return walkLeaf(p.page, nil, func(key, value []byte, _ bool) error {
			p.keys, p.values = append(p.keys, key), append(p.values, value)
			return nil
		})
	}
	count := int(binary.LittleEndian.Uint16(p.page[10:]))
	for i := 0; i < max(count, 1) && err == nil; i++ {
		var key []byte
		key, err = elementKey(p.page, i, count)
		p.keys = append(p.keys, key)
	}
	return err
}
