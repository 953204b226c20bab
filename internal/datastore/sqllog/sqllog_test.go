package sqllog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/keelson-db/keelson/internal/storage/blob"
	"github.com/keelson-db/keelson/internal/testing/blobtest"
)

// testDatabase is an empty database for one test.
type testDatabase interface {
	// url is that for Open.
	url() string
	// exec runs statements beside all Logs.
	exec(t *testing.T, sql string)
	// query returns the first column of a result, one line per row.
	query(t *testing.T, sql string) string
}

type sqliteFile string

func (f sqliteFile) url() string { return "sqlite:" + string(f) }

func (f sqliteFile) exec(t *testing.T, sql string) {
	t.Helper()
	conn, err := sqlite3.Open(string(f))
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(conn.BusyTimeout(time.Minute), conn.Exec(sql), conn.Close()); err != nil {
		t.Fatal(err)
	}
}

func (f sqliteFile) query(t *testing.T, sql string) string {
	t.Helper()
	conn, err := sqlite3.Open(string(f))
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

func TestSQLite(t *testing.T) {
	t.Parallel()
	testLogs(t, func(t *testing.T) testDatabase { return sqliteFile(filepath.Join(t.TempDir(), "new", "log.db")) })
}

// open connects one more server to a database.
func open(t *testing.T, db testDatabase) Log {
	t.Helper()
	l, err := Open(t.Context(), db.url(), Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	return l
}

func appendText(t *testing.T, l Log, sequence uint64, text string) Position {
	t.Helper()
	p, err := l.Append(t.Context(), Batch{Sequence: sequence, Data: []byte(text)})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// readAll returns everything that follows a position, in small pieces.
func readAll(t *testing.T, l Log, after Position) []Entry {
	t.Helper()
	var all []Entry
	for {
		entries, err := l.Read(t.Context(), after, 100)
		if err != nil {
			t.Fatal(err)
		}
		if len(entries) == 0 {
			return all
		}
		all = append(all, entries...)
		after = entries[len(entries)-1].Position
	}
}

// campaign returns whether l leads and in which term.
func campaign(t *testing.T, l Log, server uint64, timeout time.Duration) (bool, uint64) {
	t.Helper()
	r, err := l.Campaign(t.Context(), server, timeout)
	if err != nil {
		t.Fatal(err)
	}
	if r.Leads && r.Leader != server {
		t.Errorf("%d leads as %d", server, r.Leader)
	}
	return r.Leads, r.Term
}

// testLogs tests what a Log guarantees in every database.
func testLogs(t *testing.T, newDatabase func(t *testing.T) testDatabase) {
	for name, test := range map[string]func(t *testing.T, db testDatabase){
		"Order":          testOrder,
		"Entries":        testEntries,
		"RepeatedBatch":  testRepeatedBatch,
		"Leadership":     testLeadership,
		"PausedLeader":   testPausedLeader,
		"Bytes":          testBytes,
		"RestoredTerm":   testRestoredTerm,
		"Divergence":     testDivergence,
		"RestoredWriter": testRestoredWriter,
		"Truncation":     testTruncation,
		"FirstStart":     testFirstStart,
		"Wakeup":         testWakeup,
		"Resigned":       testResigned,
		"Contexts":       testContexts,
		"Objects":        func(t *testing.T, db testDatabase) { blobtest.TestStore(t, open(t, db).Objects()) },
		"Abandoned":      testAbandonedObjects,
		"Failed":         testFailedObjects,
		"Tables":         testTables,
		"TableKeys":      testTableKeys,
		"TwoTables":      testTablesOfTwoServers,
		"OtherTables":    testTablesOfOtherLog,
	} {
		t.Run(name, func(t *testing.T) { test(t, newDatabase(t)) })
	}
}

// testOrder appends through several servers at once.
func testOrder(t *testing.T, db testDatabase) {
	w := startWriters(t, []Log{open(t, db), open(t, db), open(t, db), open(t, db)}, 50)
	w.finish(open(t, db))
}

// writers append batches through several servers at once. Each also asks for the last entry meanwhile.
type writers struct {
	t        *testing.T
	progress chan struct{} // has a value after each append
	wg       sync.WaitGroup

	mu       sync.Mutex
	appended map[Position]string
}

func startWriters(t *testing.T, logs []Log, batches int) *writers {
	w := &writers{t: t, progress: make(chan struct{}, len(logs)*batches), appended: map[Position]string{}}
	for i, l := range logs {
		ctx, cancel := context.WithCancel(t.Context())
		w.wg.Go(func() {
			for ctx.Err() == nil {
				if _, err := l.Last(ctx); err != nil && ctx.Err() == nil {
					t.Errorf("a question during an append: %v", err)
					return
				}
			}
		})
		w.wg.Go(func() {
			defer cancel()
			for n := range batches {
				w.append(l, uint64(n)+1, fmt.Sprint(i, " ", n))
			}
		})
	}
	return w
}

func (w *writers) append(l Log, sequence uint64, text string) {
	p, err := l.Append(w.t.Context(), Batch{Sequence: sequence, Data: []byte(text)})
	if err != nil {
		w.t.Error(err)
	}
	if last, err := l.Last(w.t.Context()); err != nil || last.Index < p.Index {
		w.t.Errorf("the last entry is %v after an append of %v, %v", last, p, err)
	}
	w.mu.Lock()
	w.appended[p] = text
	w.mu.Unlock()
	w.progress <- struct{}{}
}

// finish waits until all batches are appended, and checks that the log has each of them once, where Append said, and no others but those
// from before.
func (w *writers) finish(l Log, before ...Entry) {
	w.t.Helper()
	w.wg.Wait()
	for _, e := range before {
		w.appended[e.Position] = string(e.Data)
	}
	all := readAll(w.t, l, Position{})
	for i, e := range all {
		if e.Index != uint64(i)+1 || w.appended[e.Position] != string(e.Data) {
			w.t.Fatalf("entry %d is %v, %q", i+1, e.Position, e.Data)
		}
	}
	if len(all) != cap(w.progress)+len(before) || len(w.appended) != len(all) {
		w.t.Errorf("%d entries, %d appended", len(all), len(w.appended))
	}
}

func testEntries(t *testing.T, db testDatabase) {
	l := open(t, db)
	if all := readAll(t, l, Position{}); len(all) != 0 {
		t.Errorf("a new log has %v", all)
	}
	if last, err := l.Last(t.Context()); err != nil || last != (Position{}) {
		t.Errorf("the last entry of a new log is %v, %v", last, err)
	}
	if _, err := l.Append(t.Context(), Batch{Sequence: 5, Data: make([]byte, maxBatchBytes+1)}); !errors.Is(err, ErrTooLarge) {
		t.Errorf("append too much: %v", err)
	}
	large := bytes.Repeat([]byte("0123456789abcdef"), 1<<18)
	batches := []Batch{{Sequence: 7}, {Sequence: 3, Type: 2, Data: []byte{0, 255}}, {Sequence: math.MaxInt64, Data: large}, {Sequence: 1, Data: []byte("1")}}
	for _, b := range batches {
		if _, err := l.Append(t.Context(), b); err != nil {
			t.Fatal(err)
		}
	}
	for maxBytes, pieces := range map[int][]int{0: {1, 1, 1, 1}, 4: {2, 1, 1}, len(large) + 8: {4}} {
		after := Position{}
		for _, want := range pieces {
			entries, err := l.Read(t.Context(), after, maxBytes)
			if err != nil || len(entries) != want {
				t.Fatalf("after %v: %d entries in %d bytes, %v; want %d", after, len(entries), maxBytes, err, want)
			}
			for _, e := range entries {
				b := batches[e.Index-1]
				if e.Sequence != b.Sequence || e.Writer != l.Writer() || e.Type != b.Type || !bytes.Equal(e.Data, b.Data) {
					t.Errorf("entry %v has type %v and %d bytes", e.Position, e.Type, len(e.Data))
				}
			}
			after = entries[len(entries)-1].Position
		}
	}
}

// testRepeatedBatch appends batches again, as after a lost connection.
func testRepeatedBatch(t *testing.T, db testDatabase) {
	l, other := open(t, db), open(t, db)
	first := appendText(t, l, 1, "a")
	appendText(t, other, 1, "b")
	if p := appendText(t, l, 1, "a"); p != first {
		t.Errorf("%v and then %v", first, p)
	}
	_, term := campaign(t, l, 1, 0)
	named := Batch{Sequence: 2, Term: term, Data: []byte("c")}
	p, err := l.Append(t.Context(), named)
	if err != nil {
		t.Fatal(err)
	}
	campaign(t, other, 2, 0)
	if again, err := l.Append(t.Context(), named); err != nil || again != p {
		t.Errorf("repeated in a later term: %v, %v; it was %v", again, err, p)
	}
	if all := readAll(t, other, Position{}); len(all) != 5 {
		t.Errorf("%v", all)
	}
}

func testLeadership(t *testing.T, db testDatabase) {
	a, b := open(t, db), open(t, db)
	r, err := a.Campaign(t.Context(), math.MaxUint64, time.Hour)
	first := r.Term
	if want := (Leadership{Leader: math.MaxUint64, Term: first, Leads: true}); err != nil || r != want || first == 0 {
		t.Fatalf("the first leader: %+v, %v", r, err)
	}
	if r, err = b.Campaign(t.Context(), 2, time.Hour); err != nil || r.Leads || r.Term != first || r.Leader != math.MaxUint64 || r.Age >= time.Hour {
		t.Errorf("a second server: %+v, %v", r, err)
	}
	if leads, term := campaign(t, a, math.MaxUint64, time.Hour); !leads || term != first {
		t.Errorf("renewed: %v in term %d", leads, term)
	}
	leads, second := campaign(t, b, 2, 0)
	if !leads || second <= first {
		t.Errorf("after the timeout: %v in term %d", leads, second)
	}
	if err := a.Resign(t.Context()); err != nil {
		t.Error(err)
	}
	if leads, term := campaign(t, a, 1, time.Hour); leads || term != second {
		t.Errorf("the former leader: %v in term %d", leads, term)
	}
	if err := b.Resign(t.Context()); err != nil {
		t.Error(err)
	}
	leads, third := campaign(t, a, 1, time.Hour)
	if !leads || third <= second {
		t.Errorf("after the leader has resigned: %v in term %d", leads, third)
	}
	for i, e := range readAll(t, a, Position{}) {
		term := []uint64{first, second, third}[i]
		if want := (Position{Index: uint64(i) + 1, Term: term, Sequence: term}); e.Position != want || len(e.Data) != 0 {
			t.Errorf("term %d begins with %+v", term, e)
		}
	}
	if last, err := b.Last(t.Context()); err != nil || last.Index != 3 || last.Term != third {
		t.Errorf("the last entry is %v, %v", last, err)
	}
}

// testPausedLeader has a leader that does not know of its successor.
func testPausedLeader(t *testing.T, db testDatabase) {
	paused, successor := open(t, db), open(t, db)
	_, term := campaign(t, paused, 1, 0)
	revoke := Batch{Sequence: 1, Term: term, Data: []byte("revoke")}
	_, next := campaign(t, successor, 2, 0)
	if _, err := paused.Append(t.Context(), revoke); !errors.Is(err, ErrTermChanged) {
		t.Errorf("the paused leader appends: %v", err)
	}
	if p := appendText(t, paused, 2, "put"); p.Term != next {
		t.Errorf("a batch without a term has %v", p)
	}
	if leads, _ := campaign(t, paused, 1, time.Hour); leads {
		t.Error("the paused leader renews its leadership")
	}
	if all := readAll(t, successor, Position{}); len(all) != 3 {
		t.Errorf("%v", all)
	}
}

func testBytes(t *testing.T, db testDatabase) {
	l := open(t, db)
	for i, want := range []int64{0, 3000, 6000} {
		if n, err := l.Bytes(t.Context(), 0); err != nil || n != want {
			t.Errorf("%d bytes, %v, want %d", n, err, want)
		}
		appendText(t, l, uint64(i+1), strings.Repeat("x", 3000))
	}
	if n, err := l.Bytes(t.Context(), 2); err != nil || n != 3000 {
		t.Errorf("the last entry has %d bytes, %v", n, err)
	}
}

func testTruncation(t *testing.T, db testDatabase) {
	l, behind := open(t, db), open(t, db)
	var applied []Position
	for i := range uint64(2*purgeRows + 10) {
		applied = append(applied, appendText(t, l, i+1, ""))
	}
	first := applied[2*purgeRows+4]
	for range 2 {
		if err := l.Truncate(t.Context(), first.Index); err != nil {
			t.Fatal(err)
		}
	}
	for _, after := range []Position{{}, applied[0], applied[first.Index-2]} {
		if _, err := l.Read(t.Context(), after, 1); !errors.Is(err, ErrTruncated) {
			t.Errorf("read after %v: %v", after, err)
		}
	}
	if all := readAll(t, l, first); len(all) != 5 {
		t.Errorf("%v", all)
	}
	// The database could not recognise a copy of this batch.
	if _, err := behind.Append(t.Context(), Batch{Sequence: 1}); !errors.Is(err, ErrTruncated) {
		t.Errorf("append without knowledge of the removed entries: %v", err)
	}
	if _, err := behind.Last(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := behind.Append(t.Context(), Batch{Sequence: 1}); !errors.Is(err, ErrTruncated) {
		t.Errorf("the batch may be one of the removed entries: %v", err)
	}
	last := appendText(t, behind, 2, "last")
	for _, first := range []uint64{math.MaxInt64, 0} {
		if err := l.Truncate(t.Context(), first); err != nil {
			t.Fatal(err)
		}
		entries, err := l.Read(t.Context(), Position{Index: last.Index - 1}, 1)
		if !errors.Is(err, ErrTruncated) {
			t.Errorf("%v, %v", entries, err)
		}
	}
	if all := readAll(t, l, last); len(all) != 0 {
		t.Errorf("%v", all)
	}
	if p := appendText(t, l, 1000, ""); p.Index != last.Index+1 {
		t.Errorf("%v follows %v", p, last)
	}
}

// testFirstStart starts several servers at the same moment, so that all try to create the tables.
func testFirstStart(t *testing.T, db testDatabase) {
	const servers = 4
	ids := make([]uint64, servers)
	var wg sync.WaitGroup
	for i := range ids {
		wg.Go(func() {
			l, err := Open(t.Context(), db.url(), Options{})
			if err != nil {
				t.Error(err)
				return
			}
			ids[i] = l.ID()
			if err := l.Close(); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if ids = slices.Compact(ids); len(ids) != 1 || ids[0] == 0 {
		t.Errorf("the servers have different logs: %v", ids)
	}
}

// TestFirstStartsOnFiles repeats the first start of several servers, because SQLite refuses only some of them.
func TestFirstStartsOnFiles(t *testing.T) {
	t.Parallel()
	for range 40 {
		testFirstStart(t, sqliteFile(filepath.Join(t.TempDir(), "log.db")))
	}
}

// testResigned lets the leader resign when the other server has seen its last entry.
func testResigned(t *testing.T, db testDatabase) {
	l, leader := open(t, db), open(t, db)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- l.Run(ctx) }()
	if r, err := leader.Campaign(t.Context(), 1, time.Hour); err != nil || !r.Leads {
		t.Fatalf("the first to campaign gets %+v, %v", r, err)
	}
	appendText(t, leader, 2, "")
	<-l.Wakeup()
	if r, err := l.Campaign(t.Context(), 2, time.Hour); err != nil || r.Leader != 1 {
		t.Fatalf("beside a leader, a server gets %+v, %v", r, err)
	}
	if err := leader.Resign(t.Context()); err != nil {
		t.Fatal(err)
	}
	for leads := false; !leads; {
		<-l.Resigned()
		r, err := l.Campaign(t.Context(), 2, time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		leads = r.Leads
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

func testWakeup(t *testing.T, db testDatabase) {
	l, other := open(t, db), open(t, db)
	ctx, cancel := context.WithCancel(t.Context())
	const servers = 2
	ended := make(chan error, servers)
	go func() { ended <- l.Run(ctx) }()
	go func() { ended <- other.Run(ctx) }()
	for i := range uint64(3) {
		p := appendText(t, other, i+1, "")
		for {
			<-l.Wakeup()
			if last, err := l.Last(t.Context()); err != nil {
				t.Fatal(err)
			} else if last.Index == p.Index {
				break
			}
		}
	}
	cancel()
	for range servers {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
}

// testContexts calls with contexts that have ended.
func testContexts(t *testing.T, db testDatabase) {
	l := open(t, db)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := l.Append(ctx, Batch{Sequence: 1}); !errors.Is(err, context.Canceled) {
		t.Errorf("append: %v", err)
	}
	if _, err := l.Last(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("last: %v", err)
	}
	appendText(t, l, 1, "")
	if all := readAll(t, l, Position{}); len(all) != 1 {
		t.Errorf("%v", all)
	}
}

// testAbandonedObjects leaves unfinished objects as crashes do.
func testAbandonedObjects(t *testing.T, db testDatabase) {
	const removed, abandoned, inProgress = 1, 2, 3
	l := open(t, db)
	store := l.Objects().(objects)
	tables := store.tables
	for id := range int64(inProgress) {
		if err := tables.createObject(t.Context(), id+1); err != nil {
			t.Fatal(err)
		}
		if err := tables.writeChunk(t.Context(), id+1, 0, []byte("data")); err != nil {
			t.Fatal(err)
		}
	}
	if err := store.complete(t.Context(), stagedObject{id: removed, size: 4, name: "removed"}); err != nil {
		t.Fatal(err)
	}
	db.exec(t, fmt.Sprintf("UPDATE object SET created = 1 WHERE id = %d", abandoned))
	if err := l.Objects().Remove(t.Context(), "removed"); err != nil {
		t.Fatal(err)
	}
	for _, id := range []int64{removed, abandoned} {
		if chunk, err := tables.readChunk(t.Context(), id, 0); len(chunk) != 0 || err != nil {
			t.Errorf("object %d still has %q, %v", id, chunk, err)
		}
		if err := tables.writeChunk(t.Context(), id, 1, []byte("late")); !errors.Is(err, errAbandoned) {
			t.Errorf("continue object %d: %v", id, err)
		}
		if err := store.complete(t.Context(), stagedObject{id: id, size: 4, name: "late"}); !errors.Is(err, errAbandoned) {
			t.Errorf("complete object %d: %v", id, err)
		}
	}
	if err := store.complete(t.Context(), stagedObject{id: inProgress, size: 4, name: "new"}); err != nil {
		t.Error(err)
	}
	if list, err := l.Objects().List(t.Context(), "", ""); err != nil || !slices.Equal(list, []blob.Object{{Name: "new", Size: 4}}) {
		t.Errorf("%v, %v", list, err)
	}
}

func TestURLs(t *testing.T) {
	for text, want := range map[string]string{
		"sqlite:":           "does not name a file",
		"sqlite:///var/log": "does not name a file",
		"mysql://host/db":   `no datastore with the scheme "mysql"`,
		"host":              "is not a URL such as postgres://",
	} {
		if _, err := Open(t.Context(), text, Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// testFailedObjects fails to store objects in different ways. The next attempt gets their space.
func testFailedObjects(t *testing.T, db testDatabase) {
	store := open(t, db).Objects()
	create := func(name string, fail func(context.CancelFunc) error) error {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		return store.Create(ctx, name, func(w io.Writer) error {
			_, err := w.Write(make([]byte, 2*chunkBytes))
			return errors.Join(err, fail(cancel))
		})
	}
	complete := func(context.CancelFunc) error { return nil }
	if err := create("a", complete); err != nil {
		t.Fatal(err)
	}
	broken := errors.New("broken")
	for want, fail := range map[error]func(context.CancelFunc) error{
		blob.ErrExists:   complete,
		broken:           func(context.CancelFunc) error { return broken },
		context.Canceled: func(cancel context.CancelFunc) error { cancel(); return nil },
	} {
		if err := create("a", fail); !errors.Is(err, want) {
			t.Errorf("%v, want %v", err, want)
		}
	}
	if err := create("b", complete); err != nil {
		t.Fatal(err)
	}
	if left := db.query(t, "SELECT count(*) FROM object_chunk"); left != "4" {
		t.Errorf("%s chunks are stored for two objects of 2", left)
	}
}
