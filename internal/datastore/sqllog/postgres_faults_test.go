package sqllog

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/keelson-db/keelson/internal/testing/postgrestest"
)

// testTimeout is the timeout of statements in these tests. A shorter one than necessary only causes more attempts.
const testTimeout = time.Second

// openImpatient connects a server that soon tries another connection.
func openImpatient(t *testing.T, url string) *postgresLog {
	t.Helper()
	l, err := Open(t.Context(), url, Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	p := l.(*postgresLog)
	p.db.timeout = testTimeout
	return p
}

func openSeveral(t *testing.T, url string, n int) []Log {
	t.Helper()
	logs := make([]Log, n)
	for i := range logs {
		logs[i] = openImpatient(t, url)
	}
	return logs
}

// TestLostConnections closes connections of several writers at random moments, or loses an answer.
func TestLostConnections(t *testing.T) {
	t.Parallel()
	s := postgrestest.Start(t)
	batches, faults := 150, 40
	if testing.Short() {
		batches, faults = 50, 10
	}
	p := startProxy(t, s)
	w := startWriters(t, openSeveral(t, p.url(), 3), batches)
	for i := range faults {
		for range 1 + rand.IntN(10) {
			<-w.progress
		}
		if i%2 == 0 {
			p.lose.Store(true)
			continue
		}
		s.Exec(t, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'keelson'")
	}
	w.finish(openImpatient(t, s.URL()))
}

// TestTablesAfterLostAnswer loses the answer to a transaction that writes to the tables. It is not written twice.
func TestTablesAfterLostAnswer(t *testing.T) {
	t.Parallel()
	s := postgrestest.Start(t)
	p := startProxy(t, s)
	l := openImpatient(t, p.url())
	at := appendText(t, l, 1, "a")
	tables, status := openTables(t, l)
	apply := func() error {
		status.Revision++
		err := tables.Apply(t.Context(), at, status, []KeyChange{{Revision: status.Revision, Key: []byte("k"), CreateRevision: 1, Version: 1}})
		status.Batch++
		return err
	}
	if err := apply(); err != nil { // this also prepares the statement
		t.Fatal(err)
	}
	p.lose.Store(true)
	if err := apply(); !errors.Is(err, ErrTablesChanged) {
		t.Errorf("the answer was lost, and the error is %v", err)
	}
	if found, err := tables.Status(t.Context()); err != nil || found != status {
		t.Errorf("the status is %+v, %v, want %+v", found, err, status)
	}
}

// TestCrashes kills and restarts the server while several servers write.
func TestCrashes(t *testing.T) {
	t.Parallel()
	s := postgrestest.Start(t)
	w := startWriters(t, openSeveral(t, s.URL(), 3), 100)
	for range 3 {
		for range 20 + rand.IntN(20) {
			<-w.progress
		}
		s.Kill(t)
		s.Start(t)
	}
	w.finish(openImpatient(t, s.URL()))
}

// TestFrozenWriter stops a server while it sends a large batch. The others can write.
func TestFrozenWriter(t *testing.T) {
	t.Parallel()
	s := postgrestest.Start(t)
	p := startProxy(t, s)
	frozen, other := openImpatient(t, p.url()), openImpatient(t, s.URL())
	frozen.db.timeout = time.Hour
	p.freeze.Store(true)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if _, err := frozen.Append(ctx, Batch{Sequence: 1, Data: make([]byte, 64*frozenBytes)}); err == nil {
			t.Error("a batch was stored that the database has not received")
		}
	}()
	<-p.frozen
	limited, stop := context.WithTimeout(t.Context(), 20*testTimeout)
	defer stop()
	for sequence := range uint64(20) {
		if _, err := other.Append(limited, Batch{Sequence: sequence + 1, Data: []byte("text")}); err != nil {
			t.Fatalf("append while another server sends its batch: %v", err)
		}
	}
	cancel()
	<-ended
}

// TestLastingReason ends all connections and allows no new ones. The first reason alone would not help.
func TestLastingReason(t *testing.T) {
	t.Parallel()
	s := postgrestest.Start(t)
	s.Exec(t, "CREATE ROLE app LOGIN; CREATE SCHEMA keelson AUTHORIZATION app")
	l := openImpatient(t, as(s.URL(), "app"))
	reasons := make(chan string, 10)
	l.db.report = func(err error) { reasons <- fmt.Sprint(err) }
	if _, err := l.Last(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.Exec(t, "ALTER ROLE app CONNECTION LIMIT 0")
	s.Exec(t, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app'")
	answered := make(chan error, 1)
	go func() {
		_, err := l.Last(t.Context())
		answered <- err
	}()
	first, second := <-reasons, <-reasons
	if !strings.Contains(second, "connection limit of the user") {
		t.Errorf("%s, and then %s", first, second)
	}
	s.Exec(t, "ALTER ROLE app CONNECTION LIMIT -1")
	if err := <-answered; err != nil {
		t.Error(err)
	}
	if back := <-reasons; back != fmt.Sprint(nil) {
		t.Errorf("when the database is back: %s", back)
	}
}

// hosts returns a URL that names several servers.
func hosts(servers ...*postgrestest.Server) string {
	var dirs, ports []string
	for _, s := range servers {
		dirs = append(dirs, s.SocketDir())
		ports = append(ports, "5432")
	}
	return servers[0].URL("host", strings.Join(dirs, ","), "port", strings.Join(ports, ","), "connect_timeout", "1")
}

// TestFailover freezes the primary under load, and promotes its synchronous standby. Then the former primary comes back.
func TestFailover(t *testing.T) {
	t.Parallel()
	primary := postgrestest.Start(t)
	standby := primary.Standby(t, "b")
	primary.Exec(t, "ALTER SYSTEM SET synchronous_standby_names = 'b'")
	primary.Exec(t, "SELECT pg_reload_conf()")

	// These know only the first primary, and have all their connections already.
	left, connected := openImpatient(t, primary.URL("connect_timeout", "1")), openImpatient(t, primary.URL("connect_timeout", "1"))
	campaign(t, connected, 1, 0)
	if _, err := connected.Last(t.Context()); err != nil {
		t.Fatal(err)
	}
	begin := readAll(t, connected, Position{})
	moving := openSeveral(t, hosts(primary, standby), 3)
	readAll(t, moving[0], Position{}) // this connection is idle during the failover
	w := startWriters(t, moving, 60)
	for range 60 {
		<-w.progress
	}
	primary.Signal(t, syscall.SIGSTOP)
	standby.Exec(t, "ALTER SYSTEM SET synchronous_standby_names = ''")
	standby.Promote(t)
	for range 10 {
		<-w.progress
	}
	primary.Signal(t, syscall.SIGCONT)

	for name, call := range map[string]func(ctx context.Context) error{
		"append":   func(ctx context.Context) error { _, err := left.Append(ctx, Batch{Sequence: 1}); return err },
		"last":     func(ctx context.Context) error { _, err := connected.Last(ctx); return err },
		"campaign": func(ctx context.Context) error { _, err := connected.Campaign(ctx, 1, 0); return err },
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 2*testTimeout)
		if err := call(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%s on the former primary: %v", name, err)
		}
		cancel()
	}
	// The statement above was cancelled, so the entry is visible on the former primary. No server may apply it.
	ctx, cancel := context.WithTimeout(t.Context(), 2*testTimeout)
	defer cancel()
	for after := (Position{}); ; {
		entries, err := connected.Read(ctx, after, 1<<20)
		if err != nil {
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Error(err)
			}
			break
		}
		if len(entries) == 0 {
			break
		}
		for _, e := range entries {
			if e.Writer == left.Writer() {
				t.Fatal("the former primary has confirmed an entry that the standby does not have")
			}
		}
		after = entries[len(entries)-1].Position
	}
	w.finish(openImpatient(t, hosts(primary, standby)), begin...)
	last := appendText(t, moving[0], 1000, "last")
	if all := readAll(t, moving[0], last); len(all) != 0 {
		t.Errorf("%v follows the last entry", all)
	}
}

// TestCancelledCommit cancels a commit that waits for the standby: PostgreSQL then reports success, with a warning.
func TestCancelledCommit(t *testing.T) {
	t.Parallel()
	primary := postgrestest.Start(t)
	standby := primary.Standby(t, "b")
	primary.Exec(t, "ALTER SYSTEM SET synchronous_standby_names = 'b'")
	primary.Exec(t, "SELECT pg_reload_conf()")
	primary.Exec(t, "SET synchronous_commit = local; ALTER ROLE postgres SET client_min_messages = error") // would hide the warning
	l, reader := openImpatient(t, primary.URL()), openImpatient(t, primary.URL())
	l.db.timeout = time.Hour
	notify := func() {
		if _, err := reader.exec(t.Context(), 0, notifySQL, reader.channel, ""); err != nil {
			t.Error(err)
		}
	}
	notify()
	standby.Signal(t, syscall.SIGSTOP)
	notify() // does not wait for the standby

	appended := make(chan error, 1)
	go func() {
		_, err := l.Append(t.Context(), Batch{Sequence: 1, Data: []byte("text")})
		appended <- err
	}()
	const waiting = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query LIKE '%append%'"
	for primary.Exec(t, waiting) != "t" {
		continue // the statement has not come so far yet
	}
	for primary.Exec(t, "SELECT count(*) FROM keelson.log") != "1" {
		continue
	}
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	if entries, err := reader.Read(ctx, Position{}, 1); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("read what the standby does not have: %v, %v", entries, err)
	}
	select {
	case err := <-appended:
		t.Fatalf("the append has ended: %v", err)
	default:
	}
	standby.Signal(t, syscall.SIGCONT)
	if err := <-appended; err != nil {
		t.Error(err)
	}
	if all := readAll(t, reader, Position{}); len(all) != 1 {
		t.Errorf("%v", all)
	}
}
