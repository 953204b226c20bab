package keyrestore

import (
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

// TestLeasesDecideWhatDiffers compares a key with itself in the past. Lease 9 has ended since.
func TestLeasesDecideWhatDiffers(t *testing.T) {
	version := func(value string, lease int64) *keelsonpb.Version {
		return &keelsonpb.Version{Kv: &mvccpb.KeyValue{Key: []byte("k"), Value: []byte(value), Lease: lease}}
	}
	for _, c := range []struct {
		name      string
		now, then *keelsonpb.Version
		differs   bool
		gone      bool
	}{
		{"the same", version("a", 1), version("a", 1), false, false},
		{"deleted", nil, version("a", 1), true, false},
		{"deleted with its lease", nil, version("a", 9), true, true},
		{"created", version("a", 1), nil, true, false},
		{"renewed with another lease", version("a", 2), version("a", 1), false, false},
		{"renewed after the lease had ended", version("a", 2), version("a", 9), false, true},
		{"restored without its lease before", version("a", 0), version("a", 9), false, true},
		{"attached to a lease", version("a", 1), version("a", 0), true, false},
		{"detached from its lease", version("a", 0), version("a", 1), true, false},
		{"another value", version("b", 2), version("a", 9), true, true},
	} {
		p := &Plan{UndoResponse: new(keelsonpb.UndoResponse), granted: map[int64]bool{1: true, 2: true, 9: false}}
		if err := p.add(t.Context(), &keelsonpb.UndoneKey{Key: []byte("k"), Current: c.now, Restored: c.then}); err != nil {
			t.Fatal(err)
		}
		if differs := len(p.Keys) == 1; differs != c.differs || differs && p.Keys[0].LeaseGone != c.gone {
			t.Errorf("%s: %v", c.name, p.Keys)
		}
	}
}

func TestDeletionsComeFirst(t *testing.T) {
	put := &keelsonpb.UndoneKey{Restored: &keelsonpb.Version{Kv: &mvccpb.KeyValue{Key: []byte("a")}}}
	deletion := &keelsonpb.UndoneKey{Key: []byte("b")}
	if got := deletionsFirst([]*keelsonpb.UndoneKey{put, deletion}); got[0] != deletion || got[1] != put {
		t.Errorf("the order is %v", got)
	}
}
