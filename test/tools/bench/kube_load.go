package main

import (
	"context"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"
)

// The shape of Kubernetes' load.
const (
	apiServers   = 3
	kubeInFlight = 64
	podsPerNode  = 10
	eventTTL     = 3660 // seconds
)

// resource is a kind of object under one prefix.
type resource struct {
	prefix    string
	templates []template
	// idle holds the objects that no write is changing. It is nil for events, which are only created.
	idle    chan *object
	lease   clientv3.LeaseID
	created atomic.Int64
	written atomic.Int64
}

type object struct {
	number            int
	version, revision int64
}

// keyVersion names a write, and sentValue is what watchers must see of it.
type (
	keyVersion struct {
		key     string
		version int64
	}
	sentValue struct {
		at  time.Time
		sum uint32
	}
)

// kubeLoad uses a cluster as API servers do, through etcd's client.
type kubeLoad struct {
	clients              []*kubernetes.Client
	leases, pods, events *resource
	watches              []*kubeWatch
	revision             atomic.Int64 // of a recent write

	mu               sync.Mutex
	sent             map[keyVersion]sentValue
	writes, delivery histogram
}

// newKubeLoad connects the API servers, each to all members, and creates the pods and their nodes' leases.
func newKubeLoad(ctx context.Context, c *cluster, podKind string, pods int) (*kubeLoad, error) {
	k := &kubeLoad{
		leases: &resource{prefix: "/registry/leases/kube-node-lease/", templates: loadTemplates("lease"), idle: newObjects(pods / podsPerNode)},
		pods:   &resource{prefix: "/registry/pods/default/", templates: loadTemplates(podKind), idle: newObjects(pods)},
		events: &resource{prefix: "/registry/events/default/", templates: loadTemplates("event")},
		sent:   map[keyVersion]sentValue{},
	}
	var err error
	if k.clients, err = connectAPIServers(ctx, c); err != nil {
		return nil, err
	}
	lease, err := k.clients[0].Grant(ctx, eventTTL)
	if err != nil {
		return nil, fmt.Errorf("grant the lease of events: %w", err)
	}
	k.events.lease = lease.ID
	if err := k.writeMany(ctx, k.leases, pods/podsPerNode); err != nil {
		return nil, err
	}
	return k, k.writeMany(ctx, k.pods, pods)
}

// connectAPIServers returns the clients of the API servers, each connected to all members until ctx ends.
func connectAPIServers(ctx context.Context, c *cluster) (clients []*kubernetes.Client, err error) {
	config := clientv3.Config{Context: ctx, TLS: c.members[0].config.tls.config(), Logger: zap.NewNop()}
	for _, s := range c.members {
		config.Endpoints = append(config.Endpoints, s.config.tls.scheme()+s.address)
	}
	for range apiServers {
		client, err := kubernetes.New(config)
		if err != nil {
			return nil, fmt.Errorf("connect: %w", err)
		}
		context.AfterFunc(ctx, func() { _ = client.Close() })
		clients = append(clients, client)
	}
	return clients, nil
}

func newObjects(count int) chan *object {
	idle := make(chan *object, count)
	for _, number := range rand.Perm(count) {
		idle <- &object{number: number}
	}
	return idle
}

// writeMany writes the objects of a resource in turn.
func (k *kubeLoad) writeMany(ctx context.Context, r *resource, count int) error {
	return k.drive(ctx, func(n int) (*resource, time.Time) {
		if n >= count {
			return nil, time.Time{}
		}
		return r, time.Now()
	})
}

// writeMix writes leases, pods and events for a time, at a rate per second or, with 0, as fast as possible.
func (k *kubeLoad) writeMix(ctx context.Context, span time.Duration, perSecond int) error {
	mix := []*resource{k.leases, k.pods, k.leases, k.events, k.leases, k.pods, k.leases, k.events, k.leases, k.pods}
	began := time.Now()
	return k.drive(ctx, func(n int) (*resource, time.Time) {
		due := time.Now()
		if perSecond > 0 {
			due = began.Add(time.Duration(n) * time.Second / time.Duration(perSecond))
		}
		if due.Sub(began) >= span {
			return nil, due
		}
		time.Sleep(time.Until(due))
		return mix[n%len(mix)], due
	})
}

// drive keeps up to kubeInFlight writes in flight until next returns nil. Latencies count from the time it returns.
func (k *kubeLoad) drive(ctx context.Context, next func(n int) (*resource, time.Time)) error {
	group, ctx := errgroup.WithContext(ctx)
	var taken atomic.Int64
	for i := range kubeInFlight {
		group.Go(func() error {
			var value []byte
			for {
				r, due := next(int(taken.Add(1)) - 1)
				if r == nil {
					return nil
				}
				o := r.take()
				value = render(value[:0], r.templates, o.number, o.version+1)
				err := k.write(ctx, k.clients[i%apiServers], r, o, value, due)
				if r.idle != nil {
					r.idle <- o
				}
				if err != nil {
					return err
				}
			}
		})
	}
	return group.Wait()
}

func (r *resource) take() *object {
	if r.idle == nil {
		return &object{number: int(r.created.Add(1))}
	}
	return <-r.idle
}

func objectKey(prefix string, number int) string {
	const scatter = 2654435761 // odd, so that different numbers give different names
	return fmt.Sprintf("%sshop-%08x-%08x", prefix, uint32(number/replicas)*scatter, uint32(number)*scatter)
}

// write sends the transaction with which Kubernetes creates or updates an object.
func (k *kubeLoad) write(ctx context.Context, client *kubernetes.Client, r *resource, o *object, value []byte, due time.Time) error {
	key := objectKey(r.prefix, o.number)
	sent := sentValue{due, crc32.ChecksumIEEE(value)}
	k.mu.Lock()
	k.sent[keyVersion{key, o.version + 1}] = sent
	k.mu.Unlock()
	reply, err := client.OptimisticPut(ctx, key, value, o.revision, kubernetes.PutOptions{GetOnFailure: o.version > 0, LeaseID: r.lease})
	if err != nil {
		return fmt.Errorf("write %s: %w", key, err)
	}
	if !reply.Succeeded {
		return fmt.Errorf("write %s: it is not at revision %d, where its only writer left it", key, o.revision)
	}
	o.version, o.revision = o.version+1, reply.Revision
	r.written.Add(1)
	k.revision.Store(reply.Revision)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.writes.record(time.Since(due))
	return nil
}
