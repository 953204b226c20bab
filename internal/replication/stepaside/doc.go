// Package stepaside decides when a sick member sends its clients to the other members.
//
// etcd's clients spread their calls over all endpoints and know nothing of /readyz. A member that accepts connections
// but cannot do the work therefore makes a part of everybody's calls fail, although the cluster is well. There are two
// such states, and in neither may a client be worse off than with etcd:
//
//   - Out of space. etcd exits here. This member turns every client away at once.
//   - Behind: a linearizable read of the member's own has taken longer than an election timeout. One test covers a
//     partition, a thin link, a stuck disk and a long replay. etcd lets calls wait here, and waiting is right if the
//     whole cluster is slow, which a member cannot tell. So it turns away only clients that retry by themselves, and
//     only after a short wait. Their programs notice nothing, even if they know no other endpoint.
//
// Nothing of a refused call has happened, so it is safe to repeat.
//
// # Goroutines
//
// Monitor.Run starts two, and one for each of its reads. All other methods may be called from any goroutine.
package stepaside
