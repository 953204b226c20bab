// Package snaptransfer transfers snapshots: the whole state of one member is sent to another one, over HTTP
// on the peer port.
//
// A member fetches a snapshot if it is new, or if the other members' logs no longer have the entries that it
// needs. It requests the state, as of one applied index, from an up-to-date member and writes
// it into a directory beside its own state. The complete and durable snapshot replaces the state at the
// next start (storage.InstallSnapshot). Raft is not involved.
//
// # Protocol
//
//	GET /snapshot?min=I              a new snapshot, in which at least log entry I is applied
//	GET /snapshot?min=I&files=F      the same, preferably as files of storage.FileFormat F
//	GET /snapshot?min=I&history=0    the same as rows, without the archive; earlier releases send that too
//	GET /snapshot?id=V&frame=N       snapshot V after its first N frames
//	DELETE /snapshot?id=V&frame=N    snapshot V is not needed any more; N frames were received
//
// Each request carries the cluster ID in X-Etcd-Cluster-Id and the member ID of the sender in X-Server-From,
// which is used only for reporting. The responses are: 200 with frames (frame.go); 410 if the server no
// longer keeps the snapshot, so that the transfer must start again; 412 if the cluster IDs differ; 503 with
// Retry-After if the client should retry later. Response headers contain the snapshot's ID, its position in
// the log and its approximate size.
//
// A source whose data has diverged responds with 409.
//
// X-Keelson-Copy-Version says what the frames hold. In version 1 it is the rows of the state. In version 2 it is the
// files of a checkpoint of the source's engine (storage.Pieces), which are compressed already and cost the source no
// work on each row. Each side encrypts its files with its own keys; in between they are protected like all traffic of peers. The
// receiver checks every block of them, and then replaces the rows that belong to one member (state.Adopt). A source announces a
// checkpoint with the status 102. It sends rows instead if it does not know the parameter or has another format, if its
// disk is short of space, or if most of its files' content is deleted.
//
// # Disk space
//
// A member takes files, or else rows with their history, if that does not make its disk short. Otherwise it takes the
// rows without the history, for which it uses all but a few megabytes of the free space (space.go).
//
// # Goroutines
//
// Server.Run removes snapshots that no member fetches any more. The package starts no goroutines: a snapshot
// is sent in the goroutine of its HTTP request and fetched in that of the caller.
//
// # Invariants
//
// A frame holds complete rows. So the received part of a snapshot always ends between two rows, and the next
// frame continues there, even over another connection. A snapshot is only made available for the next start
// if the last frame was received, the numbers of rows and bytes and the checksum over all of them match the
// sender's, the resulting state can be opened, and its applied index is high enough.
//
// # Limits
//
// A server keeps at most maxSnapshots snapshots, each for maxSnapshotIdle after its last request. A snapshot keeps the
// disk space of data that has been replaced since, and the positions of up to maxPositions frames for resuming.
// Sending needs memory for one frame; fetching needs memory for one frame and one table of the storage
// engine. A frame has defaultFrameBytes, or one row of up to FetchOptions.RowBytes. The sender pauses regularly, and
// for longer if other processes need the processor.
package snaptransfer
