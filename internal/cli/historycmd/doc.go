// Package historycmd has the commands for the past versions of keys in a running cluster: history, diff, undo and
// blame. Package backupcmd uses the confirmation and the output of undo when it restores keys from a backup.
//
// blame has up to blameRequests requests in flight. An undo prints up to maxPrintedKeys keys for people.
package historycmd
