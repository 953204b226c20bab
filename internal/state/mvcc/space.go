package mvcc

// SetHistoryRoom limits the archive to what the disk can spare (bytes); ExpireHistory removes the excess. It is safe
// for concurrent use.
func (s *Store) SetHistoryRoom(bytes int64) { s.gc.archive.SetRoom(bytes) }

// HistoryLimit returns the size above which the oldest changes are removed from the archive (bytes).
func (s *Store) HistoryLimit() int64 { return s.gc.archive.Limit() }

// Removed returns how many bytes were removed from the versions and from the archive. Neither number decreases while
// the store is open.
func (s *Store) Removed() (versions, history int64) {
	return s.gc.removedBytes.Load(), s.gc.archive.Dropped()
}
