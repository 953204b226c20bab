package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/api/rpc"
	"github.com/keelson-db/keelson/internal/backup"
	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/datastore/sqllog"
	"github.com/keelson-db/keelson/internal/datastore/sqlreplica"
	"github.com/keelson-db/keelson/internal/datastore/sqltables"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/lease"
	"github.com/keelson-db/keelson/internal/storage"
)

// datastore is the backend of a server above a log in a SQL database. Such servers have no connections to each other.
type datastore struct {
	*base
	data     localState
	database sqllog.Log
	replica  *sqlreplica.Replica
	restored bool // this start has restored the state from the database

	timeline  sqlreplica.Timeline  // the present one
	watermark sqlreplica.Watermark // as in the data directory
}

// openDatastore connects to the database and opens the data directory.
func openDatastore(ctx context.Context, b *base) (_ *datastore, err error) {
	c := b.config
	ds := &datastore{base: b, data: localState{config: c, env: b.env}}
	defer func() {
		if err != nil {
			err = errors.Join(err, ds.closeData())
		}
	}()
	start := &datastoreStart{datastore: ds, backups: ds.listBackups(ctx, c.Backups)}
	for mayRebuild := true; ; {
		if ds.database, err = b.openLog(ctx); err != nil {
			return nil, fmt.Errorf("--datastore: %w", err)
		}
		if err = start.open(ctx); err == nil {
			break
		}
		cause := err
		rebuild := mayRebuild && storage.IsDamage(err)
		again := errors.Is(err, errNewTimeline) || errors.Is(err, sqllog.ErrDiverged) || errors.Is(err, sqllog.ErrAppended)
		if !rebuild && !again {
			return nil, fmt.Errorf("open the data directory %s: %w%s", c.DataDir, err, hintDisk(err))
		}
		err = ds.closeData()
		if ds.database, ds.data.engine, ds.data.machine = nil, nil, nil; err != nil && !rebuild {
			return nil, err
		}
		if rebuild {
			mayRebuild = false // damage in a state that was just written means that the disk is bad
			if err := ds.data.discardCache(cause); err != nil {
				return nil, err
			}
		}
	}
	start.reportTimeline(ctx)
	ds.replica = sqlreplica.New(sqlreplica.Options{
		Log: ds.database, Machine: ds.data.machine, Election: c.ElectionTimeout, MaxRequestBytes: int(c.MaxRequestBytes),
		WarnApply: c.WarningApplyDuration, Seed: b.env.Seed, DiskStall: ds.data.engine.DiskStall, Metrics: b.metrics, Logger: b.log,
	})
	return ds, nil
}

// openLog connects to the database. The first start ends with an error if that fails, because the URL may be wrong. Later ones, which
// often follow a failover, try again.
func (b *base) openLog(ctx context.Context) (sqllog.Log, error) {
	for {
		log, err := sqllog.Open(ctx, b.config.Datastore, sqllog.Options{Logger: b.log})
		if err == nil || !b.env.restarted {
			return log, err
		}
		b.log.Warn("the datastore cannot be opened: trying again", "error", err.Error())
		if !ctxtime.Sleep(ctx, time.Second) {
			return nil, err
		}
	}
}

// wire implements backend. Leases are renewed by commands, on the leader too.
func (ds *datastore) wire(_ *Server, d *rpc.Deps) {
	d.Leader, d.Clock = ds.replica, loggedClock{d.Clock, ds.replica}
}

// enter implements backend.
func (ds *datastore) enter(ctx context.Context) error {
	if err := waitForLeader(ctx, ds.replica); err != nil {
		return err
	}
	for err := ds.addSelf(ctx); err != nil; err = ds.addSelf(ctx) {
		ds.log.Warn("could not enter the member list: retrying", "error", err.Error())
		if !ctxtime.Sleep(ctx, publishPause) {
			return ctx.Err()
		}
	}
	return nil
}

// addSelf adds this server to the member list. If the state was restored, an alarm about the one before is over.
func (ds *datastore) addSelf(ctx context.Context) error {
	if err := ds.replica.Enter(ctx); err != nil || !ds.restored {
		return err
	}
	self := uint64(ds.data.machine.Members().LocalID())
	for _, a := range ds.data.machine.Alarms() {
		if a.MemberID != self || a.Alarm != pb.AlarmType_CORRUPT {
			continue
		}
		clearing := command.Authenticated{
			Caller: command.Identity{Member: true},
			Op:     &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: self, Alarm: pb.AlarmType_CORRUPT},
		}
		if _, err := ds.replica.Propose(ctx, clearing); err != nil {
			return err
		}
	}
	return nil
}

// goroutines implements backend.
func (ds *datastore) goroutines(ctx context.Context) []func() error {
	all := []func() error{until(ctx, ds.replica.Run), until(ctx, ds.runWatermark)}
	if ds.config.DatastoreTables {
		tables := sqltables.New(sqltables.Options{
			Log: ds.database, Store: ds.data.machine.KV(), Replica: ds.replica, Leadership: leadership{ds.replica, ds.data.machine}, Logger: ds.log,
		})
		all = append(all, until(ctx, tables.Run))
	}
	return all
}

// entries implements backend.
func (ds *datastore) entries() backup.Log { return ds.replica }

// evictRecent implements backend.
func (ds *datastore) evictRecent() { ds.data.evictRecent() }

// recover implements backend.
func (ds *datastore) recover(_ context.Context, err error) error {
	return ds.data.recoverCache(err, ds.database.String())
}

// closeData implements backend.
func (ds *datastore) closeData() error {
	var closed error
	if ds.replica != nil && ds.data.engine.Err() == nil {
		closed = ds.saveWatermark()
	}
	closed = errors.Join(closed, ds.data.close())
	if ds.database != nil {
		closed = errors.Join(closed, ds.database.Close())
	}
	return closed
}

// loggedClock is the leader's lessor where every server renews leases by commands.
type loggedClock struct {
	rpc.LeaseClock
	replica *sqlreplica.Replica
}

// Renew implements rpc.LeaseClock.
func (c loggedClock) Renew(ctx context.Context, id lease.ID) (ttl int64, err error) {
	return c.replica.Renew(ctx, id)
}
