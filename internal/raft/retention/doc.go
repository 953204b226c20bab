// Package retention answers one question: who still needs this member's raft log?
//
// The answer is a table of holds. Each says who needs the log, after which entry, and until when. A hold counts while
// the log after its entry fits in the cap of its holder, so a holder that lags too far loses the log alone.
// maintenance.LogCompactor truncates up to the oldest hold that counts.
//
// Most holds follow from what this member knows. But any voter may be the next leader, so all of them keep the log for
// a member that is catching up. The member that knows of it reports the hold once a second: the source of its snapshot
// until it has started on that, and then the leader. A report lasts a minute, which bridges the two, and an election.
//
// Keeper.Run sends the reports, with one goroutine for each voter until that has answered.
package retention
