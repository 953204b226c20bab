package sick

import (
	"encoding/json"
	"fmt"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/test/harness"
)

// moment is a revision, with the hash that the cluster had there.
type moment struct {
	Revision int64
	Hash     uint32
}

// claimBackup waits until the member claims that the backup has the present moment, and returns that.
func (m *machine) claimBackup(t *testing.T) (moment, error) {
	if !onKeelson() {
		return moment{}, nil
	}
	conn := m.Conn(t)
	defer conn.Close()
	hash, err := pb.NewMaintenanceClient(conn).HashKV(harness.Ctx(t), &pb.HashKVRequest{})
	if err != nil {
		return moment{}, fmt.Errorf("hash of %s: %w", m.Name, err)
	}
	if out := m.cluster.command(t, m, "backup", "now", "--wait", "30s"); out.Code != 0 {
		return moment{}, fmt.Errorf("backup now: %s", out.Err)
	}
	return moment{hash.HashRevision, hash.Hash}, nil
}

// checkBackup restores the present moment as soon as the member claims it.
func (m *machine) checkBackup(t *testing.T) error {
	now, err := m.claimBackup(t)
	if err != nil {
		return err
	}
	return m.cluster.restore(t, now)
}

// restore restores a moment for a trial, and compares the result.
func (c *cluster) restore(t *testing.T, want moment) error {
	out := keelson(t, "backup", "verify", "file://"+c.backupDir, "--encryption-key=file://"+c.keyFile,
		"--revision", fmt.Sprint(want.Revision), "-o", "json")
	var got moment
	if err := json.Unmarshal([]byte(out.Out), &got); err != nil || out.Code != 0 || got != want {
		return fmt.Errorf("restored %+v instead of %+v: %s", got, want, out.Err)
	}
	return nil
}
