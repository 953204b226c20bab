// Package cli assembles the commands of the keelson binary. Each family of commands has its own package (clustercmd,
// keycmd, historycmd, backupcmd, migratecmd, datadircmd), and package cmdline holds the code that they share. The
// remaining commands are defined here:
//
//   - server and join, but only their help and shell completion: cmd/keelson runs the server.
//   - demo starts a cluster of its own and removes it again.
//   - put, get, del, watch and etcdctl's other commands are adapted by package clientcmd.
//   - etcd and etcdutl have the commands of etcd's programs of these names.
//
// # Goroutines
//
// Every command runs in the goroutine of Main and ends with its context, which an interrupt cancels. etcdctl does not
// return to this package: it ends the process.
package cli
