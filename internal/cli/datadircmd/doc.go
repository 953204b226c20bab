// Package datadircmd has the commands for the data directories of stopped members: recover, dump and revert-layout.
//
// The only goroutine is the one that reads the operator's confirmation.
package datadircmd
