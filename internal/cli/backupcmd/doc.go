// Package backupcmd has the commands that save and restore earlier states: backup, restore and new-timeline. Package
// migratecmd uses its Restorer to create the member of an import.
//
// Goroutines: one displays the progress, and findReplica starts one for each address of a read replica and waits for
// them.
package backupcmd
