// Package migratecmd has the commands that move data from etcd or kine and back to etcd: import and export.
//
// An import of a running etcd waits for Enter in a goroutine, which may stay blocked on the input until the command
// ends.
package migratecmd
