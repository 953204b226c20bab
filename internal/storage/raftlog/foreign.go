package raftlog

import (
	"errors"
	"fmt"
)

// ErrMixed is returned by Open for a directory with segments of two logs.
var ErrMixed = errors.New("it has files of two members, as after copying one data directory over another: " +
	"move the directory \"member\" aside, and copy the one that you want to its place")

// checkOlder checks the segments that precede a gap in the numbering. A crash can leave obsolete segments there, but
// never those of another log.
func (r *recovery) checkOlder() error {
	for _, s := range r.older {
		f, err := r.opts.FS.Open(r.path(s.name))
		if err != nil {
			return err
		}
		w := window{file: f, size: s.size}
		b, err := w.read(0, segmentHeaderBytes)
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
		if head, why := parseSegmentHeader(b); why == "" && head.logID != r.logID {
			return fmt.Errorf("%s and %s belong to different logs: %w", s.name, r.segments[0].name, ErrMixed)
		}
	}
	if len(r.older) > 0 {
		r.opts.Logger.Warn("ignoring obsolete segments of the raft log: "+
			"if an earlier copy of the data directory was copied over this one, it has no effect; "+
			"move the directory \"member\" aside first", "dir", r.opts.Dir, "segments", len(r.older))
	}
	return nil
}
