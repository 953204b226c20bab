package sqllog

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"syscall"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// defaultSchema has the tables unless the URL has a search_path.
const defaultSchema = "keelson"

var (
	errReadOnly = errors.New("the server only reads: it is a standby, or read-only by its settings; connect to the primary, or name all " +
		"servers in one URL, such as postgres://USER@HOST1,HOST2/DATABASE")
	errPooler = errors.New("a connection pooler such as PgBouncer gives one session of PostgreSQL " +
		"to several clients, so the settings that make commits durable would be lost: " +
		"set pool_mode = session for this database, or connect to PostgreSQL itself")
	errUnconfirmed = errors.New("the synchronous standbys of the server do not confirm its commits: they are down, or the server is " +
		"a former primary that was replaced")
	errURL = errors.New("the URL of the datastore is not valid: write postgres://USER:PASSWORD@HOST:PORT/DATABASE, with special characters " +
		"in the password as %XX, such as %40 for @")
)

// passwordInURL matches everything up to the end of a password. An @ in the password should be escaped, but may not be.
var passwordInURL = regexp.MustCompile(`^([a-z]+://[^:/?]*):.*@`)

// withoutPassword returns a URL without passwords.
func withoutPassword(text string) string {
	text, query, _ := strings.Cut(passwordInURL.ReplaceAllString(text, "$1@"), "?")
	separator := "?"
	for pair := range strings.SplitSeq(query, "&") {
		name, _, _ := strings.Cut(pair, "=")
		if name, err := url.QueryUnescape(name); err == nil && name != "" && !isSecret(name) {
			text += separator + pair
			separator = "&"
		}
	}
	return text
}

// isSecret reports whether a setting of a URL must not be shown.
func isSecret(name string) bool {
	return strings.Contains(name, "password") || strings.HasSuffix(name, "_secret") || strings.HasPrefix(name, "scram_")
}

// parsePostgresURL returns the settings of a connection, and the schema. It reads the files that the URL refers to,
// such as ~/.pgpass and certificates. Each new connection calls it again, to pick up changes to those files.
func parsePostgresURL(text string) (*pgx.ConnConfig, string, error) {
	config, err := pgx.ParseConfig(text)
	if err != nil {
		// The error can contain parts of the password. That for the URL without it cannot.
		if _, err := pgx.ParseConfig(withoutPassword(text)); err != nil {
			return nil, "", fmt.Errorf("%w (%w)", errURL, err)
		}
		return nil, "", errURL
	}
	if config, err = applyLibpqSettings(text, config); err != nil {
		return nil, "", err
	}
	params := libpqSettings(config.RuntimeParams)
	s := session{
		schema:      cmp.Or(params.take("search_path"), defaultSchema),
		remoteApply: params.take("synchronous_commit") == "remote_apply",
		config:      &config.Config,
	}
	if strings.ContainsAny(s.schema, `,$"`) {
		return nil, "", fmt.Errorf("search_path must be the name of one schema for the tables of Keelson, not %s",
			s.schema)
	}
	params["application_name"] = cmp.Or(params["application_name"], params.take("fallback_application_name"), "keelson")
	config.ConnectTimeout = cmp.Or(config.ConnectTimeout, connectTimeout)
	config.ValidateConnect = s.begin
	return config, s.schema, nil
}

// explain adds advice to an error of the database.
func (db *postgresDatabase) explain(err error) error {
	config := db.config
	for _, named := range []error{errReadOnly, errPooler, errUnconfirmed} {
		if errors.Is(err, named) {
			return named
		}
	}
	advice := ""
	lookup, answer := (*net.DNSError)(nil), (*pgconn.PgError)(nil)
	switch {
	case errors.As(err, &answer):
		advice = adviceFor(answer, config, pgx.Identifier{db.schema}.Sanitize())
	case errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, syscall.ENOENT):
		advice = fmt.Sprintf("no PostgreSQL accepts connections at %s: start it, or correct host and port in the URL",
			net.JoinHostPort(config.Host, strconv.Itoa(int(config.Port))))
	case errors.As(err, &lookup):
		advice = fmt.Sprintf("the name of the host %s cannot be resolved: correct it in the URL", lookup.Name)
	}
	return explainedError{advice: advice, err: err}
}

// explainedError is an error of the database, with what to do about it. The text is one line.
type explainedError struct {
	advice string // may be empty
	err    error
}

// Error implements error.
func (e explainedError) Error() string {
	text := strings.Join(strings.Fields(e.err.Error()), " ")
	if e.advice == "" {
		return text
	}
	return e.advice + " (" + text + ")"
}

// Unwrap returns the error of the database.
func (e explainedError) Unwrap() error { return e.err }

// adviceFor returns what to do about an error that the server has sent, or "".
func adviceFor(answer *pgconn.PgError, config *pgx.ConnConfig, schema string) string {
	switch answer.Code {
	case "28P01", "28000":
		return fmt.Sprintf("the server refuses the user %s: correct user and password in the URL, or set PGPASSWORD", config.User)
	case "3D000":
		return fmt.Sprintf("there is no database %s: create it with: createdb -O %s %s", config.Database, config.User, config.Database)
	case "42501":
		return fmt.Sprintf("the user %s lacks a right: connect as the owner of the schema; if there is none, run as an administrator "+
			"in this database: CREATE SCHEMA %s AUTHORIZATION %s",
			config.User, schema, pgx.Identifier{config.User}.Sanitize())
	case "42P07", "42P01", "42703":
		return fmt.Sprintf("the schema %s has tables of another program: "+
			"choose another one with ?search_path=NAME in the URL", schema)
	case "53300":
		return "the server has no free connection: raise its max_connections, or the connection limit of the user or the database"
	case protocolViolation:
		if strings.Contains(answer.Message, "startup parameter") {
			return "a connection pooler refuses a setting: remove it from the URL, and set it with ALTER ROLE"
		}
	case "42704":
		return "neither Keelson nor the server knows a setting: correct it in the URL"
	}
	return ""
}
