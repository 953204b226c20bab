package server

import (
	"time"

	"github.com/keelson-db/keelson/internal/backup"
	"github.com/keelson-db/keelson/internal/base/ageclock"
	"github.com/keelson-db/keelson/internal/service/maintenance"
	"github.com/keelson-db/keelson/internal/storage/datadir"
	"github.com/keelson-db/keelson/internal/storage/diskspace"
)

// maintenanceJobs are the background jobs of this member.
type maintenanceJobs struct {
	ageClock           *ageclock.Clock
	revisionGC         *maintenance.RevisionGC
	quota              *maintenance.Quota
	reclaimer          *maintenance.Reclaimer
	compactor          *maintenance.Compactor
	checksumVerifier   *maintenance.ChecksumVerifier
	levelUpgrader      *maintenance.FeatureLevelUpgrader
	consistencyChecker *maintenance.ConsistencyChecker
	memoryReleaser     *maintenance.MemoryReleaser
	archivers          []*backup.Archiver
	backupTurns        map[string]*backup.Turns // by the name of the store
	backupVerifier     *backup.Verifier
}

func (s *Server) newMaintenanceJobs() maintenanceJobs {
	s.deriveQuota()
	c, m := s.config, s.data.machine
	var compacted time.Duration
	if c.FeatureGates["CompactHashCheck"] {
		compacted = c.CompactHashCheckTime
	}
	quota := maintenance.NewQuota(maintenance.QuotaOptions{
		Bytes: c.QuotaBackendBytes, AutoClear: c.AlarmSelfClear, Machine: m, Proposer: s.replica, Logger: s.log,
		Disk: s.env.space, QuorumHasSpace: s.quorumHasSpace,
	})
	ageClock := s.data.openAgeClock()
	gc := maintenance.NewRevisionGC(m.KV(), ageClock, s.metrics.MVCC, s.log)
	lowSpace := func() bool { return quota.LowSpace() || s.env.space.Level() >= diskspace.Short }
	archivers, turns := s.newArchivers(ageClock)
	var peers maintenance.PeerHasher
	if s.cluster != nil {
		peers = s.cluster
	}
	return maintenanceJobs{
		ageClock:   ageClock,
		revisionGC: gc,
		reclaimer:  maintenance.NewReclaimer(maintenance.ReclaimerOptions{Disk: s.env.space, Engine: s.data.engine, Store: m.KV(), GC: gc}),
		quota:      quota,
		compactor: maintenance.NewCompactor(maintenance.CompactorOptions{
			Retention: maintenance.Retention{
				Mode: c.AutoCompactionMode, Time: c.AutoCompactionRetention, Revisions: c.AutoCompactionRevisions,
			},
			Store: m.KV(), Proposer: s.replica, Leadership: s.leadership(), LowSpace: lowSpace, Logger: s.log,
		}),
		levelUpgrader: maintenance.NewFeatureLevelUpgrader(maintenance.FeatureLevelUpgraderOptions{
			Machine: m, Proposer: s.replica, Leadership: s.leadership(), Logger: s.log,
		}),
		archivers: archivers, backupTurns: turns,
		backupVerifier: backup.NewVerifier(backup.VerifierOptions{
			Interval: c.BackupVerify, Archivers: archivers, FS: s.env.FS, Dir: s.data.dir().File(datadir.BackupVerifyDir),
			DataBytes: func() int64 { return s.data.engine.Stats().DiskBytes }, Logger: s.log,
		}),
		memoryReleaser: maintenance.NewMemoryReleaser(s.backend.evictRecent, s.data.engine.Flush),
		consistencyChecker: maintenance.NewConsistencyChecker(maintenance.ConsistencyCheckerOptions{
			Interval: c.CompareInterval, Machine: m, Proposer: s.replica, Leadership: s.leadership(), Peers: peers, Logger: s.log,
		}),
		checksumVerifier: maintenance.NewChecksumVerifier(maintenance.ChecksumVerifierOptions{
			Interval: c.CorruptCheckTime, CompactedInterval: compacted, Machine: m, Proposer: s.replica, Logger: s.log,
		}),
	}
}
