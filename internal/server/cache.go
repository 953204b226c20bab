package server

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/keelson-db/keelson/internal/datastore/sqllog"
	"github.com/keelson-db/keelson/internal/datastore/sqlreplica"
	"github.com/keelson-db/keelson/internal/replication"
	"github.com/keelson-db/keelson/internal/service/maintenance"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/membership"
	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/storage/datadir"
	"github.com/keelson-db/keelson/internal/storage/raftlog"
)

var errMemberDirectory = errors.New("it has the data of a member of a cluster, which a server with --datastore cannot use; nothing was changed: " +
	"leave out --datastore, or name another directory with --data-dir")

// datastorePath returns the file of a server above a SQL database with its ID in hexadecimal digits, and the URL of the database
// without secrets. The state in such a directory is a copy of what the database has.
func (d *localState) datastorePath() string { return d.dir().File(datadir.DatastoreFile) }

// checkNoDatastore returns an error if a data directory belongs to a server above a SQL database.
func (d *localState) checkNoDatastore() error {
	words, err := readLines(d.env.FS, d.datastorePath())
	if err != nil || len(words) < 2 {
		return err
	}
	return fmt.Errorf("it belongs to a server above the SQL datastore %s; nothing was changed: start it with --datastore, "+
		"or name another directory with --data-dir", strings.Join(words[1:], " "))
}

// openCache opens the machine of a server above a SQL database, whose engine is open. If there is no state, it restores the newest
// snapshot in the database, or creates the initial state. It reports whether it did so.
func (d *localState) openCache(ctx context.Context, log sqllog.Log, local membership.ID) (restored bool, err error) {
	exists, err := state.Exists(d.engine)
	if err == nil && !exists {
		restored, err = true, sqlreplica.Restore(ctx, log, d.engine, local, d.env.Log)
	}
	if err == nil {
		err = d.openMachine()
	}
	if err != nil {
		return restored, err
	}
	if d.machine.Members().Removed(local) {
		// The leader has removed this server from the member list, because it did not run for a while. IDs are never used again.
		if local, err = d.saveIdentity(newServerID(), log.String()); err != nil {
			return restored, err
		}
	}
	if d.machine.Members().LocalID() == local {
		return restored, nil
	}
	if err := state.SetLocal(d.engine, local); err != nil {
		return restored, err
	}
	return restored, d.openMachine()
}

func newServerID() membership.ID { return membership.ID(rand.Uint64N(1<<63-1) + 1) }

// identify creates the data directory and returns the ID of this server. It returns an error if the directory is used for something
// else.
func (d *localState) identify(log sqllog.Log) (membership.ID, error) {
	if _, err := d.upgradeLayout(); err != nil {
		return 0, err
	}
	words, err := readLines(d.env.FS, d.datastorePath())
	if err != nil {
		return 0, err
	}
	if len(words) == 0 {
		if err := d.checkNoMember(); err != nil {
			return 0, err
		}
	}
	if err := d.dir().Create(); err != nil {
		return 0, err
	}
	d.writeNotices()
	if len(words) > 0 {
		id, err := strconv.ParseUint(words[0], 16, 64)
		if err != nil {
			return 0, fmt.Errorf("read the ID of this server in %s: %w; move the data directory aside, and the server restores it from the database", d.datastorePath(), err)
		}
		return d.saveIdentity(membership.ID(id), log.String())
	}
	return d.saveIdentity(newServerID(), log.String())
}

// checkNoMember returns an error if the data directory has a state or a raft log.
func (d *localState) checkNoMember() error {
	logged, err := raftlog.Exists(d.env.FS, d.dir().DefaultLogDir())
	if names, _ := d.env.FS.List(d.stateDir()); logged || len(names) > 0 {
		return errMemberDirectory
	}
	return err
}

func (d *localState) saveIdentity(id membership.ID, database string) (membership.ID, error) {
	return id, storage.ReplaceFile(d.env.FS, d.datastorePath(), fmt.Appendf(nil, "%x\n%s\n", uint64(id), database))
}

// replaceCache closes the state, lets dispose move or remove its directory, and opens an empty one.
func (d *localState) replaceCache(dispose func(dir string) error) error {
	err := d.engine.Close()
	d.engine, d.machine = nil, nil
	if err != nil {
		return err
	}
	if err := dispose(d.stateDir()); err != nil {
		return err
	}
	if err := d.env.FS.MkdirAll(d.stateDir(), 0o700); err != nil {
		return err
	}
	return d.openEngine()
}

// discardCache sets the closed state aside, so that the next start restores it from the database.
func (d *localState) discardCache(cause error) error {
	d.env.Log.Error("the state of this server does not fit to the datastore: restoring it from there",
		"error", cause.Error())
	return setAsideDir(d.env.FS, d.stateDir())
}

// recoverCache prepares the data directory for another start after a server above a SQL database has ended with err. It returns
// the error if the server cannot go on.
func (d *localState) recoverCache(err error, database string) error {
	switch {
	case errors.Is(err, sqllog.ErrDiverged):
		d.env.Log.Warn("the datastore does not continue the state of this server: starting again", "error", err.Error())
		return nil
	case errors.Is(err, sqllog.ErrTruncated), errors.Is(err, maintenance.ErrDiverged), storage.IsDamage(err):
		return d.discardCache(err)
	case errors.Is(err, sqlreplica.ErrDuplicateID):
		d.env.Log.Warn("choosing another ID", "error", err.Error())
		_, err = d.saveIdentity(newServerID(), database)
	case errors.Is(err, replication.ErrRemoved):
		d.env.Log.Warn("this server was removed from the member list, because it was not heard of for a while: entering again", "error", err.Error())
		return nil
	}
	return err
}
