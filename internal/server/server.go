package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sync/errgroup"

	"github.com/keelson-db/keelson/internal/api/rpc"
	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/base/envelope"
	"github.com/keelson-db/keelson/internal/base/logging"
	"github.com/keelson-db/keelson/internal/base/metrics"
	"github.com/keelson-db/keelson/internal/base/pause"
	"github.com/keelson-db/keelson/internal/base/version"
	"github.com/keelson-db/keelson/internal/config"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/replication/stepaside"
	"github.com/keelson-db/keelson/internal/service/authn"
	"github.com/keelson-db/keelson/internal/service/budget"
	"github.com/keelson-db/keelson/internal/service/lessor"
	"github.com/keelson-db/keelson/internal/service/lock"
	"github.com/keelson-db/keelson/internal/service/maintenance"
	"github.com/keelson-db/keelson/internal/service/watch"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/storage"
)

// The versions that are reported to clients: those of the etcd release with the same API. Kubernetes parses them.
const (
	clusterVersion = "3.7.0"
	storageVersion = "3.7.0"
)

// Time limits for starting and stopping.
const (
	// drainTimeout is how long pending requests may continue after the server has begun to stop.
	drainTimeout = time.Second
	// leaderWaitTimeout is the part of drainTimeout in which a request may wait for a leader. Then it fails, so that
	// its client uses another member.
	leaderWaitTimeout = drainTimeout / 2
	// checkpointTimeout limits recording the remaining time of the leases.
	checkpointTimeout = time.Second
	// traceFlushTimeout limits sending the last traces.
	traceFlushTimeout = time.Second
	// leadershipTransferTimeout limits the transfer of leadership to another member.
	leadershipTransferTimeout = time.Second
	// quorumTimeout is how long a starting member waits for a quorum before it serves clients.
	quorumTimeout = 5 * time.Second
	// etcdCheckInterval is the time between two checks whether other members still run etcd.
	etcdCheckInterval = time.Second
	// publishPause is the time between two attempts to publish this member.
	publishPause = 500 * time.Millisecond
	// engineFailureTimeout is how long to wait for the goroutines after the storage engine has failed.
	engineFailureTimeout = time.Second
)

// Server is one server.
type Server struct {
	*base
	// unregisterMetrics removes the metrics from env.Metrics.
	unregisterMetrics func()

	backend  backend
	cluster  *members            // the backend of a member of a raft cluster; nil with a datastore
	replica  replication.Replica // of the backend
	data     *localState         // of the backend
	hub      *watch.Hub
	lessor   *lessor.Lessor
	jobs     maintenanceJobs
	aside    *stepaside.Monitor
	tokens   *authn.Authenticator
	loopback *loopback
	tracing  *tracing
	services *rpc.Services
	audit    auditLog
	grpc     grpcServer
	clients  *clientListeners
}

// Open opens the sockets and the data directory and builds the server. It starts no long-lived goroutines. The caller
// must call Run, which also closes the server, or Close.
func Open(ctx context.Context, c *config.Config, env Env) (*Server, error) {
	s, err := open(ctx, c, env)
	if c.Datastore != "" || !isDamage(err) {
		return s, err
	}
	if env.rejoined, err = rejoin(ctx, c, env, err, nil); err != nil {
		return nil, err
	}
	env.restarted = true
	return open(ctx, c, env)
}

func open(ctx context.Context, c *config.Config, env Env) (_ *Server, err error) {
	if !env.restarted {
		env.Log.Info("starting Keelson", "version", version.Keelson(), "etcd-version", version.EtcdAPI())
		for _, w := range c.Warnings {
			env.Log.Warn(w)
		}
	}
	env.guardDisk(c)
	env.memory = budget.FindLimit(c.MemoryLimit)
	if env.FS, err = openEncryption(ctx, c, env.FS); err != nil {
		return nil, fmt.Errorf("--encryption-key: %w", err)
	}
	s := &Server{
		base:              &base{config: c, env: env, log: env.Log, metrics: metrics.New(), pauses: pause.NewMonitor(env.Log), ready: make(chan struct{})},
		unregisterMetrics: func() {},
	}
	s.budget = budget.New(env.memory)
	s.metrics.Add(s.budget.Collectors()...)
	s.metrics.Add(pausedSeconds(s.pauses))
	env.lastTransfer.record(s.metrics.Network.SnapshotReceive)
	// The sockets are opened first, so that a second server with the same addresses does not touch the data.
	if s.clients, err = openClientListeners(ctx, c, env); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.Close())
		}
	}()
	if err = s.openBackend(ctx); err != nil {
		return nil, err
	}
	if c.FeatureGates["InitialCorruptCheck"] {
		if err = maintenance.VerifyAll(ctx, s.data.machine.KV(), s.log); err != nil {
			return nil, fmt.Errorf("open the data directory %s: %w", c.DataDir, err)
		}
	}
	s.buildEngine()
	if err = s.makeRoom(ctx); err != nil {
		return nil, fmt.Errorf("open the data directory %s: %w", c.DataDir, err)
	}
	if err = s.openServices(ctx); err != nil {
		return nil, err
	}
	s.buildServices()
	if err = s.clients.build(s); err != nil {
		return nil, err
	}
	if env.Metrics != nil {
		if err = env.Metrics.Register(s.metrics.Own); err != nil {
			return nil, fmt.Errorf("register metrics: %w", err)
		}
		s.unregisterMetrics = func() { env.Metrics.Unregister(s.metrics.Own) }
	}
	return s, nil
}

// openEncryption returns a file system that encrypts and decrypts the data as configured. A key that cannot be used is an error
// before anything is written.
func openEncryption(ctx context.Context, c *config.Config, disk vfs.FS) (vfs.FS, error) {
	if err := c.EncryptionKeys.Check(); err != nil {
		return nil, err
	}
	if c.EncryptData {
		if _, err := c.EncryptionKeys.DataKey(ctx); err != nil {
			return nil, err
		}
	}
	return envelope.NewFS(disk, c.EncryptionKeys, c.EncryptData), nil
}

// openBackend opens the data directory and what replicates commands.
func (s *Server) openBackend(ctx context.Context) error {
	if s.config.Datastore != "" {
		ds, err := openDatastore(ctx, s.base)
		if err != nil {
			return err
		}
		s.backend, s.replica, s.data = ds, ds.replica, &ds.data
		return nil
	}
	ms, err := openMembers(ctx, s.base)
	if err != nil {
		return err
	}
	s.backend, s.cluster, s.replica, s.data = ms, ms, ms.replica, &ms.data.localState
	return nil
}

func (s *Server) leadership() leadership { return leadership{s.replica, s.data.machine} }

// buildEngine builds the packages of the engine layer except the replica.
func (s *Server) buildEngine() {
	kv := s.data.machine.KV()
	s.hub = watch.New(kv, watch.Options{Seed: s.env.Seed, QueueBytes: s.env.memory.WatchQueues()})
	s.lessor = lessor.New(lessor.Options{
		Leases: s.data.machine.Leases(), Proposer: s.replica, Leadership: s.leadership(),
		ElectionTimeout: s.config.ElectionTimeout, RenewedByLog: s.config.Datastore != "", Metrics: s.metrics.Lease, Logger: s.log,
	})
	s.jobs = s.newMaintenanceJobs()
	s.aside = stepaside.New(stepaside.Options{
		Replica: s.replica, OutOfSpace: s.jobs.quota.OutOfSpace, Election: s.config.ElectionTimeout, Logger: s.log,
	})
}

// openServices opens what the gRPC services need besides the data.
func (s *Server) openServices(ctx context.Context) (err error) {
	c := s.config
	tokens := authn.Options{Spec: c.AuthToken, SimpleTTL: c.AuthTokenTTL, Cost: c.BcryptCost, Clocks: s.tokenClocks}
	if s.tokens, err = authn.New(tokens); err != nil {
		return fmt.Errorf("open --auth-token: %w", err)
	}
	if s.tracing, err = openTracing(ctx, c); err != nil {
		return err
	}
	if s.audit, err = openAuditLog(c); err != nil {
		return err
	}
	s.loopback, err = openLoopback()
	return err
}

// buildServices builds the gRPC services and their transport.
func (s *Server) buildServices() {
	c, members := s.config, s.data.machine.Members()
	deps := rpc.Deps{
		Replica: s.replica, Machine: s.data.machine, Hub: s.hub, Clock: s.lessor,
		Space: s.jobs.quota, Budget: s.budget, StepAside: s.aside, Seed: s.env.Seed,
		Identity: rpc.Identity{
			ClusterID: members.ClusterID(), MemberID: uint64(members.LocalID()),
			Version: version.EtcdAPI(), StorageVersion: storageVersion, ProductVersion: version.Keelson(),
		},
		Security: rpc.Security{
			Tokens: s.tokens, ClientCertAuth: c.ClientTLS.ClientCertAuth,
			AuditHandler: s.audit.handler, AuditPolicy: c.AuditPolicy,
		},
		Observers: rpc.Observers{
			Metrics: s.metrics, ExtensiveMetrics: c.MetricsLevel == "extensive",
			Log: s.log, Pauses: s.pauses, Stats: s.tracing.handler(),
		},
		LocalStore: rpc.LocalStore{
			DatabaseBytes: s.databaseBytes, Defragment: s.jobs.reclaimer.Defragment, DiskFull: s.refusesForDisk,
			KeyFailing: c.EncryptionKeys.Failing, Backups: s.backupStatus,
		},
		Recipes: rpc.Recipes{Lock: lock.New(s.loopback.conn), Delegation: s.loopback.delegation},
		Limits: rpc.Limits{
			MaxTxnOps: int(c.MaxTxnOps), MaxRequestBytes: int(c.MaxRequestBytes), MaxConcurrentStreams: c.MaxConcurrentStreams,
			KeepAliveInterval: c.GRPCKeepAliveInterval, KeepAliveTimeout: c.GRPCKeepAliveTimeout,
			ElectionTimeout: c.ElectionTimeout, WarningUnaryRequestDuration: c.WarningUnaryRequestDuration,
			WatchProgressNotifyInterval: c.WatchProgressNotifyInterval, QuotaBackendBytes: c.QuotaBackendBytes,
			StrictReconfigCheck: c.StrictReconfigCheck, MaxLearners: c.MaxLearners,
		},
	}
	s.backend.wire(s, &deps)
	s.services = rpc.New(deps)
	s.grpc = newGRPC(c, deps, s.services)
	s.services.Register(s.grpc)
	s.loopback.register(s.services, deps)
	s.observeMetrics()
	s.metrics.Add(s.indexMetric())
}

// Ready returns a channel that is closed when the member serves clients.
func (s *Server) Ready() <-chan struct{} { return s.ready }

// Close closes a server that was never run.
func (s *Server) Close() error {
	s.unregisterMetrics()
	errs := []error{s.clients.close(), s.closeServices()}
	if s.backend != nil {
		errs = append(errs, s.cluster.disconnect(), s.backend.closeData())
	}
	return errors.Join(errs...)
}

// closeServices closes what openServices has opened.
func (s *Server) closeServices() error {
	ctx, cancel := context.WithTimeout(context.Background(), traceFlushTimeout)
	defer cancel()
	errs := []error{s.tracing.close(ctx), s.audit.close()}
	if s.loopback != nil {
		errs = append(errs, s.loopback.close())
	}
	return errors.Join(errs...)
}

// Run serves requests until ctx is done or an error occurs. It closes everything before it returns.
func (s *Server) Run(ctx context.Context) error {
	defer s.unregisterMetrics()
	// The engine outlives the listeners, so it does not end with ctx but when Run stops it.
	below, stopBelow := context.WithCancel(context.WithoutCancel(ctx))
	defer stopBelow()
	logs, stopLogs := context.WithCancel(context.WithoutCancel(ctx))
	logged := s.runLogs(logs)
	defer func() { stopLogs(); <-logged }()

	engine, below := errgroup.WithContext(below)
	for _, run := range s.engineGoroutines(below) {
		engine.Go(run)
	}
	err := s.serve(ctx, below)
	if below.Err() == nil {
		acknowledged := s.data.machine.Applied().Index
		s.checkpointLeases(below)
		s.transferLeadership(below)
		s.awaitBackups(below, acknowledged)
	}
	stopBelow()
	ended, failed := waitEngine(engine, s.data.engine)
	if failed != nil {
		err = errors.Join(failed, err)
	}
	err = errors.Join(err, s.cluster.disconnect())
	if ended { // otherwise the data stays open until the process ends
		known := s.data.engine.Err()
		if closed := s.backend.closeData(); known == nil { // a failed engine repeats its error
			err = errors.Join(err, closed)
		}
	}
	if err != nil {
		return fmt.Errorf("serve: %w", err)
	}
	return nil
}

// serve serves clients until ctx is done, a listener fails, or the engine fails.
func (s *Server) serve(ctx, below context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	defer context.AfterFunc(below, stop)()
	// Until this member is published and has a quorum, new client connections wait in the sockets.
	announced := make(chan struct{})
	go func() { defer close(announced); s.publish(ctx) }()
	defer func() { stop(); <-announced }()
	s.waitForQuorum(announced)
	if ctx.Err() != nil {
		return errors.Join(s.clients.close(), s.closeServices())
	}
	front, open := errgroup.WithContext(ctx)
	for _, run := range s.clients.goroutines(open) {
		front.Go(run)
	}
	s.log.Info("ready to serve client requests")
	close(s.ready)
	if s.env.NotifyReady != nil {
		s.env.NotifyReady()
	}
	<-open.Done()
	if err := context.Cause(below); errors.Is(err, ErrSnapshotFetched) {
		s.log.Info("restarting on the fetched snapshot")
	} else if _, ok := errors.AsType[*discardState](err); ok {
		s.log.Warn("restarting", "why", err.Error())
	} else if err != nil {
		s.log.Error("stopping: a part of the server failed", "error", err.Error())
	} else {
		s.log.Info("stopping")
	}
	s.services.Shutdown()
	refuse := time.AfterFunc(leaderWaitTimeout, s.replica.RefuseQueued)
	s.clients.drain(drainTimeout)
	refuse.Stop()
	err := front.Wait()
	if closed := s.closeServices(); closed != nil {
		s.log.Warn("could not close the services", "error", closed.Error())
	}
	return err
}

// waitForQuorum waits until this member may serve clients. After quorumTimeout it does so even without a quorum, so
// that clients can query its status. But if another member runs etcd, it keeps waiting, because clients can use that
// member.
func (s *Server) waitForQuorum(announced <-chan struct{}) {
	said := false
	for wait := quorumTimeout; ; wait = etcdCheckInterval {
		select {
		case <-announced:
			return
		case <-time.After(wait):
		}
		var etcds []uint64
		if s.cluster != nil {
			etcds = s.cluster.mesh.EtcdMembers()
		}
		if len(etcds) == 0 && s.cluster.catchingUp() != nil {
			s.log.Warn("this member is still catching up: linearizable requests wait until it has")
			return
		}
		if len(etcds) == 0 {
			s.log.Warn("there is no quorum yet: serving only requests that need none")
			return
		}
		if !said {
			s.log.Error("this member does not serve clients: other members of its cluster run etcd, which cannot form a quorum with Keelson",
				"etcds", fmt.Sprintf("%x", etcds), "hint", "stop the etcd on every member and start Keelson there; to stay with etcd instead, replace this "+
					"member: \"etcdctl member remove\", \"member add\", and an etcd with an empty data directory")
		}
		said = true
	}
}

// waitEngine waits for the goroutines of the engine layer. A call into a storage engine that has failed may never
// return, so after a failure the wait is limited; ended is false if some of the goroutines still use the engine.
func waitEngine(group *errgroup.Group, engine *storage.Engine) (ended bool, err error) {
	done := make(chan error, 1)
	go func() { done <- group.Wait() }()
	select {
	case err := <-done:
		return true, err
	case <-engine.Failed():
	}
	timeout := engineFailureTimeout
	if storage.IsDamage(engine.Err()) {
		timeout = releaseTimeout
	}
	select {
	case err := <-done:
		return true, err
	case <-time.After(timeout):
		return false, engine.Err()
	}
}

// until returns a goroutine that runs until ctx is done. Its errors after that are ignored.
func until(ctx context.Context, run func(context.Context) error) func() error {
	return func() error {
		if err := run(ctx); ctx.Err() == nil {
			return err
		}
		return nil
	}
}

// engineGoroutines returns the goroutines of the engine layer, which run until the client listeners are closed.
func (s *Server) engineGoroutines(ctx context.Context) []func() error {
	bind := func(run func(context.Context) error) func() error { return until(ctx, run) }
	all := s.backend.goroutines(ctx)
	for _, a := range s.jobs.archivers {
		all = append(all, bind(a.Run))
	}
	return append(all, []func() error{
		bind(s.hub.Run), bind(s.lessor.Run), bind(s.services.Run), bind(s.pauses.Run), bind(s.aside.Run),
		bind(s.budget.Run), bind(s.followMemory), bind(s.offerBackups),
		bind(s.env.space.Run), bind(s.jobs.reclaimer.Run), bind(s.jobs.reclaimer.RunLimit),
		bind(s.jobs.revisionGC.Run), bind(s.jobs.quota.Run), bind(s.jobs.compactor.Run), bind(s.watchClocks),
		bind(s.jobs.checksumVerifier.Run), bind(s.jobs.levelUpgrader.Run), bind(s.newPurger().Run),
		bind(s.jobs.consistencyChecker.Run), bind(s.jobs.memoryReleaser.Run), bind(s.jobs.backupVerifier.Run),
		func() error { return s.config.EncryptionKeys.Run(ctx, s.log) },
		func() error {
			select {
			case <-ctx.Done():
				return nil
			case <-s.data.engine.Failed():
				return fmt.Errorf("the storage engine failed: %w%s", s.data.engine.Err(), hintDisk(s.data.engine.Err()))
			}
		},
	}...)
}

// runLogs writes log lines in the background until ctx is done. It returns a channel that is closed when the last line
// has been written.
func (s *Server) runLogs(ctx context.Context) <-chan struct{} {
	done := make(chan struct{})
	var running sync.WaitGroup
	for _, writer := range []*logging.Writer{s.env.LogWriter, s.audit.writer} {
		running.Go(func() {
			if writer == nil {
				return
			}
			if err := writer.Run(ctx); err != nil {
				s.log.Error("log output failed", "error", err.Error())
			}
		})
	}
	go func() { running.Wait(); close(done) }()
	return done
}

// publish writes this member's name, client URLs, data directory ID and release to the member list, unless ctx is done
// first.
func (s *Server) publish(ctx context.Context) {
	if err := s.backend.enter(ctx); err != nil {
		return
	}
	// Set the deadlines of existing leases before clients are served: only these leases get additional time after an
	// election.
	s.lessor.Leads()
	s.jobs.quota.AdoptAlarm()
	s.ensureTokenKey(ctx)
	members := s.data.machine.Members()
	local, _ := members.Get(members.LocalID())
	want := command.MemberPublish{
		ID: uint64(members.LocalID()), Name: s.config.Name, ClientURLs: config.URLStrings(s.config.AdvertiseClientURLs),
		Incarnation: s.data.machine.LogID(), Level: command.Level, Version: version.Keelson(),
	}
	if local.Name == want.Name && slices.Equal(local.ClientURLs, want.ClientURLs) && local.Incarnation == want.Incarnation &&
		local.Level == want.Level && local.Version == want.Version {
		return
	}
	for ctx.Err() == nil {
		_, err := s.replica.Propose(ctx, &want)
		if err == nil {
			return
		}
		s.log.Warn("could not publish this member's attributes: retrying", "error", err.Error())
		ctxtime.Sleep(ctx, publishPause)
	}
}

// transferLeadership transfers leadership to another member before this one stops, so that the cluster does not wait
// for an election timeout.
func (s *Server) transferLeadership(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, leadershipTransferTimeout)
	defer cancel()
	if err := s.replica.StepDown(ctx); err != nil {
		s.log.Warn("could not transfer leadership before stopping: the other members elect a leader after the election timeout", "error", err.Error())
	}
}

// checkpointLeases records the remaining time of the leases, so that they do not get their full TTL again at the next
// start. Without that, they only live longer.
func (s *Server) checkpointLeases(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, checkpointTimeout)
	defer cancel()
	if err := s.lessor.Checkpoint(ctx); err != nil {
		s.log.Warn("could not record the remaining time of the leases: they will get their full TTL again", "error", err.Error())
	}
}
