// Package replicationtest checks that an implementation of replication.Replica keeps the contract. The tests of
// packages replica and sqlreplica run it.
package replicationtest
