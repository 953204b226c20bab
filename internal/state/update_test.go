package state

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

const anySize = 1 << 20

func guardedUpdate(key string, mod int64, value []byte) *pb.TxnRequest {
	return (&command.Update{Key: []byte(key), Mod: mod, Get: true}).Txn(value)
}

// throughTheLog returns an operation as another member decodes it, and its size.
func (f *fixture) throughTheLog(op command.Op) (decoded command.Op, size int) {
	entry, err := command.AppendEncoded([]byte{command.FormatV1}, command.Command{Op: op})
	f.must(err)
	f.must(command.Split(entry, func(e command.Encoded) bool {
		decoded, err = e.Decode()
		return true
	}))
	f.must(err)
	return decoded, len(entry)
}

// Several updates are shrunk on the same state and then applied, so that some have lost against others.
func TestUpdatesActLikeTheirTransactions(t *testing.T) {
	whole, shrunk := newFixture(t, vfs.NewMem(), mvcc.Options{}), newFixture(t, vfs.NewMem(), mvcc.Options{})
	source := rand.NewChaCha8([32]byte{})
	r, object := rand.New(source), make([]byte, 6000)
	_, _ = source.Read(object)
	var wholeBytes, shrunkBytes, lost int
	for round := range 200 {
		view := shrunk.m.KV().View()
		var asked, proposed []command.Op
		for range 3 {
			key := []byte{byte('a' + r.IntN(4))}
			var op command.Op = &pb.PutRequest{Key: key, Value: object}
			old, mod, exists, err := view.CurrentValue(key)
			shrunk.must(err)
			if exists {
				at := r.IntN(len(old) - 100)
				u := command.Update{Key: key, Mod: int64(mod), Get: r.IntN(2) == 0, Lease: int64(r.IntN(20) / 19)}
				op = by("", "", "10.0.0.1", u.Txn(slices.Concat(old[:at], fmt.Append(nil, r.Uint64()), old[at+r.IntN(40):])))
			}
			if r.IntN(50) == 0 {
				op = &pb.DeleteRangeRequest{Key: key}
			}
			decoded, size := shrunk.throughTheLog(shrunk.m.Shrink(op, anySize))
			_, wholeSize := whole.throughTheLog(op)
			asked, proposed, shrunkBytes, wholeBytes = append(asked, op), append(proposed, decoded), shrunkBytes+size, wholeBytes+wholeSize
		}
		view.Close()
		want := whole.applyGroup(asked...)
		for i, got := range shrunk.applyGroup(proposed...) {
			a, _ := got.Response.(*pb.TxnResponse)
			b, _ := want[i].Response.(*pb.TxnResponse)
			if got.Rev != want[i].Rev || !errors.Is(got.Err, want[i].Err) || !proto.Equal(a, b) {
				t.Fatalf("round %d: %.200s, want %.200s", round, formatResult(got), formatResult(want[i]))
			}
			if a != nil && !a.Succeeded {
				lost++
			}
		}
		if round%50 == 49 { // the bases are then read from the engine
			shrunk.must(shrunk.engine.Flush())
			shrunk.restart(shrunk.disk)
		}
	}
	if lost == 0 || shrunkBytes > wholeBytes/4 {
		t.Errorf("%d updates lost against others; the log has %d bytes instead of %d", lost, shrunkBytes, wholeBytes)
	}
}

func TestWhatIsNotShrunk(t *testing.T) {
	f := newFixture(t, vfs.NewMem(), mvcc.Options{})
	value := []byte(strings.Repeat("a value ", 100))
	mod := int64(f.applyOne(&pb.PutRequest{Key: []byte("k"), Value: value}).Rev)
	if _, ok := f.m.Shrink(guardedUpdate("k", mod, value), anySize).(*command.Update); !ok {
		t.Fatal("the plain update is not shrunk")
	}
	put := func(r *pb.TxnRequest) *pb.PutRequest { return r.Success[0].GetRequestPut() }
	for name, change := range map[string]func(r *pb.TxnRequest){
		"stale":          func(r *pb.TxnRequest) { r.Compare[0].TargetUnion = &pb.Compare_ModRevision{ModRevision: mod + 1} },
		"not equal":      func(r *pb.TxnRequest) { r.Compare[0].Result = pb.Compare_NOT_EQUAL },
		"another target": func(r *pb.TxnRequest) { r.Compare[0].Target = pb.Compare_CREATE },
		"a range":        func(r *pb.TxnRequest) { r.Compare[0].RangeEnd = []byte("l") },
		"another key":    func(r *pb.TxnRequest) { put(r).Key = []byte("l") },
		"previous value": func(r *pb.TxnRequest) { put(r).PrevKv = true },
		"same lease":     func(r *pb.TxnRequest) { put(r).IgnoreLease = true },
		"small":          func(r *pb.TxnRequest) { put(r).Value = value[:minDeltaValueBytes-1] },
		"unrelated":      func(r *pb.TxnRequest) { put(r).Value = make([]byte, 800) },
		"too large":      func(r *pb.TxnRequest) { put(r).Value = bytes.Repeat(value, anySize/len(value)+1) },
		"keys only":      func(r *pb.TxnRequest) { r.Failure[0].GetRequestRange().KeysOnly = true },
		"else a put":     func(r *pb.TxnRequest) { r.Failure = r.Success },
	} {
		r := guardedUpdate("k", mod, value)
		change(r)
		if f.m.Shrink(r, anySize) != command.Op(r) {
			t.Errorf("%s: shrunk", name)
		}
	}
	f.m.level.Store(command.Deltas - 1)
	if r := guardedUpdate("k", mod, value); f.m.Shrink(r, anySize) != command.Op(r) {
		t.Error("shrunk for a cluster that has older members")
	}
}

func TestUpdateOfAnotherBaseFails(t *testing.T) {
	damaged, healthy := newFixture(t, vfs.NewMem(), mvcc.Options{}), newFixture(t, vfs.NewMem(), mvcc.Options{})
	right, wrong := bytes.Repeat([]byte("right"), 100), bytes.Repeat([]byte("wrong"), 100)
	mod := healthy.applyOne(&pb.PutRequest{Key: []byte("k"), Value: right}).Rev
	damaged.applyOne(&pb.PutRequest{Key: []byte("k"), Value: wrong})
	got := healthy.applyOne(damaged.m.Shrink(guardedUpdate("k", int64(mod), append(wrong, '!')), anySize))
	if !errors.Is(got.Err, ErrBaseDiffers) || got.Rev != mod {
		t.Errorf("%s, want ErrBaseDiffers and no new revision", formatResult(got))
	}
}
