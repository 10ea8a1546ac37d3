package wal

// Used is how many bytes of the store's file hold data: its size without the free pages and
// the reserve, which new data takes first. While the file is reopened it is the last Size.
func (s *Store) Used() int64 {
	if !s.mu.TryRLock() {
		return s.size.Load()
	}
	defer s.mu.RUnlock()
	if s.closed {
		return 0
	}
	return max(s.db.used.Load()-s.db.free(), 0)
}
