package mvcc

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/storage"
	"github.com/keelson-db/keelson/internal/testing/storagetest"
)

// scenario runs a scenario from testdata: commands are the input, their results the output.
//
//	put k v [lease=n] | del k [end]     one command each
//	txn                                 all its lines form one command
//	range k [end] [rev= limit= sort= by= keys count minmod= ...]
//	compact n | gc [max=n] | rows    rows prints the number of stored rows
//	since n [max=n]                     history with previous records
//	view name | at name range ... | close name
//	flush | reopen | crash
type scenario struct {
	fixture
	disk  storagetest.Disk
	views map[string]*View
}

func TestScenarios(t *testing.T) {
	storagetest.OnEachStore(t, func(t *testing.T, disk storagetest.Disk) {
		datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
			s := &scenario{fixture: fixture{t: t}, disk: disk.Empty(), views: map[string]*View{}}
			s.open()
			datadriven.RunTest(t, path, s.run)
			_ = s.engine.Close()
		})
	})
}

func (s *scenario) open() {
	e, err := s.disk.Open(storage.Options{})
	if err != nil {
		s.t.Fatal(err)
	}
	s.engine = e
	if s.store, err = Open(e, Options{}); err != nil {
		s.t.Fatal(err)
	}
}

func (s *scenario) run(t *testing.T, d *datadriven.TestData) string {
	s.t = t
	var out strings.Builder
	switch d.Cmd {
	case "txn":
		s.group(func(w *Writer) { s.runTx(w, strings.Split(strings.TrimSpace(d.Input), "\n"), &out) })
	case "do":
		for line := range strings.SplitSeq(strings.TrimSpace(d.Input), "\n") {
			s.runLine(line, &out)
		}
	default:
		t.Fatalf("unknown command %s", d.Cmd)
	}
	return out.String()
}

// runTx runs lines as one command.
func (s *scenario) runTx(w *Writer, lines []string, out *strings.Builder) {
	tx := w.NewTx()
	for _, line := range lines {
		f := strings.Fields(line)
		switch f[0] {
		case "put":
			prev := tx.Put([]byte(unescape(f[1])), []byte(f[2]), int64(intArg(f, "lease")))
			if prev != nil {
				fmt.Fprintf(out, "replaced version %d of %q\n", prev.Version, prev.Key())
			}
		case "del":
			deleted := tx.Delete([]byte(unescape(f[1])), rangeEnd(f))
			fmt.Fprintf(out, "deleted %d\n", len(deleted))
		case "range":
			res, err := tx.Range(parseQuery(f))
			printResult(s.t, out, res, err)
		}
	}
	if !tx.Changed() {
		tx.Abort()
	} else {
		fmt.Fprintf(out, "revision %d\n", tx.End())
	}
}

func (s *scenario) check(err error) {
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *scenario) runLine(line string, out *strings.Builder) {
	f := strings.Fields(line)
	switch f[0] {
	case "put", "del":
		s.group(func(w *Writer) { s.runTx(w, []string{line}, out) })
	case "range":
		v := s.store.View()
		defer v.Close()
		res, err := v.Range(context.Background(), parseQuery(f))
		printResult(s.t, out, res, err)
	case "view":
		s.views[f[1]] = s.store.View()
	case "at":
		res, err := s.views[f[1]].Range(context.Background(), parseQuery(f[2:]))
		printResult(s.t, out, res, err)
	case "close":
		s.views[f[1]].Close()
	case "compact":
		s.group(func(w *Writer) { fmt.Fprintln(out, "compact:", w.Compact(Rev(atoi(f[1])))) })
	case "gc":
		n := intArg(f, "max")
		if n == 0 {
			n = 1000
		}
		ctx, cancel := context.WithCancel(context.Background())
		cancel() // the test does not wait for open views
		removed, done, err := s.store.GC(ctx, n)
		fmt.Fprintf(out, "removed %d, done %v, error %v\n", removed, done, err)
	case "rows":
		fmt.Fprintln(out, s.rows(), "rows")
	case "since":
		s.printEvents(f, out)
	case "leased":
		s.store.Leased(func(key string, lease int64) bool { fmt.Fprintf(out, "%q on %d\n", key, lease); return true })
	case "flush":
		s.check(s.engine.Flush())
	case "reopen", "crash":
		disk := s.disk
		if f[0] == "crash" {
			disk = disk.Crash(nil)
		}
		_ = s.engine.Close()
		s.disk = disk
		s.open()
		st := s.store.Stats()
		fmt.Fprintf(out, "revision %d, compacted %d, collected %d, keys %d\n", st.Rev, st.CompactRev, st.GCRev, st.Keys)
	default:
		s.t.Fatalf("unknown line %q", line)
	}
}

func (s *scenario) printEvents(f []string, out *strings.Builder) {
	n := intArg(f, "max")
	if n == 0 {
		n = 1000
	}
	events, upTo, err := s.store.EventsAfter(Rev(atoi(f[1])), n, nil)
	if err != nil {
		fmt.Fprintln(out, err)
		return
	}
	for _, e := range events {
		frame, err := s.store.Frame(e, true)
		s.check(err)
		var resp etcdserverpb.WatchResponse
		s.check(proto.Unmarshal(frame, &resp))
		ev := resp.Events[0]
		fmt.Fprintf(out, "%d.%d %s %s", e.Pos.Rev, e.Pos.Sub, ev.Type, formatKeyValue(ev.Kv))
		if e.Create() {
			out.WriteString(" new")
		}
		if ev.PrevKv != nil {
			fmt.Fprintf(out, " was %s", formatKeyValue(ev.PrevKv))
		}
		out.WriteString("\n")
	}
	fmt.Fprintln(out, "up to", upTo)
}

func formatKeyValue(kv *mvccpb.KeyValue) string {
	return fmt.Sprintf("%q=%q c%d m%d v%d l%d", kv.Key, kv.Value, kv.CreateRevision, kv.ModRevision, kv.Version, kv.Lease)
}

func printResult(t testing.TB, out *strings.Builder, res *RangeResult, err error) {
	if err != nil {
		fmt.Fprintln(out, err)
		return
	}
	for _, kv := range decodeResult(t, res).Kvs {
		fmt.Fprintln(out, formatKeyValue(kv))
	}
	fmt.Fprintf(out, "count %d more %v revision %d\n", res.Count, res.More, res.Rev)
}

// unescape replaces \0 with a zero byte.
func unescape(s string) string { return strings.ReplaceAll(s, `\0`, "\x00") }

func rangeEnd(f []string) []byte {
	if len(f) > 2 && !strings.Contains(f[2], "=") {
		return []byte(unescape(f[2]))
	}
	return nil
}

func atoi(s string) (n int) {
	_, _ = fmt.Sscan(s, &n)
	return n
}

func intArg(f []string, name string) int {
	for _, w := range f {
		if v, ok := strings.CutPrefix(w, name+"="); ok {
			return atoi(v)
		}
	}
	return 0
}

func parseQuery(f []string) RangeQuery {
	q := RangeQuery{
		Key: []byte(unescape(f[1])), End: rangeEnd(f), Rev: Rev(intArg(f, "rev")), Limit: int64(intArg(f, "limit")),
		Sort: Sort(intArg(f, "sort")), Target: Target(intArg(f, "by")), MaxBytes: int64(intArg(f, "bytes")),
		MinMod: Rev(intArg(f, "minmod")), MaxMod: Rev(intArg(f, "maxmod")),
		MinCreate: Rev(intArg(f, "mincreate")), MaxCreate: Rev(intArg(f, "maxcreate")),
	}
	q.KeysOnly, q.CountOnly = intArg(f, "keys") == 1, intArg(f, "count") == 1
	return q
}
