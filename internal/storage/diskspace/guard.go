package diskspace

import (
	"context"
	"log/slog"
	"math"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/base/notify"
)

const (
	// measureInterval is the time between two measurements of the free space.
	measureInterval = time.Second
	// measureBytes is how much the member may write before the free space is measured early (bytes). It keeps a burst
	// of writes from filling the disk between two measurements, at the cost of one system call per volume.
	measureBytes = 1 << 20
	// retryInterval is the time between two attempts of a write that waits for space.
	retryInterval = 100 * time.Millisecond
	// startPatience is how long a write waits for space while the member starts. A compaction that has taken the last
	// space gives it back within this time.
	startPatience = 3 * time.Second
)

// Options are the settings of a Guard.
type Options struct {
	FS vfs.FS
	// StateDir is the directory of the state, and WALDir that of the raft log if it may be on another volume. Each gets
	// a reserve.
	StateDir, WALDir string
	// Temporary lists the path prefixes of temporary files. A failed write to one of them fails only the task that
	// needs the file.
	Temporary []string
	Logger    *slog.Logger
}

// Guard watches the volumes of a member. A nil Guard reports ample space.
type Guard struct {
	opts    Options
	volumes []*volume // that of the state comes first

	started atomic.Bool
	stopped chan struct{} // closed when Run returns
	wake    notify.Wakeup

	written    atomic.Int64              // bytes since the last measurement
	waiting    atomic.Int32              // writes that wait for space
	deferredAt atomic.Pointer[time.Time] // when a compaction last found no space

	refilling chan struct{} // holds a token while a goroutine refills the reserves
	changed   notify.Notifier
}

// New returns a Guard. It creates no files.
func New(o Options) *Guard {
	g := &Guard{opts: o, stopped: make(chan struct{}), wake: notify.NewWakeup(), refilling: make(chan struct{}, 1)}
	for _, dir := range []string{o.StateDir, o.WALDir} {
		if dir != "" {
			g.volumes = append(g.volumes, &volume{disk: o.FS, dir: o.FS.PathJoin(dir)})
		}
	}
	return g
}

// Level returns the level of the fullest volume, as last measured. It is cheap.
func (g *Guard) Level() (level Level) {
	if g == nil {
		return Ample
	}
	for _, v := range g.volumes {
		if v.exhausted.Load() {
			return Full
		}
		level = max(level, Level(v.level.Load()))
	}
	if g.Blocked() {
		return Full
	}
	return level
}

// Blocked reports whether a write waits for space.
func (g *Guard) Blocked() bool { return g != nil && g.waiting.Load() > 0 }

// OutOfSpace reports whether a write waits for space, or a volume has less left than a reserve would hold. A member
// that stops taking requests at this point still has its reserve for those that are under way. It is cheap.
func (g *Guard) OutOfSpace() bool {
	if g == nil {
		return false
	}
	for _, v := range g.volumes {
		if v.free.Load() < reserveBytes(v.total.Load()) {
			return true
		}
	}
	return g.Blocked()
}

// Changed returns a channel that is closed when Run finds another level.
func (g *Guard) Changed() <-chan struct{} {
	if g == nil {
		return nil
	}
	return g.changed.Receive()
}

// Surplus returns how much may be written to the volume of the state before it becomes Short (bytes). The result is
// negative if the volume is Short. If it is Full, the result is so low that it stays negative when the size of any
// files is added. ok is false if the system does not report the free space.
func (g *Guard) Surplus() (bytes int64, ok bool) {
	v := g.volumes[0]
	if v.exhausted.Load() || Level(v.level.Load()) == Full {
		return math.MinInt64 / 2, true
	}
	total := v.total.Load()
	return v.free.Load() - ShortBelow(total), total > 0
}

// Measure reads the free space now and returns the level. While Run is running, it also refills the reserves.
func (g *Guard) Measure() Level {
	g.written.Store(0)
	for _, v := range g.volumes {
		v.measure()
	}
	if !g.running() || g.Blocked() {
		return g.Level()
	}
	select {
	case g.refilling <- struct{}{}:
		for _, v := range g.volumes {
			if err := v.refill(); err != nil {
				g.opts.Logger.Warn("could not reserve disk space: "+
					"if the disk fills up, this member may not start until some space is freed",
					"dir", v.dir, "error", err.Error())
			}
		}
		<-g.refilling
	default:
	}
	return g.Level()
}

func (g *Guard) running() bool {
	select {
	case <-g.stopped:
		return false
	default:
		return g.started.Load()
	}
}

// Run measures the free space and keeps the reserves filled until the context is done. Writes that wait for space then
// fail.
func (g *Guard) Run(ctx context.Context) error {
	g.started.Store(true)
	defer close(g.stopped)
	ticker := time.NewTicker(measureInterval)
	defer ticker.Stop()
	for before := Ample; ; {
		if level := g.Measure(); level != before {
			g.logLevel(before, level)
			g.changed.Notify()
			before = level
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		case <-g.wake:
		}
	}
}

func (g *Guard) logLevel(before, level Level) {
	v := g.volumes[0]
	if last := g.volumes[len(g.volumes)-1]; last.exhausted.Load() || last.level.Load() > v.level.Load() {
		v = last
	}
	log, total := g.opts.Logger.With("dir", v.dir, "free", v.free.Load()), v.total.Load()
	switch {
	case level == Full:
		log.Error("the disk is full: free space or enlarge the volume; "+
			"this member serves as long as it can, then sends clients "+
			"to other members or refuses writes, and it continues by itself",
			"needed", leaveAbove(FullBelow(total))+reserveBytes(total))
	case before == Full:
		log.Info("the disk has space again: this member accepts writes")
	case level == Short:
		log.Warn("disk space is short: this member shortens its history and removes other optional files; "+
			"free space or enlarge the volume",
			"needed", leaveAbove(ShortBelow(total)))
	default:
		log.Info("disk space is ample again: this member keeps history and other optional files")
	}
}

// count records written bytes, and wakes Run for an early measurement after measureBytes.
func (g *Guard) count(n int) {
	if g.written.Add(int64(n)) >= measureBytes {
		g.wake.Wake()
	}
}

// volumeOf returns the volume that contains path.
func (g *Guard) volumeOf(path string) *volume {
	if last := g.volumes[len(g.volumes)-1]; path == last.dir || strings.HasPrefix(path, last.dir+"/") {
		return last
	}
	return g.volumes[0]
}

// persist retries op, which has returned err, for as long as it finds no space. It first releases the reserve file by
// file, and then waits. The last file of the reserve is released only while the member starts.
func (g *Guard) persist(path string, err error, op func() error) error {
	if !noSpace(err) {
		return err
	}
	v, keep := g.volumeOf(path), int32(0)
	var giveUp <-chan time.Time
	if g.started.Load() {
		keep = 1
	} else {
		giveUp = time.After(startPatience)
	}
	defer g.wake.Wake()
	for noSpace(err) && v.release(keep) {
		err = op()
	}
	if !noSpace(err) {
		return err
	}
	waiting := g.waiting.Add(1)
	if waiting == 1 && g.running() {
		g.opts.Logger.Error("a write waits for disk space, and the reserve is used up: "+
			"this member stores nothing until space is freed", "error", err.Error())
	}
	defer g.waiting.Add(-1)
	g.wake.Wake()
	for noSpace(err) {
		if g.started.Load() {
			giveUp = nil
		}
		select {
		case <-time.After(retryInterval):
		case <-giveUp:
			return err
		case <-g.stopped:
			return err
		}
		err = op()
	}
	return err
}
