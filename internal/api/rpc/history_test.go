package rpc

import (
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

// revisionOf returns the current revision.
func (w *authFixture) revisionOf(t *testing.T) int64 {
	t.Helper()
	out, err := w.kv.Range(w.as(root), &pb.RangeRequest{Key: keyK})
	if err != nil {
		t.Fatal(err)
	}
	return out.Header.Revision
}

// TestUndoNeedsPermissions undoes changes of three keys as every user. A preview shows values, so it needs the same.
func TestUndoNeedsPermissions(t *testing.T) {
	w := newAuthFixture(t, nil)
	history := keelsonpb.NewHistoryClient(w.conn)
	for key, may := range map[string]requiredPermission{"k": readWriteRange, "l": readWriteRange, "secret": rootOnly} {
		for _, preview := range []bool{true, false} {
			w.must(t, &pb.PutRequest{Key: []byte(key), Value: []byte("good")})
			for _, who := range testUsers() {
				w.must(t, &pb.PutRequest{Key: []byte(key), Value: []byte("bad")})
				out, err := history.Undo(w.as(who), &keelsonpb.UndoRequest{First: w.revisionOf(t), DryRun: preview})
				if allowed := err == nil; allowed != may.allows(who) || allowed && (len(out.Keys) != 1 || out.Done == preview) {
					t.Errorf("undo a change of %s as %s, preview %v: %v, %v", key, who, preview, out, err)
				}
				w.must(t, &pb.PutRequest{Key: []byte(key), Value: []byte("good")})
			}
		}
	}
}

// TestUndoRevealsNothing undoes a change of a secret key that has its old value again. That this needs no undo is a secret too.
func TestUndoRevealsNothing(t *testing.T) {
	w := newAuthFixture(t, nil)
	for _, value := range []string{"good", "bad", "good"} {
		w.must(t, &pb.PutRequest{Key: keySecret, Value: []byte(value)})
	}
	for _, who := range testUsers() {
		out, err := keelsonpb.NewHistoryClient(w.conn).Undo(w.as(who), &keelsonpb.UndoRequest{First: w.revisionOf(t) - 1, DryRun: true})
		if (err == nil) != rootOnly.allows(who) {
			t.Errorf("as %s: %v, %v", who, out, err)
		}
	}
}

// TestUndoOverwritesNoConcurrentChange changes a key after an undo was planned and before its transaction.
func TestUndoOverwritesNoConcurrentChange(t *testing.T) {
	var undoQuota quotaFunc
	f := newFixture(t, func(d *Deps) { d.Space = &undoQuota })
	put := func(value string) int64 {
		out, err := f.kv.Put(t.Context(), &pb.PutRequest{Key: keyK, Value: []byte(value)})
		if err != nil {
			t.Fatal(err)
		}
		return out.Header.Revision
	}
	put("good")
	bad := put("bad")
	changed := false
	undoQuota = func() { // is asked between the plan and the transaction
		if !changed {
			changed = true
			put("mended")
		}
	}
	out, err := keelsonpb.NewHistoryClient(f.conn).Undo(t.Context(), &keelsonpb.UndoRequest{First: bad})
	if err != nil || out.Done || len(out.Keys) != 1 || !out.Keys[0].ChangedSince {
		t.Errorf("%v, %v", out, err)
	}
	now, err := f.kv.Range(t.Context(), &pb.RangeRequest{Key: keyK})
	if err != nil || string(now.Kvs[0].Value) != "mended" {
		t.Errorf("%v, %v", now, err)
	}
}

// quotaFunc is a Quota that admits everything.
type quotaFunc func()

func (q *quotaFunc) Admit(int64) error {
	if *q != nil {
		(*q)()
	}
	return nil
}

func TestUndoNamesItsLimit(t *testing.T) {
	f := newFixture(t, func(d *Deps) { d.MaxRequestBytes = 1000 })
	var last int64
	for _, value := range []string{strings.Repeat("x", 600), "small"} {
		for _, key := range []string{"a", "b"} {
			out, err := f.kv.Put(t.Context(), &pb.PutRequest{Key: []byte(key), Value: []byte(value)})
			if err != nil {
				t.Fatal(err)
			}
			last = out.Header.Revision
		}
	}
	history := keelsonpb.NewHistoryClient(f.conn)
	_, err := history.Undo(t.Context(), &keelsonpb.UndoRequest{First: last - 1, Last: last})
	if status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), "--max-request-bytes") {
		t.Errorf("restore more than a transaction holds: %v", err)
	}
	for _, key := range []string{"a", "b"} { // as the error advises
		if out, err := history.Undo(t.Context(), &keelsonpb.UndoRequest{First: last - 1, Last: last, Key: []byte(key)}); err != nil || !out.Done {
			t.Errorf("undo %s: %v, %v", key, out, err)
		}
	}
}
