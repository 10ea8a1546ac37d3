package subjecttable

import (
	"encoding/binary"

	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/idset"
	"holdfast/node/machine/internal/ram"
	"holdfast/protocol"
)

// NamesPerPage is the number of IDs in one page of a checkpoint.
const NamesPerPage = 256

// pageWork is the work of encoding a page, in units of about a microsecond.
const pageWork = 16

// BeginCapture assigns the changed pages to the checkpoint that has just begun.
func (t *Table) BeginCapture() { t.capturing, t.changed = t.changed, idset.Set{} }

// Capture encodes pages for the current checkpoint, and returns the remaining work. Pages may be
// left if that is 0 or less.
func (t *Table) Capture(work int) int {
	for page := range t.capturing.All() {
		if work <= 0 {
			return work
		}
		t.capturePage(page)
		work -= pageWork
	}
	t.capturing = idset.Set{}
	return work
}

// preserve must be called before an ID is assigned or released. If the current checkpoint still
// waits for the ID's page, preserve captures the page first.
func (t *Table) preserve(id uint32) {
	if page := id / NamesPerPage; t.capturing.Has(page) {
		t.capturePage(page)
	}
}

func (t *Table) capturePage(page uint32) {
	t.capturing.Remove(page)
	t.saved.PutPage(checkpoint.KeyNames, uint64(page), t.AppendPage(nil, int(page)))
	t.savedPages = max(t.savedPages, int(page)+1)
}

// AppendPage encodes each subject of a page as the length of the prefix that it shares with the
// previous subject, and the rest. Names are most of the checkpoint of a stream with many subjects.
func (t *Table) AppendPage(dst []byte, page int) []byte {
	from, before := page*NamesPerPage, ""
	for _, sub := range t.list[from:min(from+NamesPerPage, t.IDs())] {
		common := 0
		for common < min(len(before), len(sub.name)) && before[common] == sub.name[common] {
			common++
		}
		dst = protocol.AppendText(binary.AppendUvarint(dst, uint64(common)), sub.name[common:])
		before = sub.name
	}
	return dst
}

// Reserve allocates the list of a table that is about to restore the given number of pages. A list
// that grew by append would briefly be in memory twice. The list gets the spare capacity that append
// would leave, for the entries after the checkpoint.
func (t *Table) Reserve(pages int) {
	if pages > 1 {
		t.list = make([]state, 0, (pages-1)*NamesPerPage*5/4+NamesPerPage)
	}
}

// RestorePage decodes a page. Pages must come in ascending order.
func (t *Table) RestorePage(page uint64, r *protocol.Reader) error {
	if uint64(t.IDs()) != page*NamesPerPage {
		r.Fail()
	}
	before := ""
	for n := 0; len(r.Rest) > 0; n++ {
		common, rest := r.Uvarint(), r.Bytes(r.Uvarint())
		if n == NamesPerPage || common > uint64(len(before)) {
			r.Fail()
			break
		}
		before = before[:common] + string(rest)
		t.list = append(t.list, state{name: before})
	}
	t.savedPages = int(page) + 1
	return r.Done("subjects")
}

// FinishRestore builds the rest of the table, after the caller has reported every message to Stored.
func (t *Table) FinishRestore() {
	t.ids, t.peak = make(map[string]uint32, len(t.list)), len(t.list)
	for id := range t.list {
		t.peakNameBytes += ram.TextBytes(len(t.list[id].name))
		if sub := &t.list[id]; sub.count > 0 {
			t.ids[sub.name] = uint32(id)
			t.counted(sub.name)
		} else {
			*sub = state{}
			t.free = append(t.free, uint32(id))
		}
	}
}
