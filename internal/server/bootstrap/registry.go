package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/keelson-db/keelson/internal/base/certs"
	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/config"
)

const (
	// registryPrefix is the key prefix of all registries in a discovery cluster. The next part of a key is the token.
	// Below it, the operator writes the number of members to "_config/size", and each member writes its entry to
	// "members/<id>".
	registryPrefix = "/_etcd/registry"
	// minBackoff is the pause after the first failed request. Each further failure doubles it, up to maxBackoff.
	minBackoff = 2 * time.Second
	maxBackoff = 256 * time.Second
)

// Errors of the discovery service, with etcd's texts.
var (
	errInvalidURL   = errors.New("discovery: invalid peer URL")
	errBadSizeKey   = errors.New("discovery: size key is bad")
	errSizeNotFound = errors.New("discovery: size key not found")
	errFullCluster  = errors.New("discovery: cluster is full")
)

// dial connects to the discovery cluster.
func dial(ctx context.Context, d *config.Discovery, log *slog.Logger) (*clientv3.Client, error) {
	c := clientv3.Config{
		Endpoints: d.Endpoints, DialTimeout: d.DialTimeout, DialKeepAliveTime: d.KeepAliveTime, DialKeepAliveTimeout: d.KeepAliveTimeout,
		Username: d.User, Password: d.Password, Token: d.AuthToken, Context: ctx, Logger: zap.NewNop(),
	}
	if d.CertFile != "" || d.KeyFile != "" || d.TrustedCAFile != "" || d.ServerName != "" || d.InsecureSkipVerify || !d.InsecureTransport {
		reloader, err := certs.Open(certs.Options{
			CertFile: d.CertFile, KeyFile: d.KeyFile, TrustedCAFile: d.TrustedCAFile, ServerName: d.ServerName,
			InsecureSkipVerify: d.InsecureSkipVerify, Protocols: []string{"h2"},
		}, log)
		if err != nil {
			return nil, err
		}
		c.TLS = reloader.Client("") // gRPC sets the host name
	}
	return clientv3.New(c)
}

// discoveryRegistry accesses the registry of one token.
type discoveryRegistry struct {
	client         *clientv3.Client
	log            *slog.Logger
	requestTimeout time.Duration // timeout of one request
	prefix         string
	self           string // ID of this member in hexadecimal
	failures       int    // number of failed requests since the last success
}

func (r *discoveryRegistry) sizeKey() string    { return r.prefix + "/_config/size" }
func (r *discoveryRegistry) membersKey() string { return r.prefix + "/members" }
func (r *discoveryRegistry) selfKey() string    { return r.membersKey() + "/" + r.self }

// registryView is the content of a registry at one revision.
type registryView struct {
	size     int
	entries  []registration // in the order of registration
	revision int64
}

// registration is the entry of a registered member.
type registration struct {
	key, pairs string
	created    int64
}

// hasRoom reports whether a member is one of the first size members, or would be if it registered now.
func (view *registryView) hasRoom(key string) bool {
	i := slices.IndexFunc(view.entries, func(e registration) bool { return e.key == key })
	return i >= 0 && i < view.size || i < 0 && len(view.entries) < view.size
}

// initialCluster returns the first size members.
func (view *registryView) initialCluster() (initialCluster, error) {
	var pairs []string
	for _, e := range view.entries[:view.size] {
		pairs = append(pairs, e.pairs)
	}
	listed, err := config.ParseInitialCluster(strings.Join(pairs, ","))
	if err != nil {
		return nil, errInvalidURL
	}
	return listed, nil
}

// read reads the registry and retries until it succeeds. A missing or invalid size is a permanent error.
func (r *discoveryRegistry) read(ctx context.Context) (view registryView, err error) {
	err = r.retry(ctx, "read the registry", func(ctx context.Context) error {
		size, err := r.client.Get(ctx, r.sizeKey())
		if err != nil {
			return err
		}
		if view.size, err = parseSize(size.Kvs); err != nil {
			return err
		}
		members, err := r.client.Get(ctx, r.membersKey(), clientv3.WithPrefix())
		if err != nil {
			return err
		}
		view.entries, view.revision = r.parseEntries(members.Kvs), members.Header.Revision
		return nil
	})
	return view, err
}

func parseSize(found []*mvccpb.KeyValue) (int, error) {
	if len(found) == 0 {
		return 0, errSizeNotFound
	}
	size, err := strconv.Atoi(string(found[0].Value))
	if err != nil || size <= 0 {
		return 0, errBadSizeKey
	}
	return size, nil
}

// parseEntries parses the entries, such as name=http://10.0.0.1:2380, and skips invalid ones.
func (r *discoveryRegistry) parseEntries(found []*mvccpb.KeyValue) []registration {
	var all []registration
	for _, kv := range found {
		e := registration{strings.TrimSpace(string(kv.Key)), strings.TrimSpace(string(kv.Value)), kv.CreateRevision}
		if !strings.Contains(e.pairs, "=") {
			r.log.Warn("invalid peer info returned from discovery service", "key", e.key, "value", e.pairs)
			continue
		}
		all = append(all, e)
	}
	slices.SortStableFunc(all, func(a, b registration) int { return cmp.Compare(a.created, b.created) })
	return all
}

// write registers this member. Registering again does not change its place in the order.
func (r *discoveryRegistry) write(ctx context.Context, pairs string) error {
	return r.retry(ctx, "register", func(ctx context.Context) error {
		_, err := r.client.Put(ctx, r.selfKey(), pairs)
		return err
	})
}

// waitForChange waits until a member registers after the revision. If the watch fails, it returns after a pause.
func (r *discoveryRegistry) waitForChange(ctx context.Context, revision int64) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answer, ok := <-r.client.Watch(ctx, r.membersKey(), clientv3.WithPrefix(), clientv3.WithRev(revision+1))
	if err := answer.Err(); err != nil || !ok {
		return r.backOff(ctx, "watch the registry", err)
	}
	return nil
}

// retry repeats a request until it succeeds, the registry's size is missing or invalid, or the context is done.
func (r *discoveryRegistry) retry(ctx context.Context, what string, call func(ctx context.Context) error) error {
	for {
		requestCtx, cancel := context.WithTimeout(ctx, r.requestTimeout)
		err := call(requestCtx)
		cancel()
		if err == nil || errors.Is(err, errSizeNotFound) || errors.Is(err, errBadSizeKey) {
			r.failures = 0
			return err
		}
		if err := r.backOff(ctx, what, err); err != nil {
			return err
		}
	}
}

// backOff logs a failure and waits, longer after each one.
func (r *discoveryRegistry) backOff(ctx context.Context, what string, failure error) error {
	backoff := min(minBackoff<<min(r.failures, 16), maxBackoff)
	r.failures++
	r.log.Warn("could not "+what+" at the discovery cluster", "error", errorText(failure), "try-again-in", backoff.String())
	if !ctxtime.Sleep(ctx, backoff) {
		return ctx.Err()
	}
	return nil
}
