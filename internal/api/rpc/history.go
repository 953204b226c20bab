package rpc

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/service/history"
	"github.com/keelson-db/keelson/internal/state"
	"github.com/keelson-db/keelson/internal/state/command"
)

func historyMethods(d Deps) serviceMethods {
	a, space := d.access(), spaceChecker{d.Space}
	txns := newTypedProposer(d, "Txn", func(out *pb.TxnResponse, h *pb.ResponseHeader) { out.Header = h })
	purges := newTypedProposer[state.PurgeNumber](d, "Purge", nil)
	s := history.New(history.Options{
		Machine: d.Machine, Header: d.headers().headerAt, Authorize: a.authorizeRead, MaxRequestBytes: d.MaxRequestBytes,
		Backups: d.Backups, Datastore: d.Cluster == nil,
		ProposePurge: func(ctx context.Context, p *command.Purge) (state.PurgeNumber, error) { return purges.propose(ctx, p) },
		ReadIndex:    func(ctx context.Context) error { return readIndexBeforeWrite(ctx, d.Replica) },
		Commit: func(ctx context.Context, r *pb.TxnRequest) (*pb.TxnResponse, error) {
			if err := space.checkSpace(r); err != nil {
				return nil, err
			}
			return txns.propose(ctx, r)
		},
	})
	return serviceMethods{unary: map[string]unaryMethod{
		"Versions":    pagedMethod(d.gate, s.Versions),
		"Changes":     pagedMethod(d.gate, s.Changes),
		"Undo":        selfAuthorizedMethod(s.Undo),
		"Purge":       selfAuthorizedMethod(s.Purge),
		"PurgeStatus": selfAuthorizedMethod(s.PurgeStatus),
	}}
}
