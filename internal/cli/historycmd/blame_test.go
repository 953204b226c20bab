package historycmd

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/testing/clitest"
)

// keyVersion returns a version of the key k by an author who is named after the revision.
func keyVersion(rev int64, value string) *keelsonpb.Version {
	return &keelsonpb.Version{
		Kv:     &mvccpb.KeyValue{Key: []byte("k"), Value: []byte(value), ModRevision: rev},
		TimeMs: 1_800_000_000_000 + rev, Author: fmt.Sprint("author", rev), Address: "10.0.0.7",
	}
}

func TestBlameFindsTheChangeOfEachLine(t *testing.T) {
	deleted := keyVersion(4, "")
	deleted.Deleted = true
	for name, c := range map[string]struct {
		versions []*keelsonpb.Version // oldest first
		want     string
	}{
		"one version":         {[]*keelsonpb.Version{keyVersion(2, "a\nb\n")}, "a 2, b 2"},
		"no newline":          {[]*keelsonpb.Version{keyVersion(2, "a\nb"), keyVersion(3, "a\nb\nc")}, "a 2, b 3, c 3"},
		"inserted and moved":  {[]*keelsonpb.Version{keyVersion(2, "a\nb\nc\n"), keyVersion(3, "x\na\nb\nc\n"), keyVersion(4, "x\nb\ny\nc\n")}, "x 3, b 2, y 4, c 2"},
		"changed back":        {[]*keelsonpb.Version{keyVersion(2, "a\n"), keyVersion(3, "b\n"), keyVersion(5, "a\n")}, "a 5"},
		"deleted in between":  {[]*keelsonpb.Version{keyVersion(2, "a\n"), deleted, keyVersion(5, "a\nb\n"), keyVersion(6, "a\nc\n")}, "a 5, c 6"},
		"binary":              {[]*keelsonpb.Version{keyVersion(2, "\xff")}, ""},
		"empty":               {[]*keelsonpb.Version{keyVersion(2, "")}, ""},
		"replaced completely": {[]*keelsonpb.Version{keyVersion(2, "a\nb\n"), keyVersion(3, "c\nd\n")}, "c 3, d 3"},
	} {
		slices.Reverse(c.versions)
		b := newLineBlamer(c.versions[0])
		for _, v := range c.versions[1:] {
			if !b.add(v) {
				break
			}
		}
		var got []string
		for _, l := range b.lines {
			got = append(got, fmt.Sprint(l.text, " ", l.change.Kv.ModRevision))
		}
		if text := strings.Join(got, ", "); text != c.want {
			t.Errorf("%s: %s, want %s", name, text, c.want)
		}
	}
}

// fakeHistory has versions of the key k, none of keys that begin with "gone", and one of each of many other keys. The key
// private needs a login. It answers every undo with the same plan.
type fakeHistory struct {
	keelsonpb.UnimplementedHistoryServer
	pb.UnimplementedKVServer
	k    []*keelsonpb.Version // newest first
	plan *keelsonpb.UndoResponse
}

// start returns the address of the server.
func (f *fakeHistory) start(t *testing.T) string {
	t.Helper()
	return clitest.Serve(t, func(g *grpc.Server) {
		keelsonpb.RegisterHistoryServer(g, f)
		pb.RegisterKVServer(g, f)
	})
}

func (f *fakeHistory) Undo(context.Context, *keelsonpb.UndoRequest) (*keelsonpb.UndoResponse, error) {
	return f.plan, nil
}

func (f *fakeHistory) Versions(_ context.Context, r *keelsonpb.VersionsRequest) (*keelsonpb.VersionsResponse, error) {
	out := new(keelsonpb.VersionsResponse)
	switch {
	case strings.HasPrefix(string(r.Key), "gone"):
		return out, nil
	case string(r.Key) == "private":
		return nil, rpctypes.ErrGRPCUserEmpty
	}
	if string(r.Key) != "k" {
		v := keyVersion(9, "")
		v.Kv.Key = r.Key
		out.Versions = append(out.Versions, v)
		return out, nil
	}
	for _, v := range f.k {
		if r.Before == 0 || v.Kv.ModRevision < r.Before {
			if out.More = len(out.Versions) == int(r.Limit); out.More {
				break
			}
			out.Versions = append(out.Versions, v)
		}
	}
	return out, nil
}

// Changes returns the last version of k up to r.To. Nothing is known about revisions before the oldest version.
func (f *fakeHistory) Changes(_ context.Context, r *keelsonpb.ChangesRequest) (*keelsonpb.ChangesResponse, error) {
	if r.From < f.k[len(f.k)-1].Kv.ModRevision {
		return nil, rpctypes.ErrGRPCCompacted
	}
	out := new(keelsonpb.ChangesResponse)
	for _, v := range f.k {
		if v.Kv.ModRevision > r.From && v.Kv.ModRevision <= r.To {
			out.Changes = append(out.Changes, &keelsonpb.Change{Key: v.Kv.Key, After: v})
			break
		}
	}
	return out, nil
}

func (f *fakeHistory) Range(_ context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	out := &pb.RangeResponse{Header: &pb.ResponseHeader{Revision: 10_000}}
	for i := range r.Limit {
		out.Kvs = append(out.Kvs, &mvccpb.KeyValue{Key: fmt.Appendf(nil, "%s%03d", r.Key, i)})
	}
	return out, nil
}

func TestBlameCommand(t *testing.T) {
	t.Setenv("TZ", "UTC")
	f := new(fakeHistory)
	value := "first\n"
	for i := range int64(3 * blamePage) {
		value += fmt.Sprintf("line\t%d\n", i)
		f.k = append(f.k, keyVersion(i+2, value))
	}
	slices.Reverse(f.k)
	endpoint := "--endpoints=" + f.start(t)
	code, out, errs := clitest.Run(t, Commands, "blame k "+endpoint)
	lines := strings.Split(out, "\n")
	if code != 0 || len(lines) != 3*blamePage+3 || !strings.HasPrefix(lines[0], "REVISION") {
		t.Fatalf("exit code %d, %d lines, %s\n%s", code, len(lines), errs, lines[0])
	}
	for i, want := range map[int]string{1: "author2, 10.0.0.7 first", 2: "author2, 10.0.0.7 line 0", 3 * blamePage: "author150, 10.0.0.7 line 148"} {
		if fields := strings.Fields(lines[i]); strings.Join(fields[3:], " ") != want {
			t.Errorf("line %d: %s", i, lines[i])
		}
	}
	_, out, _ = clitest.Run(t, Commands, "blame --prefix p --limit=100 -o json "+endpoint)
	lines = strings.Split(out, "\n")
	if want := `{"key":"p007","revision":9,"time":"2027-01-15T08:00:00.009Z","author":"author9","address":"10.0.0.7"}`; len(lines) != 101 || lines[7] != want {
		t.Errorf("%d lines, the eighth is %s", len(lines), lines[7])
	}
	if _, out, _ = clitest.Run(t, Commands, "blame --prefix \xff --limit=1 -o json "+endpoint); !strings.HasPrefix(out, `{"key_base64":"/zAwMA==","revision":9,`) {
		t.Errorf("a key that is no text: %s", out)
	}
	// A key may be deleted, with its history, before its last change is read.
	if code, out, errs = clitest.Run(t, Commands, "blame --prefix gone --limit=2 "+endpoint); code != 0 || !strings.Contains(out, "no such keys") {
		t.Errorf("exit code %d\n%s%s", code, out, errs)
	}
}

func TestBlameNamesTheManagersOfARealPod(t *testing.T) {
	const writtenMs = 1798245567_000 // the time in the pod's managedFields
	f := new(fakeHistory)
	for _, i := range []int64{1, 0} {
		pod, err := os.ReadFile(fmt.Sprintf("../../../test/tools/bench/objects/pod-%d.pb", i))
		if err != nil {
			t.Fatal(err)
		}
		v := keyVersion(i+2, string(pod))
		v.Kv.Version, v.TimeMs = i+1, writtenMs
		f.k = append(f.k, v)
	}
	_, out, errs := clitest.Run(t, Commands, "blame k --endpoints="+f.start(t))
	for _, want := range []string{"author2, 10.0.0.7 for kube-controller-manager", "author3, 10.0.0.7 for kubelet"} {
		if !strings.Contains(out, want) {
			t.Errorf("%q is not in\n%s%s", want, out, errs)
		}
	}
}
