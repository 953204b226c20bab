// Package datastore tests servers above a SQL database: they are killed, lose their data directories, and lose the database, while
// clients and watchers check everything that they receive. The tests need PostgreSQL.
//
// With KEELSON_TEST_DATASTORE=sqlite or postgres, the tests of the other packages run above a database too.
package datastore

import (
	"testing"

	"github.com/keelson-db/keelson/test/harness"
)

func TestMain(m *testing.M) { harness.Main(m, 3) }
