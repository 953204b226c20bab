package postgrestest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
)

// PgBouncer starts a PgBouncer in front of the server and returns the superuser's URL for it. Settings are lines of
// pgbouncer.ini, such as "pool_mode = session".
func (s *Server) PgBouncer(t testing.TB, settings ...string) string {
	t.Helper()
	program, err := exec.LookPath("pgbouncer")
	if err != nil {
		program, err = exec.LookPath("/usr/sbin/pgbouncer") // Debian's place
	}
	if err != nil {
		missing(t, "PgBouncer")
	}
	pooler := newServer(t, nil)
	users, ini := filepath.Join(pooler.dir, "users"), filepath.Join(pooler.dir, "pgbouncer.ini")
	config := fmt.Sprintf("[databases]\n* = host=%s port=%s\n[pgbouncer]\nunix_socket_dir = %s\n"+
		"listen_port = %s\nauth_type = trust\nauth_file = %s\n",
		s.dir, s.setting("port"), pooler.dir, defaultPort, users)
	for _, setting := range settings {
		config += setting + "\n"
	}
	for path, content := range map[string]string{ini: config, users: `"` + superuser + `" ""` + "\n"} {
		if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	c := exec.CommandContext(t.Context(), program, "--quiet", ini)
	c.SysProcAttr = endWithParent()
	c.SysProcAttr.Credential = credential(t)
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Wait() }) // killed processes return errors
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	for {
		conn, err := pgconn.Connect(ctx, pooler.URL())
		if err == nil {
			_ = conn.Close(ctx) // the pooler sees the end in any case
			return pooler.URL()
		}
		if !ctxtime.Sleep(ctx, retryPause) {
			t.Fatalf("PgBouncer does not start: %v", err)
		}
	}
}
