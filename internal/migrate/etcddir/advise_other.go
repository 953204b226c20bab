//go:build !unix

package etcddir

// readInOrder does nothing on systems without madvise.
func (d *Database) readInOrder() (done func() error, err error) {
	return func() error { return nil }, nil
}

func (d *Database) releasePages() error { return nil }
