package server

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/config"
)

// emptyVolume is a file system that reports a size, all of it free.
type emptyVolume struct {
	vfs.FS
	bytes uint64
}

func (v emptyVolume) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{TotalBytes: v.bytes, AvailBytes: v.bytes}, nil
}

func TestQuotaFollowsTheVolume(t *testing.T) {
	disk := vfs.NewMem()
	for _, c := range []struct {
		volume vfs.FS
		want   int64
	}{{emptyVolume{disk, 11 << 30}, 4 << 30}, {emptyVolume{disk, 67 << 30}, 32 << 30}, {disk, config.DefaultQuotaBytes}} {
		s := startServer(t, c.volume, "--quota-backend-bytes=auto")
		status, err := pb.NewMaintenanceClient(s.conn).Status(t.Context(), &pb.StatusRequest{})
		if err != nil || status.GetDbSizeQuota() != c.want {
			t.Errorf("the quota is %d, want %d: %v", status.GetDbSizeQuota(), c.want, err)
		}
		if s.jobs.quota.Admit(c.want/2) != nil || s.jobs.quota.LowSpace() {
			t.Errorf("half of a quota of %d bytes is refused", c.want)
		}
		if err := s.shutDown(t); err != nil {
			t.Fatal(err)
		}
	}
}
