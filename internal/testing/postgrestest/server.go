package postgrestest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
)

const (
	// startTimeout is how long a server may take until it accepts connections, also after a crash.
	startTimeout = 2 * time.Minute
	// retryPause is the pause before another attempt to start while processes of a killed server still end.
	retryPause = 50 * time.Millisecond
	superuser  = "postgres"
	// defaultPort is only part of the socket's name: without the setting listen_addresses, the server has no TCP port.
	defaultPort = "5432"
)

// Server is a PostgreSQL server.
type Server struct {
	dir      string // has the directory data and the socket
	settings []string
	process  *exec.Cmd
	ended    chan struct{} // closed when process has ended
}

// programs returns the directory of the newest installed version.
func programs(t testing.TB) string {
	t.Helper()
	if path, err := exec.LookPath("initdb"); err == nil {
		// The directory in the PATH may have links to some of the programs only.
		if path, err = filepath.EvalSymlinks(path); err == nil {
			return filepath.Dir(path)
		}
	}
	found, err := filepath.Glob("/usr/lib/postgresql/*/bin/initdb") // Debian's place
	if err != nil {
		t.Fatal(err)
	}
	if len(found) > 0 {
		return filepath.Dir(slices.MaxFunc(found, func(a, b string) int { return len(a) - len(b) + strings.Compare(a, b) }))
	}
	missing(t, "PostgreSQL")
	return ""
}

// missing skips a test that needs a program, or fails it if KEELSON_TEST_POSTGRES is "required".
func missing(t testing.TB, program string) {
	t.Helper()
	message := program + " is not installed: run internal/testing/postgrestest/install.sh"
	if os.Getenv("KEELSON_TEST_POSTGRES") == "required" {
		t.Fatal(message)
	}
	t.Skip("NOT TESTED HERE: " + message)
}

// Start starts a server with a new, empty database cluster. Settings are those of postgresql.conf, such as
// "listen_addresses=127.0.0.1". Without them, the server has only a Unix socket, and does not sync: a crash of processes loses
// nothing, but a power failure would.
func Start(t testing.TB, settings ...string) *Server {
	t.Helper()
	s := newServer(t, settings)
	s.run(t, "initdb", "-D", s.DataDir(), "-U", superuser, "--auth=trust", "--no-sync", "--no-instructions",
		"--encoding=UTF8", "--locale=C")
	s.Start(t)
	return s
}

// Standby starts a server that follows s under a name for synchronous_standby_names.
func (s *Server) Standby(t testing.TB, name string, settings ...string) *Server {
	t.Helper()
	standby := newServer(t, settings)
	standby.run(t, "pg_basebackup", "-D", standby.DataDir(), "-d", s.URL("application_name", name), "--checkpoint=fast",
		"--no-sync", "-R")
	standby.Start(t)
	return standby
}

func newServer(t testing.TB, settings []string) *Server {
	t.Helper()
	programs(t)
	dir, err := os.MkdirTemp("", "postgres-") //nolint:usetesting // that directory is closed for the user that the server runs as
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{dir: dir, settings: append([]string{
		"unix_socket_directories=" + dir, "listen_addresses=", "port=" + defaultPort, "fsync=off", "max_wal_size=128MB", "shared_buffers=32MB",
		"dynamic_shared_memory_type=mmap", // in the directory, so that nothing remains of a killed server
	}, settings...)}
	t.Cleanup(func() {
		s.Kill(t)
		removeSharedMemory(t, s.DataDir())
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	if c := credential(t); c != nil {
		if err := os.Chown(dir, int(c.Uid), int(c.Gid)); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

// credential returns the user for the server, which refuses to run as root. nil is the present one.
func credential(t testing.TB) *syscall.Credential {
	t.Helper()
	if os.Getuid() != 0 {
		return nil
	}
	u, err := user.Lookup("postgres")
	if err != nil {
		u, err = user.Lookup("nobody")
	}
	if err != nil {
		t.Fatal(err)
	}
	uid, uidErr := strconv.ParseUint(u.Uid, 10, 32)
	gid, gidErr := strconv.ParseUint(u.Gid, 10, 32)
	if err := errors.Join(uidErr, gidErr); err != nil {
		t.Fatal(err)
	}
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
}

// command returns a program of PostgreSQL that runs as the user of the server.
func (s *Server) command(t testing.TB, name string, args ...string) *exec.Cmd {
	t.Helper()
	// No context: the test's own has ended when the server is stopped.
	c := exec.CommandContext(context.Background(), filepath.Join(programs(t), name), args...)
	c.Dir = s.dir
	c.Env = append(os.Environ(), "LC_ALL=C")
	c.SysProcAttr = endWithParent()
	c.SysProcAttr.Credential = credential(t)
	return c
}

func (s *Server) run(t testing.TB, name string, args ...string) {
	t.Helper()
	if out, err := s.command(t, name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", name, err, out)
	}
}

// SocketDir returns the directory of the Unix socket, which is the host in a URL.
func (s *Server) SocketDir() string { return s.dir }

// DataDir returns the directory with postgresql.conf and pg_hba.conf.
func (s *Server) DataDir() string { return filepath.Join(s.dir, "data") }

// Start starts the server again after Kill, and waits until it accepts connections.
func (s *Server) Start(t testing.TB) {
	t.Helper()
	args := []string{"-D", s.DataDir()}
	for _, setting := range s.settings {
		args = append(args, "-c", setting)
	}
	deadline := time.After(startTimeout)
	for {
		s.process = s.command(t, "postgres", args...)
		log := new(logWatcher)
		log.ready = make(chan struct{})
		stderr, err := s.process.StderrPipe()
		if err == nil {
			err = s.process.Start()
		}
		if err != nil {
			t.Fatal(err)
		}
		s.ended = make(chan struct{})
		go func(c *exec.Cmd, ended chan struct{}) {
			log.read(stderr)
			_ = c.Wait() // killed servers return errors
			close(ended)
		}(s.process, s.ended)
		select {
		case <-log.ready:
			return
		case <-s.ended:
		case <-deadline:
			t.Fatalf("the server does not start:\n%s", log)
		}
		// Processes of the killed server have not ended yet.
		if !strings.Contains(log.String(), "in use") && !strings.Contains(log.String(), "already exists") {
			t.Fatalf("the server has ended:\n%s", log)
		}
		select {
		case <-time.After(retryPause):
		case <-deadline:
			t.Fatalf("the server does not start:\n%s", log)
		}
	}
}

// logWatcher has the log of a server.
type logWatcher struct {
	mu    sync.Mutex
	text  strings.Builder
	ready chan struct{} // closed when the server accepts connections
}

func (w *logWatcher) read(r io.Reader) {
	ready := false
	lines := bufio.NewScanner(r)
	for lines.Scan() {
		w.mu.Lock()
		fmt.Fprintln(&w.text, lines.Text())
		w.mu.Unlock()
		if !ready && strings.Contains(lines.Text(), "ready to accept") {
			ready = true
			close(w.ready)
		}
	}
	_, _ = io.Copy(io.Discard, r) // after a line that is too long
}

// String returns the log.
func (w *logWatcher) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.text.String()
}

// URL returns the URL of the superuser. pairs are further parameters: name, value, and so on.
func (s *Server) URL(pairs ...string) string {
	q := url.Values{"host": {s.dir}, "port": {s.setting("port")}}
	for i := 0; i+1 < len(pairs); i += 2 {
		q.Set(pairs[i], pairs[i+1])
	}
	return "postgres://" + superuser + "@/postgres?" + q.Encode()
}

// setting returns the value of a setting. The last one counts.
func (s *Server) setting(name string) string {
	for _, setting := range slices.Backward(s.settings) {
		if value, ok := strings.CutPrefix(setting, name+"="); ok {
			return value
		}
	}
	return ""
}

// Exec runs statements as superuser and returns the first column of the last result, one line per row.
func (s *Server) Exec(t testing.TB, sql string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	conn, err := pgx.Connect(ctx, s.URL())
	if err != nil {
		t.Fatal(err)
	}
	results, err := conn.PgConn().Exec(ctx, sql).ReadAll()
	if err := errors.Join(err, conn.Close(ctx)); err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
	var lines []string
	if len(results) > 0 {
		for _, row := range results[len(results)-1].Rows {
			lines = append(lines, string(row[0]))
		}
	}
	return strings.Join(lines, "\n")
}

// Signal sends a signal to all processes of the server. SIGSTOP and SIGCONT pause and resume it.
func (s *Server) Signal(t testing.TB, signal syscall.Signal) {
	t.Helper()
	pids := append([]int{s.process.Process.Pid}, children(t, s.process.Process.Pid)...)
	for _, pid := range pids {
		if err := syscall.Kill(pid, signal); err != nil && !errors.Is(err, syscall.ESRCH) {
			t.Errorf("signal %v: %v", signal, err)
		}
	}
}

// Kill kills all processes of the server, as a crash does. It does nothing if the server does not run.
func (s *Server) Kill(t testing.TB) {
	t.Helper()
	if s.process == nil || s.process.Process == nil {
		return
	}
	select {
	case <-s.ended:
		return
	default:
	}
	s.Signal(t, syscall.SIGKILL)
	<-s.ended
}

// Promote makes a standby the primary.
func (s *Server) Promote(t testing.TB) {
	t.Helper()
	if got := s.Exec(t, "SELECT pg_promote()"); got != "t" {
		t.Fatalf("pg_promote returns %q", got)
	}
}
