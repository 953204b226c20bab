package historycmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/keelson-db/keelson/internal/api/kvhttp"
	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// firstWindow is the number of revisions that the history of a prefix searches first. A larger one saves requests for a
// prefix that rarely changes, and reads more than is printed for a busy one.
const firstWindow = 64

// prefixHistory collects the newest changes of the keys with a prefix. It searches ever larger windows of revisions,
// from the newest to the oldest.
type prefixHistory struct {
	key, end []byte
	limit    int64 // 0 means all

	changes []*keelsonpb.Change // one for each version, newest first; an entry beyond the limit means there are more
	unknown [][]byte            // prefixes whose history is incomplete
	keptTo  int64               // if not 0, the server no longer has the changes up to this revision
}

func printPrefixHistory(ctx context.Context, x *cmdline.Connection, prefix string, limit int64) error {
	h := &prefixHistory{limit: limit}
	h.key, h.end = PrefixRange([]string{prefix})
	now, err := callHistory(ctx, x, &keelsonpb.ChangesRequest{Key: h.key, RangeEnd: h.end, Touched: true},
		keelsonpb.HistoryClient.Changes)
	if err != nil {
		return err
	}
	if !now.Touched {
		return errors.New("this server runs a release of Keelson without \"history --prefix\": " +
			"upgrade all members, or use \"keelson diff\"")
	}
	if err := h.search(ctx, x, now.To); err != nil {
		return err
	}
	if len(h.changes) == 0 {
		return fmt.Errorf("no key with the prefix %q has changed as far back "+
			"as the server keeps its history (--history-retention)", prefix)
	}
	if !x.Out.IsJSON() {
		return x.Out.Text(h.text())
	}
	out := &keelsonpb.VersionsResponse{Header: now.Header}
	for _, c := range h.shown() {
		out.Versions = append(out.Versions, c.After)
	}
	return x.Out.JSON(struct {
		*kvhttp.History
		Incomplete bool `json:"incomplete,omitempty"` // the server has not kept all changes of the period
	}{kvhttp.NewHistory(out, true), h.keptTo > 0 || len(h.unknown) > 0})
}

func (h *prefixHistory) full() bool { return h.limit > 0 && int64(len(h.changes)) > h.limit }

// shown returns the changes within the limit.
func (h *prefixHistory) shown() []*keelsonpb.Change {
	if h.full() {
		return h.changes[:h.limit]
	}
	return h.changes
}

// search collects the changes up to the revision to, going backwards until it has enough or the history ends. The
// window grows after each success. Once a window reaches beyond the kept history or holds too many changes, the search
// halves it and stops growing it.
func (h *prefixHistory) search(ctx context.Context, x *cmdline.Connection, to int64) error {
	window, growth := int64(firstWindow), int64(4)
	for to > 1 && !h.full() {
		from := max(1, to-window)
		last, err := h.lastChanges(ctx, x, from, to)
		notKept := errors.Is(err, errNotKept)
		switch {
		case err == nil:
			if err := h.addWindow(ctx, x, last, from); err != nil {
				return err
			}
			to, window = from, (to-from)*growth
		case notKept && to-from == 1:
			h.keptTo = to
			return nil
		case notKept, to-from > 1 && err.Error() == mvcc.ErrTooManyChanges.Error():
			window, growth = (to-from)/2, 1
		default:
			return err
		}
	}
	return nil
}

// lastChanges returns the last change of each key that was written in the revisions (from, to], newest first.
func (h *prefixHistory) lastChanges(
	ctx context.Context, x *cmdline.Connection, from, to int64,
) (last []*keelsonpb.Change, _ error) {
	r := &keelsonpb.ChangesRequest{Key: h.key, RangeEnd: h.end, From: from, To: to, KeysOnly: true, Touched: true}
	for {
		page, err := callHistory(ctx, x, r, keelsonpb.HistoryClient.Changes)
		if err != nil {
			return nil, err
		}
		last = append(last, page.Changes...)
		h.unknown = append(h.unknown, page.Unknown...)
		if !page.More {
			slices.SortFunc(last, newestFirst)
			return last, nil
		}
		r.Key = append(slices.Clone(last[len(last)-1].Key), 0)
	}
}

func newestFirst(a, b *keelsonpb.Change) int {
	return cmp.Or(cmp.Compare(b.After.Kv.ModRevision, a.After.Kv.ModRevision), bytes.Compare(a.Key, b.Key))
}

// addWindow adds, for each key in last, its versions after the revision from. last must be sorted newest first.
func (h *prefixHistory) addWindow(
	ctx context.Context, x *cmdline.Connection, last []*keelsonpb.Change, from int64,
) error {
	for _, c := range last {
		if h.full() && newestFirst(h.changes[h.limit], c) < 0 {
			break // this key and the remaining ones changed only before everything that is shown
		}
		if err := h.addKey(ctx, x, c, from); err != nil {
			return err
		}
		if h.full() {
			slices.SortFunc(h.changes, newestFirst)
			h.changes = h.changes[:h.limit+1]
		}
	}
	slices.SortFunc(h.changes, newestFirst)
	return nil
}

// addKey adds a key's versions from its last change back to, but not including, the revision from. It stops early when
// it has added more than can be shown.
func (h *prefixHistory) addKey(ctx context.Context, x *cmdline.Connection, last *keelsonpb.Change, from int64) error {
	r := &keelsonpb.VersionsRequest{Key: last.Key, Before: last.After.Kv.ModRevision + 1, Limit: 2}
	var newer *keelsonpb.Change
	added := int64(0)
	for {
		page, err := versions(ctx, x, r)
		if err != nil {
			return err
		}
		for _, v := range page.Versions {
			if newer != nil {
				newer.Before = v
			}
			if v.Kv.ModRevision <= from || h.limit > 0 && added > h.limit {
				return nil
			}
			newer = &keelsonpb.Change{Key: last.Key, After: v}
			h.changes = append(h.changes, newer)
			r.Before = v.Kv.ModRevision
			added++
		}
		if !page.More {
			return nil
		}
		r.Limit = min(r.Limit*4, blamePage)
	}
}

func (h *prefixHistory) text() string {
	var b strings.Builder
	t := cmdline.Table(&b)
	fmt.Fprintln(t, "REVISION\tTIME\tAUTHOR\tKEY\tCHANGE")
	for _, c := range h.shown() {
		row(t, []string{fmt.Sprint(c.After.Kv.ModRevision), timeOf(c.After), authorOfChange(c.Before, c.After),
			cmdline.Printable(c.Key)}, describeChange(c.Before, c.After))
	}
	_ = t.Flush() // writing to memory does not fail
	if h.full() {
		b.WriteString("There are more changes: raise --limit, or print all with --limit 0.\n")
	} else if h.keptTo > 0 {
		fmt.Fprintf(&b, "The server did not keep all changes up to revision %d (--history-retention, or a purge).\n",
			h.keptTo)
	}
	slices.SortFunc(h.unknown, bytes.Compare)
	printUnknown(&b, slices.CompactFunc(h.unknown, bytes.Equal))
	return b.String()
}
