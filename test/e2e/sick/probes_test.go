package sick

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/test/harness"
)

const (
	// probeTimeout is the time that a probe may take, the same as a call of the load.
	probeTimeout = 5 * time.Second
	// probeTries is how often in a row a probe must be wrong to count as wrong. The kubelet acts after as many.
	probeTries = 3
)

// persists returns the last error of a check that fails several times in a row, or else nil.
func persists(tries int, check func() error) (err error) {
	for range tries {
		if err = check(); err == nil {
			break
		}
	}
	return err
}

// probe requests /readyz or /livez.
func (m *machine) probe(path string) error {
	client := http.Client{Timeout: probeTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get(m.probeURL + path)
	if err != nil {
		return fmt.Errorf("%s: %w", m.Name, err)
	}
	defer resp.Body.Close()
	if body, _ := io.ReadAll(resp.Body); resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s of %s: %s", path, m.Name, body)
	}
	return nil
}

// serve writes and reads through this member alone, without retries.
func (m *machine) serve(t *testing.T) error {
	conn := m.Conn(t)
	defer conn.Close()
	ctx, cancel := context.WithTimeout(t.Context(), probeTimeout)
	defer cancel()
	kv, key := pb.NewKVClient(conn), []byte("probe")
	if _, err := kv.Put(ctx, &pb.PutRequest{Key: key, Value: key}); err != nil {
		return err
	}
	_, err := kv.Range(ctx, &pb.RangeRequest{Key: key})
	return err
}

// state returns what the member says about itself.
func (m *machine) state() state {
	err := m.probe("/readyz")
	switch {
	case m.Proc().Exited():
		return exited
	case err != nil:
		return notReady
	}
	return serving
}

// checkProbes compares the probes of all members with the truth, and returns the state of the sick one.
func (m *machine) checkProbes(t *testing.T, r *result, s sickness) (now state) {
	r.check(readyzTrue, persists(probeTries, func() error {
		now = m.state()
		if now != serving {
			return nil
		}
		if err := m.serve(t); err != nil {
			now = failing
			return fmt.Errorf("%s is ready, but: %w", m.Name, err)
		}
		return nil
	}))
	r.check(livezTrue, persists(probeTries, func() error {
		if s.frozen || m.Proc().Exited() {
			return nil // nothing can answer
		}
		return m.probe("/livez")
	}))
	for _, other := range m.others() {
		r.check(readyzTrue, persists(probeTries, func() error { return other.probe("/readyz") }))
		r.check(livezTrue, persists(probeTries, func() error { return other.probe("/livez") }))
	}
	return now
}

// checkWell returns an error unless the member is ready, serves the right data, and the cluster has its old shape.
func (m *machine) checkWell(t *testing.T) error {
	if err := m.probe("/readyz"); err != nil {
		return err
	}
	if err := m.serve(t); err != nil {
		return err
	}
	conn := m.Conn(t)
	defer conn.Close()
	list, err := pb.NewClusterClient(conn).MemberList(harness.Ctx(t), &pb.MemberListRequest{Linearizable: true})
	if err != nil {
		return err
	}
	voting := 0
	for _, member := range list.Members {
		if !member.IsLearner {
			voting++
		}
	}
	if voting != voters || len(list.Members) != len(m.cluster.Members) {
		return fmt.Errorf("the members are %v", list.Members)
	}
	return m.cluster.checkStock(t, pb.NewKVClient(conn))
}

// checkStock reads the keys that never change.
func (c *cluster) checkStock(t *testing.T, kv pb.KVClient) error {
	request := &pb.RangeRequest{Key: []byte(stockPrefix), RangeEnd: []byte(stockPrefix + "\xff")}
	all, err := kv.Range(harness.Ctx(t), request)
	if err != nil {
		return err
	}
	for _, got := range all.Kvs {
		if want, written := c.stock[string(got.Key)]; !written || string(got.Value) != want {
			return fmt.Errorf("it serves a value of %s that the cluster does not have", got.Key)
		}
	}
	if len(all.Kvs) != len(c.stock) {
		return errors.New("it lacks keys")
	}
	return nil
}
