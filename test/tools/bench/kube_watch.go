package main

import (
	"context"
	"fmt"
	"hash/crc32"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
)

// The periods of an API server's requests. Kubernetes compacts every five minutes, which no block would see.
const (
	progressPeriod = time.Second
	scanPeriod     = time.Minute
	compactPeriod  = 2 * time.Second
)

// kubeWatch is the watch of one API server on one resource.
type kubeWatch struct {
	resource *resource
	revision int64        // of the last event
	seen     atomic.Int64 // writes that were listed or delivered
}

// startWatches lets each API server list and then watch each resource. Faults are reported to fail.
func (k *kubeLoad) startWatches(ctx context.Context, fail context.CancelCauseFunc, clients []*kubernetes.Client) error {
	for _, client := range clients {
		for _, r := range []*resource{k.leases, k.pods, k.events} {
			w := &kubeWatch{resource: r}
			if err := w.list(ctx, client); err != nil {
				return fmt.Errorf("list %s: %w", r.prefix, err)
			}
			k.watches = append(k.watches, w)
			// Kubernetes gives each watch cache its own stream, and requires a leader.
			watcher, ctx := clientv3.NewWatcher(client.Client), clientv3.WithRequireLeader(ctx)
			responses := watcher.Watch(ctx, r.prefix,
				clientv3.WithPrefix(), clientv3.WithRev(w.revision+1), clientv3.WithPrevKV(), clientv3.WithProgressNotify())
			go func() { fail(k.follow(w, responses)) }()
			go every(ctx, fail, progressPeriod, func() error { return watcher.RequestProgress(ctx) })
			go every(ctx, fail, scanPeriod, func() error {
				_, err := client.KV.Get(ctx, r.prefix, clientv3.WithPrefix(), clientv3.WithKeysOnly())
				return err
			})
		}
	}
	return nil
}

func (w *kubeWatch) list(ctx context.Context, client *kubernetes.Client) error {
	chunks, err := client.GetStream(ctx, w.resource.prefix, clientv3.WithPrefix())
	if err != nil {
		return err
	}
	for chunk := range chunks {
		if err := chunk.Err(); err != nil {
			return err
		}
		w.revision = max(w.revision, chunk.GetHeader().GetRevision())
		for _, kv := range chunk.Kvs {
			w.seen.Add(kv.Version)
		}
	}
	return nil
}

// follow checks a watch's events until it ends, which is always an error.
func (k *kubeLoad) follow(w *kubeWatch, responses clientv3.WatchChan) error {
	for response := range responses {
		if err := response.Err(); err != nil {
			return fmt.Errorf("watch %s: %w", w.resource.prefix, err)
		}
		for _, e := range response.Events {
			if err := k.checkEvent(w, e.Kv, e.PrevKv); err != nil {
				return err
			}
		}
	}
	return fmt.Errorf("the watch of %s has ended", w.resource.prefix)
}

// checkEvent counts an event if it is in order and has the value and the previous value that were written.
func (k *kubeLoad) checkEvent(w *kubeWatch, kv, previous *mvccpb.KeyValue) error {
	key, sum, previousSum := string(kv.Key), crc32.ChecksumIEEE(kv.Value), crc32.ChecksumIEEE(previous.GetValue())
	k.mu.Lock()
	defer k.mu.Unlock()
	sent, found := k.sent[keyVersion{key, kv.Version}]
	switch {
	case kv.ModRevision <= w.revision:
		return fmt.Errorf("watch of %s: revision %d came after %d", key, kv.ModRevision, w.revision)
	case !found || sum != sent.sum:
		return fmt.Errorf("watch of %s: the value at revision %d was not written", key, kv.ModRevision)
	case previous == nil && kv.Version > 1:
		return fmt.Errorf("watch of %s: no previous value at revision %d", key, kv.ModRevision)
	case previous.GetVersion() != kv.Version-1 || previousSum != k.sent[keyVersion{key, kv.Version - 1}].sum:
		return fmt.Errorf("watch of %s: wrong previous value at revision %d", key, kv.ModRevision)
	}
	w.revision = kv.ModRevision
	w.seen.Add(1)
	k.delivery.record(time.Since(sent.at))
	return nil
}

// checkDelivered returns an error unless every watch has seen every acknowledged write.
func (k *kubeLoad) checkDelivered() error {
	for _, w := range k.watches {
		if seen, want := w.seen.Load(), w.resource.written.Load(); seen != want {
			return fmt.Errorf("a watch of %s saw %d of %d writes", w.resource.prefix, seen, want)
		}
	}
	return nil
}

// compactor returns one round of Kubernetes' compaction: it announces the revision of the previous round, and compacts it.
func (k *kubeLoad) compactor(ctx context.Context) func() error {
	const key = "compact_rev_key"
	var version, compacted int64
	revision := k.revision.Load()
	return func() error {
		// Five minutes are longer than any watch lags; compactPeriod is not, and compaction removes previous values.
		k.mu.Lock()
		for _, w := range k.watches {
			revision = min(revision, w.revision)
		}
		k.mu.Unlock()
		if revision <= compacted {
			revision = k.revision.Load()
			return nil
		}
		reply, err := k.clients[0].Txn(ctx).If(clientv3.Compare(clientv3.Version(key), "=", version)).
			Then(clientv3.OpPut(key, fmt.Sprint(revision))).Else(clientv3.OpGet(key)).Commit()
		if err != nil {
			return fmt.Errorf("announce a compaction: %w", err)
		}
		_, err = k.clients[0].Compact(ctx, revision)
		version, compacted, revision = version+1, revision, reply.Header.Revision
		return err
	}
}

// every calls do periodically until the context ends, and reports errors to fail.
func every(ctx context.Context, fail context.CancelCauseFunc, period time.Duration, do func() error) {
	for pause(ctx, period); ctx.Err() == nil; pause(ctx, period) {
		if err := do(); err != nil {
			fail(err)
		}
	}
}
