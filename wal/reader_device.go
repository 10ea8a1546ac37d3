package wal

import (
	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/segment"
)

// deviceReader is a Reader that neither uses nor fills the page cache.
type deviceReader struct {
	Reader
	index    indexDevice
	segments fsys.Device
}

func (s *Store) newDeviceReader() *deviceReader {
	d := &deviceReader{}
	d.Reader = Reader{store: s, source: &segment.Source{From: &d.segments}, device: &d.index}
	return d
}

// open must come before a read. The caller calls close, and may then call open again.
func (d *deviceReader) open() {
	d.index.Open(d.store.db.File.File)
	d.segments.Open(d.store.file.File)
}

func (d *deviceReader) close() {
	d.index.Close()
	d.segments.Close()
}
