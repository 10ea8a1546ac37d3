package wal

// EntryBytes returns about the size of an entry's data before compression, without reading a large
// entry. Its errors are those of Reader.Read.
func (s *Store) EntryBytes(index uint64) (bytes int, err error) {
	err = s.View(func(r *Reader) error {
		h, err := r.header(index)
		bytes = int(h.Size)
		return err
	})
	return bytes, err
}
