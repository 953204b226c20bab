package sqllog

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"math"
	"strings"
	"unicode/utf8"
)

const (
	// maxKeyColumn is the size of the longest key that the column key shows completely, in bytes. PostgreSQL's indexes accept about
	// 2700 bytes.
	maxKeyColumn = 2000
	// removedRevisions and removedKeys are how much of the tables history and kv one transaction removes.
	removedRevisions = 500
	removedKeys      = 2000
	// listedKeys is how many keys one call of Tables.Keys returns.
	listedKeys = 2000
	// maxRevision is greater than all revisions.
	maxRevision = math.MaxInt64 / 2
)

// ErrTablesChanged is returned (wrapped) by the methods of Tables that write, if the tables are not as the caller believes: another
// server has changed them, or the database has lost entries that the caller has applied. Nothing was changed.
var ErrTablesChanged = errors.New("the tables kv and history have other content than this server has written")

// TablesStatus is the row of the table kv_status.
type TablesStatus struct {
	// Batch is the number of transactions that have written to the tables.
	Batch int64
	// Revision is that of the tables: they have all changes up to it. 0 means that their content is not complete.
	Revision int64
	// Compacted is the revision after which history has all changes.
	Compacted int64
}

// KeyChange is a version of a key, or its deletion.
type KeyChange struct {
	Revision                       int64
	Number                         int32 // of the change in its revision
	Deleted                        bool
	Key, Value                     []byte
	CreateRevision, Version, Lease int64 // 0 for a deletion
	Time                           int64 // in milliseconds since 1970; 0 if it is not known
}

// Tables are the tables kv and history, in which people query with SQL what the store holds. One goroutine uses them.
// docs/internals/formats.md describes the columns.
//
// The methods that write take the position of an entry that the caller's state does not exceed, and the status that the tables get.
// Its Batch is the present one, which the transaction increases. If the tables or the log have changed, the error is ErrTablesChanged.
type Tables interface {
	// Status returns the present status. Its Revision is 0 if the tables were written for another log.
	Status(ctx context.Context) (TablesStatus, error)
	// Keys returns the next keys of kv that follow the key after, in the order of the table. It returns none at the
	// end.
	Keys(ctx context.Context, after []byte) ([][]byte, error)
	// Apply adds changes to history, in the order of their revisions, and applies them to kv.
	Apply(ctx context.Context, at Position, next TablesStatus, changes []KeyChange) error
	// Load applies versions and deletions to kv and not to history.
	Load(ctx context.Context, at Position, next TablesStatus, versions []KeyChange) error
	// Remove removes some of the rows of history up to the revision next.Compacted. If next.Revision is 0, it removes any rows from both
	// tables. more is false if none were left.
	Remove(ctx context.Context, at Position, next TablesStatus) (more bool, err error)
	// Close closes the connection.
	Close() error
}

// removedUpTo returns the last revision that Remove removes from history.
func (s TablesStatus) removedUpTo() int64 {
	if s.Revision == 0 {
		return maxRevision
	}
	return s.Compacted
}

// textColumns decides what the databases store as text.
type textColumns struct {
	onlyASCII bool // the database cannot store all characters
}

func (c textColumns) isText(b []byte) bool {
	for _, x := range b {
		if x == 0 || c.onlyASCII && x >= utf8.RuneSelf {
			return false
		}
	}
	return utf8.Valid(b)
}

// key returns the columns key and key_bytes. key is different for each key, and key_bytes is nil if key is the key itself.
func (c textColumns) key(key []byte) (column string, raw []byte) {
	column = string(key)
	if !c.isText(key) || strings.HasPrefix(column, `\x`) {
		column, raw = `\x`+hex.EncodeToString(key), key
	}
	if len(column) <= maxKeyColumn {
		return column, raw
	}
	// What follows makes the column longer than maxKeyColumn, so no other key is the same.
	cut := maxKeyColumn
	for !utf8.RuneStart(column[cut]) {
		cut--
	}
	sum := sha256.Sum256(key)
	return column[:cut] + "... sha256 " + hex.EncodeToString(sum[:]), key
}

// value returns the columns value and value_bytes, one of which is nil.
func (c textColumns) value(value []byte) (text *string, raw []byte) {
	if !c.isText(value) {
		return nil, value
	}
	s := string(value)
	return &s, nil
}

// newest reports for each change whether it is the last one of its key.
func newest(changes []KeyChange) []bool {
	last, seen := make([]bool, len(changes)), make(map[string]bool, len(changes))
	for i := len(changes) - 1; i >= 0; i-- {
		if key := string(changes[i].Key); !seen[key] {
			last[i], seen[key] = true, true
		}
	}
	return last
}
