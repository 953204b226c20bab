package state

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/keelson-db/keelson/internal/state/mvcc"
	"github.com/keelson-db/keelson/internal/testing/storagetest"
)

// TestScenarios runs the scenarios in testdata. A block "do" applies each command as a group of its own, a block
// "group" applies all of them as one group; script documents the commands. Other lines in "do":
//
//	range ...           the published state
//	leases | members | applied | counts | rights
//	history n           the changes after revision n
//	flush | reopen | crash | replay
//
// A block "read" executes transactions on a view.
func TestScenarios(t *testing.T) {
	storagetest.OnEachStore(t, func(t *testing.T, disk storagetest.Disk) {
		datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
			s := &scenario{fixture: newFixtureOn(t, disk.Empty(), mvcc.Options{})}
			datadriven.RunTest(t, path, s.run)
		})
	})
}

// scenario runs a scenario from testdata.
type scenario struct{ *fixture }

func (s *scenario) run(t *testing.T, d *datadriven.TestData) string {
	s.t = t
	var out strings.Builder
	lines := newScript(t, d.Input)
	switch d.Cmd {
	case "do":
		for len(lines.lines) > 0 {
			if !s.inspect(lines, &out) {
				printResult(&out, s.applyOne(lines.op()))
			}
		}
	case "group":
		s.applyTogether(lines, &out)
	case "read":
		for len(lines.lines) > 0 {
			s.read(lines, &out)
		}
	default:
		d.Fatalf(t, "unknown block %s", d.Cmd)
	}
	return out.String()
}

func (s *scenario) applyTogether(lines *script, out *strings.Builder) {
	before := s.m.KV().Stats().Rev
	s.m.Begin()
	for len(lines.lines) > 0 {
		op := lines.op()
		s.append(op)
		r, err := s.m.Apply(op)
		s.must(err)
		printResult(out, r)
	}
	if now := s.m.KV().Stats().Rev; now != before {
		s.t.Fatalf("revision %d is visible before the group of it was committed", now)
	}
	s.must(s.m.Commit(s.lastPosition()))
}

func (s *scenario) read(lines *script, out *strings.Builder) {
	view := s.m.KV().View()
	defer view.Close()
	head := lines.lines[0]
	lines.lines = lines.lines[1:]
	a, _, err := ReadTxn(s.t.Context(), view, lines.txn(indent(head)))
	if err != nil {
		fmt.Fprintf(out, "error: %v\n", err)
		return
	}
	fmt.Fprintf(out, "revision %d", view.Rev())
	printTxn(out, a, "  ")
}

// inspect executes the next line if it is not a command, and reports whether it was one of these.
func (s *scenario) inspect(lines *script, out *strings.Builder) bool {
	f := strings.Fields(lines.lines[0])
	switch f[0] {
	case "range":
		view := s.m.KV().View()
		defer view.Close()
		result, err := view.Range(s.t.Context(), Query(lines.query(parseArgs(f[1:]))))
		if err != nil {
			fmt.Fprintf(out, "error: %v\n", err)
			break
		}
		a, err := rangeResponse(result)
		s.must(err)
		fmt.Fprintf(out, "revision %d", a.Header.Revision)
		printRange(out, a, "  ")
	case "leases", "members":
		for line := range strings.Lines(s.tablesText()) {
			if strings.HasPrefix(line, strings.TrimSuffix(f[0], "s")) {
				out.WriteString(line)
			}
		}
	case "applied":
		durable, err := s.m.DurableApplied()
		s.must(err)
		st := s.m.KV().Stats()
		fmt.Fprintf(out, "applied %+v, durable %+v, revision %d, compacted %d\n", s.m.Applied(), durable, st.Rev, st.CompactRev)
	case "rights":
		s.printAuth(out)
	case "counts":
		fmt.Fprintf(out, "%+v\n", s.m.ResetCounts())
	case "history":
		s.history(mvcc.Rev(lines.number(f[1])), out)
	case "flush":
		s.must(s.engine.Flush())
	case "reopen":
		s.restart(s.disk)
	case "crash":
		s.restart(s.disk.Crash(nil))
	case "replay":
		fmt.Fprintf(out, "%d commands again\n", s.unapplied())
		s.must(s.fixture.replay(func() int { return 2 }))
	default:
		return false
	}
	lines.lines = lines.lines[1:]
	return true
}

func (s *scenario) history(after mvcc.Rev, out *strings.Builder) {
	events, _, err := s.m.KV().EventsAfter(after, 1000, nil)
	if err != nil {
		fmt.Fprintf(out, "error: %v\n", err)
		return
	}
	for _, e := range events {
		fmt.Fprintf(out, "%d.%d %s %q\n", e.Pos.Rev, e.Pos.Sub, map[bool]string{false: "put", true: "del"}[e.Delete], e.Key)
	}
}

func formatKeyValue(kv *mvccpb.KeyValue) string {
	text := fmt.Sprintf("%q=%q c%d m%d v%d", kv.Key, kv.Value, kv.CreateRevision, kv.ModRevision, kv.Version)
	if kv.Lease != 0 {
		text += fmt.Sprintf(" lease %d", kv.Lease)
	}
	return text
}
