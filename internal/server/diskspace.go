package server

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/keelson-db/keelson/internal/config"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/datadir"
	"github.com/keelson-db/keelson/internal/storage/diskspace"
)

// guardDisk makes e.FS a file system on which writes wait for space. Each run of a server has a guard of its own.
func (e *Env) guardDisk(c *config.Config) {
	if e.plainFS == nil {
		e.plainFS = e.FS
	}
	dir := datadir.Dir{FS: e.plainFS, Path: c.DataDir, WALDir: c.WALDir}
	e.space = diskspace.New(diskspace.Options{
		FS: e.plainFS, StateDir: dir.StateDir(), WALDir: c.WALDir, Logger: e.Log,
		Temporary: []string{
			storage.ScratchPrefix(dir.FS, dir.StateDir()), dir.File(datadir.BackupVerifyDir),
			storage.CheckpointPrefix(dir.FS, dir.StateDir()),
		},
	})
	e.FS = e.space.FS()
}

// makeRoom frees what is optional before a member starts on a full disk.
func (s *Server) makeRoom(ctx context.Context) error {
	level := s.env.space.Measure()
	if s.cluster != nil && level == diskspace.Full {
		if err := s.cluster.data.log.RemoveSpares(); err != nil {
			return err
		}
	}
	return s.jobs.reclaimer.Prepare(ctx)
}

// refusesForDisk reports whether this member refuses writes because of its disk, for the cluster or only for itself.
func (s *Server) refusesForDisk() bool {
	return s.jobs.quota.DiskStopsWrites() || s.jobs.quota.OutOfSpace()
}

// quorumHasSpace reports whether the cluster can commit writes without this member's disk.
func (s *Server) quorumHasSpace(ctx context.Context) bool {
	members := s.data.machine.Members()
	if s.cluster == nil {
		// Any other server can take over, unless the database is a file that probably shares the full disk.
		return len(members.List()) > 1 && !strings.HasPrefix(s.config.Datastore, "sqlite:")
	}
	var voters, withSpace atomic.Int32
	var asking sync.WaitGroup
	for _, m := range members.List() {
		if m.Learner {
			continue
		}
		voters.Add(1)
		if m.ID != members.LocalID() {
			asking.Go(func() {
				// A member that does not answer may only be slow, and one late answer must not stop the cluster's writes.
				if !s.statusOf(ctx, m).DiskFull {
					withSpace.Add(1)
				}
			})
		}
	}
	asking.Wait()
	return withSpace.Load() > voters.Load()/2
}

// dropSetAside removes the state and the log that a rejoin has set aside, as soon as disk space is short: the cluster has the
// data that counts. A server above a datastore has no such job, because its old state may be the only copy of lost writes.
func (ms *members) dropSetAside(ctx context.Context) error {
	for {
		changed := ms.env.space.Changed()
		if ms.env.space.Level() >= diskspace.Short {
			ms.removeSetAside(ms.data.stateDir() + datadir.LostSuffix)
			ms.removeSetAside(lostLogDir(ms.data.logOptions().Dir))
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

func (ms *members) removeSetAside(dir string) {
	exists, err := storage.Exists(ms.env.FS, dir)
	if exists {
		err = ms.env.FS.RemoveAll(dir)
	}
	if err != nil {
		ms.log.Warn("disk space is short, and the data from before this member joined again could not be removed", "dir", dir, "error", err.Error())
	} else if exists {
		ms.log.Warn("disk space is short: removed the data from before this member joined again", "dir", dir)
	}
}
