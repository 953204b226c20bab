package main

import (
	"fmt"
	"slices"
	"strings"
)

// notes returns the explanations under a table, as a Markdown list.
func (r report) notes(on sheet) string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, "- "+format+"\n", args...) }
	members, processes := "one member", "the server process"
	switch on {
	case sheetCluster, sheetKubernetes:
		members, processes = fmt.Sprintf("%d members", clusterSize), "all members' processes"
	case sheetDatastore:
		members, processes = fmt.Sprintf("%d servers above one database", datastoreServers), "both servers' processes and all of PostgreSQL's"
	}
	security := "without TLS"
	if on == sheetKubernetes {
		security = "with mutual TLS"
	}
	line("Servers and client share the processors and the disk; connections use loopback %s; %s.", security, members)
	line("Each figure is the median of all blocks. The ratio is %s ÷ %s for costs and %s ÷ %s for throughput, so a ratio "+
		"above 1 favours %s. It is the median of the ratios within pairs of consecutive blocks (ABBA order); the range "+
		"shows the smallest and the largest.", r.B, r.A, r.A, r.B, r.A)
	line("Server CPU is the user and system time of %s per operation (per event for watches). It is the most reliable "+
		"figure: the client runs on the same processors, which limits every throughput ratio.", processes)
	if on != sheetShared && on != sheetKubernetes {
		line("Keys have %d bytes and values %d incompressible bytes, unless the row says otherwise.", keySize, valueSize)
	}
	if on == sheetMaintenance || on == sheetCluster {
		line("A range without a ratio is that of %s's own blocks.", r.A)
	}
	switch on {
	case sheetMaintenance:
		r.maintenanceNotes(line)
	case sheetKubernetes:
		kubeNotes(line)
	case sheetShared:
		sharedNotes(line)
	case sheetCluster:
		clusterNotes(line)
	case sheetDatastore:
		line("All settings of the servers and of PostgreSQL have their defaults; each block has a new database. The load is a closed "+
			"loop at one server. Lists and pages are read one after the other, while the store has these %s records.", number(listSize))
		line("Watch: puts have a fixed rate at one server, and the watcher is at the other. The latency is that from the call of a put " +
			"to its event.")
	default:
		dataNotes(line)
	}
	return b.String() + r.runNotes()
}

// runNotes returns the command, the builds, the machine and its other load, as a Markdown list.
func (r report) runNotes() string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, "- "+format+"\n", args...) }
	line("Command: `%s` in the directory `test`, %s.", r.Command, r.Date.Format("2006-01-02"))
	line("Versions: %s; %s.", r.AVer, r.BVer)
	line("Machine: %s.", r.Host)
	if other, stolen := r.disturbance(); len(other) > 0 {
		line("During the blocks other processes used %.0f %% of the machine (median; maximum %.0f %%); stolen time was at "+
			"most %.1f %%.", 100*median(other), 100*slices.Max(other), 100*slices.Max(stolen))
	}
	return b.String()
}

// dataNotes explains the rows about reads, writes and start-up.
func dataNotes(line func(format string, args ...any)) {
	line("The load is a closed loop. The cost of puts with many requests in flight includes the background work until " +
		"the server stops writing.")
	line("Disk writes are counted for the whole device, between two syncs, so they are valid only on an otherwise idle " +
		"machine. write_bytes is the kernel's count for the process. It counts whole cached pages when one byte changes, " +
		"and so overstates a log that is overwritten in place.")
	line("The stores of the rows about start-up and memory with large stores received %s single puts after the load and "+
		"before each kill -9. Their files are in the page cache when a server starts.", number(singlePuts))
	line("h2load is nghttp2's benchmark client. It repeats one request, so all its puts write the same record.")
	line("Puts with a fixed rate: if a put is delayed by the previous one of its client, its latency counts from its "+
		"scheduled time. The row with merged files ends when the server has written nothing for %v.", mergeQuiet)
}

// maintenanceNotes explains the rows about authentication and maintenance.
func (r report) maintenanceNotes(line func(format string, args ...any)) {
	line("Authentication: one process runs the same closed loop with authentication off, on, on and off, twice. The "+
		"overhead is the median over neighbouring runs, which excludes bursts of background work. The user has one role "+
		"with %d ranges and one key. Two identical loads also differ by a few percent.", len(appPermissions))
	line("Background puts have a fixed rate of %s/s over %d connections. If a put is delayed by the previous one, its "+
		"latency counts from its scheduled time. When all processors are busy, the p99 is mostly the time that requests "+
		"wait for a processor.", number(backgroundPutRate), backgroundPutConns)
	line("Logins: %s verifies every password with bcrypt, which limits its rate. A first login is the first of a user "+
		"after the start of the server; both products verify it with bcrypt (cost 10). Logins use %d connections, first "+
		"logins %d. Their CPU excludes the cost of the background puts.", r.B, loginConns, coldInFlight)
	line("The snapshot is streamed at full speed to a client on the same processors; the store's files may be in the page "+
		"cache. Memory is the peak, sampled every %v, minus the idle memory after the start. Server CPU excludes the cost "+
		"of the background puts.", peakPoll)
	line("HashKV is called %d times for the latest revision, each time after a put.", hashCalls)
	line("The compaction is physical: its response arrives when the records are removed. Server CPU includes the work " +
		"until the server stops writing and excludes the cost of the background puts. Sizes are then read from the " +
		"server's status.")
}

// sharedNotes explains the rows about a shared connection.
func sharedNotes(line func(format string, args ...any)) {
	line("The connection is that of gRPC's Go client with default settings. Progress requests are sent on schedule, "+
		"whether or not earlier ones were answered, and a delay counts from the scheduled time. A list returns %s records "+
		"with values of %d bytes, which the client does not decode.", number(float64(sharedSpace.size)), sharedSpace.value)
}

// clusterNotes explains the rows about clusters.
func clusterNotes(line func(format string, args ...any)) {
	line("All flags have their defaults, including the election timeout.")
	line("Puts of many clients: each client has its own connection and one request in flight. The load lasts %d times as "+
		"long as in other rows. Costs include the background work until all members stop writing; disk writes are those "+
		"of the whole device. Afterwards all members must have the same hash.", clusterLoadFactor)
	line("Reads and puts with a fixed rate: if a request is delayed by the previous one, its latency counts from its " +
		"scheduled time. Where both have a fixed rate, the server CPU is their total per second; elsewhere it excludes the " +
		"cost of the background puts.")
	line("kill -9: every member receives a put every %v, whether or not earlier ones were answered. The time runs from the "+
		"kill to the first acknowledgement of a put that was sent after it; the figure is the median of a block's kills. "+
		"At the end every acknowledged put must exist.", probeInterval)
	line("Slow syncs: the kernel delays each sync of one member (fsync, fdatasync, sync_file_range, msync, sync, syncfs) by "+
		"%v on behalf of the benchmark, for both products alike. The other two members receive %d puts/s over %d "+
		"connections. Latencies include those of failed puts.", slowSync, slowPutsPerSecond, slowPutConns)
	line("The new member joins as a learner. It has caught up when its applied index is at most %d behind the leader's. "+
		"MB/s count keys and values. At the end it must hold all records.", joinLag)
}
