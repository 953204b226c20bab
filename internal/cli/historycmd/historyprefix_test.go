package historycmd

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/testing/clitest"
	"github.com/keelson-db/keelson/internal/testing/nodetest"
)

// TestPrefixHistoryHasEveryChange covers several windows, a compaction, and keys that come and go within a window.
func TestPrefixHistoryHasEveryChange(t *testing.T) {
	addr, client := nodetest.Start(t)
	var want []string
	for i := range 3 * firstWindow {
		key := fmt.Sprint("app/", i/4%5)
		if i%8 < 4 {
			key = fmt.Sprint("app/once", i)
		}
		op := clientv3.OpPut(key, fmt.Sprint(i))
		if i%8 == 7 {
			op = clientv3.OpDelete(key)
		}
		want = append(want, fmt.Sprint(nodetest.Commit(t, client, op, clientv3.OpPut("other", "")), key))
		if i == firstWindow {
			nodetest.Compact(t, client)
		}
	}
	slices.Reverse(want)
	for limit, n := range map[int]int{0: len(want), 1: 1, 6: 6, firstWindow + 9: firstWindow + 9} {
		_, out, errs := clitest.Run(t, Commands, fmt.Sprint("history --prefix app/ -o json --limit ", limit, " --endpoints ", addr))
		var h struct {
			Versions []struct {
				Key      string
				Revision int64 `json:"mod_revision"`
			}
		}
		err := json.Unmarshal([]byte(out), &h)
		var got []string
		for _, v := range h.Versions {
			got = append(got, fmt.Sprint(v.Revision, v.Key))
		}
		if err != nil || !slices.Equal(got, want[:n]) {
			t.Errorf("--limit %d: %v %s\ngot  %v\nwant %v", limit, err, errs, got, want[:n])
		}
	}
	clitest.Scenario{
		{"history --prefix app/ --limit 2", 0, "193 app/2 deleted\n192 app/2 189 → 190\nmore --limit"},
		{"history --prefix none/", cmdline.ExitError, "no key"},
	}.Check(t, Commands, addr)
}

func TestPrefixHistorySaysWhereItEnds(t *testing.T) {
	addr, client := nodetest.Start(t, "--history-retention=0")
	for i := range 9 {
		nodetest.Commit(t, client, clientv3.OpPut("app/a", fmt.Sprint(i)))
		if i == 5 {
			nodetest.Compact(t, client)
		}
	}
	clitest.Scenario{{"history --prefix app/", 0, "10 7 → 8\n8 5 → 6\nnot keep revision 7"}}.Check(t, Commands, addr)
}

func TestUndoOfAKeyLeavesTheRestOfItsTransaction(t *testing.T) {
	addr, client := nodetest.Start(t)
	nodetest.Commit(t, client, clientv3.OpPut("a-1", "old"), clientv3.OpPut("a-10", "old"))
	nodetest.Commit(t, client, clientv3.OpDelete("a-1"), clientv3.OpPut("a-10", "new"))
	clitest.Scenario{
		{"undo a-1 --yes", 0, "0 deleted 0 changed 1 restored\npartial\nRestored 4"},
		{"diff 2", 0, "a-10 old → new"},
		{"history a-1 --limit 1", 0, "4 + old"},
		{"undo none --yes", cmdline.ExitArguments, "nor a key"},
	}.Check(t, Commands, addr)
}
