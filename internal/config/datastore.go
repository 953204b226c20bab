package config

import (
	"errors"
	"fmt"
	"strings"
)

// errDatastoreScheme is returned for a datastore that is no SQL database.
var errDatastoreScheme = errors.New("--datastore must be postgres://USER@HOST/DATABASE or sqlite:FILE")

// errTablesNeedDatastore is returned for --datastore-tables on a member of a cluster.
var errTablesNeedDatastore = errors.New("--datastore-tables needs a SQL database: name it with --datastore, or leave out --datastore-tables")

// clusterOnlyFlags returns the flags that only a member of a cluster has.
func clusterOnlyFlags() []string {
	return strings.Fields("initial-cluster initial-cluster-state initial-cluster-token initial-advertise-peer-urls listen-peer-urls " +
		"discovery-srv discovery-srv-name discovery-endpoints discovery-token join join-token auto-rejoin wal-dir force-new-cluster " +
		"autopilot-promote autopilot-remove-dead-after leader-priority leader-lease-reads read-replica " +
		"read-replica-remove-after")
}

// validateDatastore checks --datastore and the flags that contradict it.
func (c *Config) validateDatastore(in *input) error {
	if c.Datastore == "" {
		if c.DatastoreTables {
			return errTablesNeedDatastore
		}
		return nil
	}
	scheme, rest, _ := strings.Cut(c.Datastore, ":")
	if (scheme != "postgres" && scheme != "postgresql" && scheme != "sqlite") || rest == "" {
		return errDatastoreScheme
	}
	for _, name := range clusterOnlyFlags() {
		if in.byName[name].changed() {
			return fmt.Errorf("--%s has no meaning with --datastore: the servers are not members of a cluster, "+
				"and find each other in the database; leave out one of the two", name)
		}
	}
	if c.EncryptData {
		c.warnf("--encrypt-data encrypts only the copy in the data directory: the database has all data in plain text.")
	}
	return nil
}
