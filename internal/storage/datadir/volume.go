package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/moby/sys/mountinfo"
)

// ErrOtherVolume reports a directory that would have to be renamed, but is a mount point or a symbolic link. The
// directory that replaced it would not be on the volume that the operator chose.
var ErrOtherVolume = errors.New("is a mount point or a symbolic link")

// RealPath returns the absolute path of a file, without symbolic links as far as it exists.
func RealPath(path string) string {
	path = resolve(path)
	if target, err := filepath.EvalSymlinks(path); err == nil {
		return target
	}
	return path
}

// IsMountPoint reports whether a path is known to lead to a mount point.
func IsMountPoint(path string) bool {
	mounted, err := mountinfo.Mounted(path)
	return err == nil && mounted
}

// Follow returns the directory to which a symbolic link leads, and any other path in its shortest form.
func Follow(path string) string {
	if linkTarget(path) == "" {
		return filepath.Clean(path)
	}
	return RealPath(path)
}

// linkTarget returns the content of a symbolic link, and "" for anything else.
func linkTarget(path string) string {
	target, _ := os.Readlink(filepath.Clean(path))
	return target
}

// CheckReplaceable returns an error that wraps ErrOtherVolume if replacing MemberDir with a directory built beside it
// would move the state or the log to another volume.
func (d Dir) CheckReplaceable() error {
	elsewhere := func(path string) bool { return linkTarget(path) != "" || IsMountPoint(path) }
	for _, dir := range []string{d.MemberDir(), d.File(snapName)} {
		if elsewhere(dir) {
			return fmt.Errorf("%s %w, so the imported data would not be on that volume: "+
				"move the etcd's files to member/snap and member/wal inside of the volume, "+
				"and name the volume itself with --data-dir", dir, ErrOtherVolume)
		}
	}
	if d.LogInMember() && elsewhere(d.LogDir()) {
		return fmt.Errorf("%s %w, so the imported log would not be on that volume: "+
			"name it with --wal-dir, by a path outside of %s",
			d.LogDir(), ErrOtherVolume, d.MemberDir())
	}
	return nil
}

// checkLinks returns an error if the member, its state or its log is behind a symbolic link that leads nowhere.
func (s *survey) checkLinks() error {
	for _, path := range []string{s.Path, s.MemberDir(), s.File(snapName), s.LogDir()} {
		if target := linkTarget(path); target != "" && !s.exists(path) {
			return fmt.Errorf("%w: %s is a symbolic link to %s, which does not exist. Nothing was changed: "+
				"mount its volume, or create that directory for a new member", ErrLostState, path, target)
		}
	}
	return nil
}
