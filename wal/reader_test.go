package wal

import (
	"bytes"
	"testing"
)

func TestHandlesOutlastOtherReads(t *testing.T) {
	entries := append(batches(2, 60, 1, 10_000), batches(62, 3, 1, 20_000)...)
	_, s := coldStore(t, small, entries)
	must(t, packAll(s, nil))
	must(t, s.View(func(r *Reader) error {
		var handles []storedEntry
		for _, want := range entries {
			e, err := r.locate(want.Index)
			must(t, err)
			handles = append(handles, e)
		}
		for i, e := range handles {
			data, err := r.readAll(nil, &e)
			if err != nil || !bytes.Equal(data, entries[i].Data) {
				t.Errorf("entry %d has other data: %v", e.Index, err)
			}
			if e.pack != nil && e.pack.Entry(e.Index) == nil {
				t.Errorf("the handle of entry %d has the pack from entry %d on", e.Index, e.pack.First())
			}
		}
		return nil
	}))
}
