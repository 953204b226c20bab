package main

import (
	"context"
	"os"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// putAlone measures the background puts of a join without it.
func (b *bigStore) putAlone(ctx context.Context) (err error) {
	b.alone, err = measureWithLoad(joinPuts(), []*server{b.server}, []*server{b.server}, true, func() error {
		pause(ctx, b.run.longTime())
		return nil
	})
	return err
}

// join lets a learner catch up during background puts, and removes it again.
func (b *bigStore) join(ctx context.Context) error {
	at, id, err := addLearner(ctx, b.server)
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(at.dir) }()
	at.flags = append(at.flags, bigQuota)
	learner, err := launch(ctx, b.product, at)
	if err != nil {
		return err
	}
	defer learner.kill()
	var took time.Duration
	with, err := measureWithLoad(joinPuts(), []*server{b.server}, []*server{b.server}, false, func() (err error) {
		took, err = awaitCaughtUp(ctx, b.server, learner)
		return err
	})
	if err != nil {
		return err
	}
	if err := b.checkPods(learner); err != nil {
		return err
	}
	b.more = backgroundPutFigures(with, b.alone)
	b.more[bigTime.name], b.more[streamRate.name] = took.Seconds(), b.bytes/1e6/took.Seconds()
	if b.more[transfers.name], err = countTransfers(ctx, []*server{b.server}); err != nil {
		return err
	}
	return b.ask(methodsCluster+"MemberRemove", &pb.MemberRemoveRequest{ID: id}, &pb.MemberRemoveResponse{})
}
