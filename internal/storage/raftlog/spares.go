package raftlog

import "fmt"

// RemoveSpares removes the obsolete segments and the files that are kept as future ones, so that others can use their
// space. It may be called at the same time as Append and Run.
func (l *Log) RemoveSpares() error {
	d := <-l.files
	defer func() { l.files <- d }()
	if err := d.recycle(l.takeRetired()); err != nil {
		return err
	}
	if err := d.removeSpares(); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hasSpare = false
	return nil
}

func (d *directory) removeSpares() error {
	for len(d.spares) > 0 {
		if err := d.opts.FS.Remove(d.path(d.spares[0].name)); err != nil {
			return fmt.Errorf("remove spare segment: %w", err)
		}
		d.spares = d.spares[1:]
	}
	return nil
}
