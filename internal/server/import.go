package server

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/keelson-db/keelson/internal/api/rpc"
	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/config"
	"github.com/keelson-db/keelson/internal/migrate/etcdimport"
	"github.com/keelson-db/keelson/internal/service/authn"
	"github.com/keelson-db/keelson/internal/state/command"
)

// importEtcd imports the data of an etcd if the data directory contains some.
func importEtcd(ctx context.Context, c *config.Config, env Env, p *peerListeners) error {
	o := etcdimport.Options{
		FS: env.FS, DataDir: c.DataDir, WALDir: c.WALDir, LogID: env.Seed, Partial: c.ImportPartial,
		Rules: etcdimport.Rules{MinLeaseTTL: rpc.MinLeaseSeconds(c.ElectionTimeout), MaxLearners: c.MaxLearners},
		Log:   env.Log,
	}
	if p.client != nil {
		o.EtcdRuns = p.etcdRunsAt
	}
	pending, err := etcdimport.Pending(o)
	if err != nil {
		return fmt.Errorf("%w%s", err, hintDisk(err))
	}
	if !pending {
		return nil
	}
	return etcdimport.Run(ctx, o)
}

// ensureTokenKey creates the cluster's key for simple tokens if authentication is enabled and there is none. That is
// the case after an import, because an etcd keeps its tokens in memory. If several members propose a key, the first one
// is used.
func (s *Server) ensureTokenKey(ctx context.Context) {
	users := s.data.machine.Auth()
	for view := users.View(); view.Enabled() && len(view.Key()) == 0 && ctx.Err() == nil; view = users.View() {
		_, err := s.replica.Propose(ctx, command.Authenticated{Caller: command.Identity{Member: true}, Op: &command.AuthEnable{Key: authn.NewKey()}})
		if err == nil {
			continue
		}
		s.log.Warn("could not create the key that signs tokens: retrying", "error", err.Error())
		ctxtime.Sleep(ctx, publishPause)
	}
}

// etcdProbeTimeout limits the check whether another member runs etcd.
const etcdProbeTimeout = time.Second

// etcdRunsAt reports whether an etcd of the cluster runs at a peer URL. Keelson also serves /members there. But only an
// etcd has the path /raft, which allows no method but POST.
func (d *peerListeners) etcdRunsAt(ctx context.Context, peerURL string, cluster uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, etcdProbeTimeout)
	defer cancel()
	ask := func(path string) (status int, of string) {
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, peerURL+path, nil)
		if err != nil {
			return 0, ""
		}
		answer, err := d.client.Do(r)
		if err != nil {
			return 0, ""
		}
		_ = answer.Body.Close()
		return answer.StatusCode, answer.Header.Get("X-Etcd-Cluster-ID")
	}
	if status, _ := ask("/raft"); status != http.StatusMethodNotAllowed {
		return false
	}
	_, of := ask("/members")
	return of == hex(cluster)
}
