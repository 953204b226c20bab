package config

import "testing"

func TestDatastore(t *testing.T) {
	for _, url := range []string{"", "postgres://u@db.example/k?sslmode=verify-full", "postgresql://db/k", "sqlite:/var/lib/keelson/log.db"} {
		if c := parseArgs(t, "--datastore="+url); c.Datastore != url {
			t.Errorf("%s became %s", url, c.Datastore)
		}
	}
	if parseArgs(t, "--datastore=sqlite:f").DatastoreTables || !parseArgs(t, "--datastore=sqlite:f", "--datastore-tables").DatastoreTables {
		t.Error("--datastore-tables is not off by default, or cannot be set")
	}
	const contradicts = " has no meaning with --datastore…"
	checkErrors(t, []errorCase{
		{"--datastore=mysql://db/k", errDatastoreScheme.Error()},
		{"--datastore=sqlite:", errDatastoreScheme.Error()},
		{"--datastore-tables", errTablesNeedDatastore.Error()},
		{"--datastore=sqlite:f --initial-cluster=default=http://10.0.0.1:2380", "--initial-cluster" + contradicts},
		{"--datastore=sqlite:f --join=http://10.0.0.1:2380", "--join" + contradicts},
		{"--datastore=sqlite:f --wal-dir=w", "--wal-dir" + contradicts},
		{"--datastore=sqlite:f --listen-peer-urls=http://0.0.0.0:2380", "--listen-peer-urls" + contradicts},
	})
}
