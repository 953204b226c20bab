package server

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/ncruces/go-sqlite3"
	"go.etcd.io/etcd/api/v3/mvccpb"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/testing/postgrestest"
	"github.com/keelson-db/keelson/internal/testing/testseed"
)

// tablesFixture is a database whose tables kv and history are compared with the API.
type tablesFixture struct {
	t     *testing.T
	flag  string
	query func(sql string) string // returns the first column of a result, one line per row
	names string                  // the table that has the names of all tables, and its column
	hex   string                  // SQL's function for the hexadecimal digits of value_bytes
	rng   *rand.Rand
	since int64 // the compact revision
}

func TestTablesInSQLite(t *testing.T) {
	t.Parallel()
	w := newSQLiteTables(t)
	testTables(t, w)
}

func newSQLiteTables(t *testing.T) *tablesFixture {
	file := filepath.Join(t.TempDir(), "log.db")
	query := func(sql string) string {
		conn, err := sqlite3.Open(file)
		if err != nil {
			t.Fatal(err)
		}
		rows, _, err := conn.Prepare(sql)
		if err != nil {
			t.Fatal(err)
		}
		var lines []string
		for rows.Step() {
			lines = append(lines, rows.ColumnText(0))
		}
		if err := errors.Join(rows.Err(), rows.Close(), conn.Close()); err != nil {
			t.Fatal(err)
		}
		return strings.Join(lines, "\n")
	}
	return &tablesFixture{
		t: t, flag: "--datastore=sqlite:" + file, names: "name FROM sqlite_schema", hex: "lower(hex(value_bytes))", rng: newRand(t), since: 1,
		query: query,
	}
}

func TestTablesInPostgreSQL(t *testing.T) {
	t.Parallel()
	db := postgrestest.Start(t)
	testTables(t, &tablesFixture{
		t: t, flag: "--datastore=" + db.URL(), names: "relname FROM pg_class", hex: "encode(value_bytes, 'hex')", rng: newRand(t), since: 1,
		query: func(sql string) string { return db.Exec(t, "SET search_path = keelson; "+sql) },
	})
}

func newRand(t *testing.T) *rand.Rand {
	seed := testseed.New(t)
	return rand.New(rand.NewPCG(seed, 0))
}

// testTables changes keys at random while the leader changes, and then while no server fills the tables.
func testTables(t *testing.T, w *tablesFixture) {
	a, b := w.start(vfs.NewMem()), w.start(vfs.NewMem())
	w.change(a, 150)
	w.change(b, 150)
	w.compare(b)
	if a.replica.Status().Leader != uint64(a.data.machine.Members().LocalID()) {
		a, b = b, a
	}
	w.change(a, 50)
	if err := a.shutDown(t); err != nil {
		t.Fatal(err)
	}
	w.change(b, 150)
	w.compare(b)
	if err := b.shutDown(t); err != nil {
		t.Fatal(err)
	}

	without := startServer(t, vfs.NewMem(), w.flag)
	w.change(without, 100)
	w.compact(without)
	w.change(without, 20)
	if err := without.shutDown(t); err != nil {
		t.Fatal(err)
	}
	again := w.start(vfs.NewMem())
	w.compare(again)
	if err := again.shutDown(t); err != nil {
		t.Fatal(err)
	}
}

// start starts a server that fills the tables.
func (w *tablesFixture) start(disk vfs.FS) *serverFixture {
	w.t.Helper()
	return startServer(w.t, disk, w.flag, "--datastore-tables")
}

// TestTablesOfRestoredDatabase replaces the database by an older copy, beside a server whose state has later changes.
func TestTablesOfRestoredDatabase(t *testing.T) {
	t.Parallel()
	w, disk := newSQLiteTables(t), vfs.NewMem()
	file := strings.TrimPrefix(w.flag, "--datastore=sqlite:")
	for _, restore := range []bool{false, false, true} {
		if restore {
			copyFile(t, file+".backup", file)
		}
		s := w.start(disk)
		w.change(s, 50)
		w.compact(s)
		w.change(s, 50)
		w.compare(s)
		if err := s.shutDown(t); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(file + ".backup"); err != nil {
			copyFile(t, file, file+".backup")
		}
	}
}

// change sends random writes, and sometimes compacts.
func (w *tablesFixture) change(s *serverFixture, n int) {
	w.t.Helper()
	kv := pb.NewKVClient(s.conn)
	key := func() []byte { return []byte(fmt.Sprint("/k/", w.rng.IntN(20))) }
	put := func() *pb.PutRequest {
		value := []byte(fmt.Sprint("é", w.rng.IntN(1000)))
		if w.rng.IntN(4) == 0 {
			value[0] = byte(w.rng.IntN(2)) // no text
		}
		return &pb.PutRequest{Key: key(), Value: value}
	}
	for range n {
		var err error
		switch w.rng.IntN(30) {
		case 0:
			w.compact(s)
		case 1, 2, 3:
			_, err = kv.DeleteRange(w.t.Context(), &pb.DeleteRangeRequest{Key: key(), RangeEnd: []byte("/k/3")})
		case 4, 5, 6, 7:
			_, err = kv.DeleteRange(w.t.Context(), &pb.DeleteRangeRequest{Key: key()})
		case 8, 9:
			first, second := put(), put()
			second.Key = append(second.Key, 'x')
			_, err = kv.Txn(w.t.Context(), &pb.TxnRequest{Success: []*pb.RequestOp{
				{Request: &pb.RequestOp_RequestPut{RequestPut: first}}, {Request: &pb.RequestOp_RequestPut{RequestPut: second}},
			}})
		default:
			_, err = kv.Put(w.t.Context(), put())
		}
		if err != nil {
			w.t.Fatal(err)
		}
	}
}

// compact compacts up to the present revision.
func (w *tablesFixture) compact(s *serverFixture) {
	w.t.Helper()
	kv := pb.NewKVClient(s.conn)
	put, err := kv.Put(w.t.Context(), &pb.PutRequest{Key: []byte("compacted")})
	if err == nil {
		w.since = put.Header.Revision
		_, err = kv.Compact(w.t.Context(), &pb.CompactionRequest{Revision: w.since, Physical: true})
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

// compare waits until the tables have the present revision, and compares them with the API.
func (w *tablesFixture) compare(s *serverFixture) {
	w.t.Helper()
	all, err := pb.NewKVClient(s.conn).Range(w.t.Context(), &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
	if err != nil {
		w.t.Fatal(err)
	}
	reached := fmt.Sprint(all.Header.Revision, " ", w.since)
	waitUntil(w.t, "the tables have the revision "+reached, func() bool {
		return strings.Contains(w.query("SELECT "+w.names), "kv_status") && w.query("SELECT revision || ' ' || compacted FROM kv_status") == reached &&
			w.query(fmt.Sprint("SELECT count(*) FROM history WHERE revision <= ", w.since)) == "0"
	})
	var want []string
	for _, kv := range all.Kvs {
		want = append(want, line(kv, false))
	}
	w.equal("kv", want, w.query("SELECT "+w.columns("mod_revision")+" FROM kv ORDER BY key"))
	want = nil
	for _, e := range w.events(s, all.Header.Revision) {
		want = append(want, line(e.Kv, e.Type == mvccpb.Event_DELETE))
	}
	w.equal("history", want, w.query("SELECT CASE WHEN deleted THEN 'deleted ' ELSE '' END || "+w.columns("revision")+
		" FROM history ORDER BY revision, number"))
	if n := w.query("SELECT (SELECT count(*) FROM kv WHERE changed_at IS NULL) + (SELECT count(*) FROM history WHERE changed_at IS NULL)"); n != "0" {
		w.t.Errorf("%s rows have no time", n)
	}
}

func (w *tablesFixture) equal(table string, want []string, got string) {
	w.t.Helper()
	if got := strings.Split(got, "\n"); !slices.Equal(got, want) && len(got)+len(want) > 1 {
		w.t.Errorf("the table %s has %d rows and the API %d:\n%s\nwant\n%s", table, len(got), len(want), strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// columns is an expression for what line returns.
func (w *tablesFixture) columns(revision string) string {
	return "key || ' ' || coalesce(value, " + w.hex + ", '') || ' ' || coalesce(create_revision, 0) || ' ' || " + revision + " || ' ' || coalesce(version, 0)"
}

func line(kv *mvccpb.KeyValue, deleted bool) string {
	value, prefix := string(kv.Value), ""
	if !utf8.Valid(kv.Value) || strings.Contains(value, "\x00") {
		value = fmt.Sprintf("%x", kv.Value)
	}
	if deleted {
		prefix = "deleted "
	}
	return fmt.Sprintf("%s%s %s %d %d %d", prefix, kv.Key, value, kv.CreateRevision, kv.ModRevision, kv.Version)
}

// events returns all changes after the compact revision up to another one.
func (w *tablesFixture) events(s *serverFixture, upTo int64) (all []*mvccpb.Event) {
	w.t.Helper()
	if upTo == w.since {
		return nil
	}
	watch, err := pb.NewWatchClient(s.conn).Watch(w.t.Context())
	if err == nil {
		err = watch.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{
			Key: []byte{0}, RangeEnd: []byte{0}, StartRevision: w.since + 1,
		}}})
	}
	for err == nil && (len(all) == 0 || all[len(all)-1].Kv.ModRevision < upTo) {
		var r *pb.WatchResponse
		if r, err = watch.Recv(); err == nil {
			all = append(all, r.Events...)
		}
	}
	if err := errors.Join(err, watch.CloseSend()); err != nil {
		w.t.Fatal(err)
	}
	return all
}
