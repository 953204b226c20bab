package sqllog

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keelson-db/keelson/internal/testing/postgrestest"
)

// openError opens a datastore that cannot be opened, and returns the error's text.
func openError(t *testing.T, url string) string {
	t.Helper()
	l, err := Open(t.Context(), url, Options{})
	if err == nil {
		l.Close()
		t.Errorf("%s was opened", url)
		return ""
	}
	return err.Error()
}

// as returns the URL for another user and password.
func as(url, user string) string { return strings.Replace(url, "postgres@", user+"@", 1) }

// TestMessages has the mistakes that people make. No message contains a password.
func TestMessages(t *testing.T) {
	t.Parallel()
	s := postgrestest.Start(t)
	s.Exec(t, `CREATE ROLE app LOGIN PASSWORD 'sesame'; CREATE ROLE guest LOGIN; CREATE SCHEMA other; CREATE TABLE other.log (text text);
		CREATE SCHEMA newer; CREATE TABLE newer.head AS SELECT 99::bigint AS version`)
	hba := filepath.Join(s.DataDir(), "pg_hba.conf")
	if err := os.WriteFile(hba, []byte("local all app scram-sha-256\nlocal all all trust\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s.Exec(t, "SELECT pg_reload_conf()")
	wrongDatabase := strings.Replace(s.URL(), "/postgres?", "/nowhere?", 1)
	for _, c := range []struct{ url, want string }{
		{as(s.URL(), "app:sesam"), "correct user and password"},
		{as(s.URL(), "app:sesame"), "CREATE SCHEMA \"keelson\" AUTHORIZATION \"app\""},
		{wrongDatabase, "createdb -O postgres nowhere"},
		{s.URL("port", "1"), "no PostgreSQL accepts connections"},
		{"postgres://app:sesame@name.invalid/db", "cannot be resolved"},
		{s.URL("search_path", "other"), "has tables of another program"},
		{s.URL("search_path", "newer"), "upgrade Keelson"},
		{as(s.URL("search_path", "newer"), "guest"), "connect as the owner"},
		{s.URL("gssencmode", "require"), "gssencmode=require is not supported"},
		{s.URL("oauth_client_secret", "sesame"), "oauth_client_secret is not supported"},
		{s.URL("keepalives_idle", "soon"), "keepalives_idle must be"},
		{s.URL("hostaddr", "db.example"), "hostaddr must be"},
		{s.URL("keepalive", "1"), "neither Keelson nor the server knows"},
		{s.URL("search_path", "a,b"), "the name of one schema"},
		{"postgres://app:sesame@host/db?sslmode=always", "sslmode is invalid"},
		{"postgres://app:sesame@@host:port/db", "%40 for @"},
		{"postgres://app:sesa/me@host/db", "%40 for @"},
		{"postgres://app@host/db?sslmode=x&password=sesame&pass%77ord=sesame", "sslmode is invalid"},
	} {
		got := openError(t, c.url)
		if !strings.Contains(got, c.want) || strings.Contains(got, "sesa") || strings.Contains(got, "\n") {
			t.Errorf("%s: %s", c.url, got)
		}
	}
}

// TestLeastRights has a user who owns nothing but the schema, and another one with rights to the rows only.
func TestLeastRights(t *testing.T) {
	t.Parallel()
	s := postgrestest.Start(t)
	s.Exec(t, `CREATE ROLE app LOGIN; CREATE SCHEMA keelson AUTHORIZATION app; CREATE ROLE rows LOGIN;
		REVOKE CREATE ON SCHEMA public FROM PUBLIC; ALTER ROLE app SET default_transaction_isolation = 'serializable'; ALTER ROLE app SET statement_timeout = '20s'`)
	for _, user := range []string{"app", "rows"} {
		l, err := Open(t.Context(), as(s.URL(), user), Options{})
		if err != nil {
			t.Fatal(err)
		}
		expectOwnSettings(t, l)
		appendText(t, l, 1, user)
		campaign(t, l, 1, 0)
		if err := errors.Join(l.Truncate(t.Context(), 2), l.Objects().Remove(t.Context(), "none"), l.Close()); err != nil {
			t.Error(err)
		}
		s.Exec(t, "GRANT USAGE ON SCHEMA keelson TO rows; GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA keelson TO rows")
	}
}

// TestSettings warns of settings that can lose data, and refuses servers that cannot keep the log.
func TestSettings(t *testing.T) {
	t.Parallel()
	s := postgrestest.Start(t, "full_page_writes=off")
	standby := s.Standby(t, "b")
	var logged bytes.Buffer
	l, err := Open(t.Context(), s.URL(), Options{Logger: slog.New(slog.NewTextHandler(&logged, nil))})
	if err != nil {
		t.Fatal(err)
	}
	l.Close()
	for _, want := range []string{"fsync = off", "full_page_writes = off", "synchronous_standby_names"} {
		if !strings.Contains(logged.String(), want) {
			t.Errorf("no warning of %s in %s", want, &logged)
		}
	}
	if got := openError(t, standby.URL()); !strings.Contains(got, "it is a standby") {
		t.Error(got)
	}
	l, err = Open(t.Context(), hosts(standby, s), Options{})
	if err != nil {
		t.Fatalf("the primary is the second host: %v", err)
	}
	l.Close()
}
