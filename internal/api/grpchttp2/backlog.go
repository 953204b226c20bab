package grpchttp2

const (
	// maxBacklogBytes is the size of all small requests in progress from which further ones wait for Options.Admit.
	maxBacklogBytes = 1 << 20
	// freeBacklogBytes is how much of them a connection may have in progress even then.
	freeBacklogBytes = 16 << 10
	// tinyBytes is the size up to which requests have a backlog of their own, so that a lock is renewed beside bulk writes.
	tinyBytes = 1 << 10
	// minCostBytes is the least that a request counts for, because serving it takes time too.
	minCostBytes = 512
)

// backlog is the size in bytes of a connection's requests for Starters that are in progress without having asked Options.Admit.
// They are served in the order of their arrival, so their sum is the delay of every other client.
type backlog struct{ tiny, other int }

func (b *backlog) of(requestBytes int) *int {
	if requestBytes <= tinyBytes {
		return &b.tiny
	}
	return &b.other
}

// cost returns the bytes that the request of a call counts for. The lock is held.
func (k *call) cost() int { return max(k.in.firstLen, minCostBytes) }

// joinBacklog counts the complete small request of a call. It returns false if the call has to ask Options.Admit instead. The lock is held.
func (k *call) joinBacklog() bool {
	if k.method.start == nil {
		return true
	}
	own, all := k.conn.backlog.of(k.cost()), &k.conn.server.backlog
	if *own >= freeBacklogBytes && all.Load() >= maxBacklogBytes {
		return false
	}
	k.backlogged = k.cost()
	*own += k.backlogged
	all.Add(int64(k.backlogged))
	return true
}

// leaveBacklog stops counting the request of a call, if it was counted. The lock is held.
func (k *call) leaveBacklog() {
	*k.conn.backlog.of(k.backlogged) -= k.backlogged
	k.conn.server.backlog.Add(-int64(k.backlogged))
}
