// Package sqltables fills the tables kv and history of a SQL datastore, so that people can ask with SQL what the store holds.
//
// The leader follows the history of its own state and writes the changes to the tables. Each transaction also updates the revision that
// the tables have reached, in kv_status. The next leader, or this one after a restart, continues from there. A transaction that follows
// another one than its writer believes is refused by the database, so no change is missing or comes twice when the leader changes.
//
// New tables are filled with the versions that the keys had at the compact revision, and then with the changes since.
// If a compaction passes the revision of the tables, only the difference up to the new compact revision is written.
// Starting over might never finish, because filling in millions of keys takes longer than the time between two
// compactions. In both cases kv_status has no revision until the work is done.
//
// # Limits
//
// The tables follow after writeInterval. The changes of one revision are in one transaction, however many they are; otherwise it is
// small, because in SQLite appends wait for it. A Writer has a connection of its own, and appends never wait for it in PostgreSQL.
//
// # Goroutines
//
// The package starts none. Run blocks.
package sqltables
