package historycmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	udiff "github.com/aymanbagabas/go-udiff"
	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/keelson-db/keelson/internal/base/kubeobject"
	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/cli/valuediff"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

const (
	// blameRequests is the number of requests for the last changes of keys that run at the same time.
	blameRequests = 16
	// blamePage is the number of versions that are requested together for the lines of a value.
	blamePage = 50
)

// blamedKey is the last change of a key.
type blamedKey struct {
	key    []byte
	change *keelsonpb.Version
}

// blamedLine is a line of a value with the change that wrote it.
type blamedLine struct {
	text    string
	change  *keelsonpb.Version
	manager string // of a Kubernetes object, if it is known
}

func blameCommand() *cobra.Command {
	var prefix bool
	var limit int64
	c := &cobra.Command{
		Use:   "blame KEY",
		Short: "Print who wrote each line of a value, and when",
		Long: "Print who wrote each line of a value, and when. With --prefix, print who changed each key last.\n" +
			"The author is a user or the name in a client certificate. You need the permission to read the key.",
		Example: "  keelson blame /settings/app.yaml\n" +
			"  keelson blame --prefix /settings/ -o json",
		Args: cmdline.ArgumentCount(1, 1),
	}
	c.Flags().BoolVar(&prefix, "prefix", false, "print the last change of each key that begins with KEY")
	c.Flags().Int64Var(&limit, "limit", 0, "maximum number of keys with --prefix; 0 means all")
	return cmdline.ClientCommand(c, func(ctx context.Context, x *cmdline.Connection, args []string) error {
		if prefix {
			keys, err := blameKeys(ctx, x, args[0], limit)
			if err != nil {
				return err
			}
			return printBlamedKeys(x.Out, keys)
		}
		last, lines, err := blameLines(ctx, x, args[0])
		if err != nil {
			return err
		}
		if len(lines) == 0 {
			return printBlamedKeys(x.Out, []blamedKey{{[]byte(args[0]), last}})
		}
		return printBlamedLines(x.Out, lines)
	})
}

// versions requests versions of a key, newest first.
func versions(
	ctx context.Context, x *cmdline.Connection, r *keelsonpb.VersionsRequest,
) (*keelsonpb.VersionsResponse, error) {
	return callHistory(ctx, x, r, keelsonpb.HistoryClient.Versions)
}

// blameKeys returns the last changes of the keys with a prefix.
func blameKeys(ctx context.Context, x *cmdline.Connection, prefix string, limit int64) ([]blamedKey, error) {
	list, cancel, err := x.Request(ctx)
	if err != nil {
		return nil, err
	}
	defer cancel()
	found, err := x.Client.Get(list, prefix, clientv3.WithPrefix(), clientv3.WithKeysOnly(), clientv3.WithLimit(limit))
	if err != nil {
		return nil, err
	}
	keys := make([]blamedKey, len(found.Kvs))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(blameRequests)
	for i, kv := range found.Kvs {
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, x.Timeout)
			defer cancel()
			out, err := callHistoryConnected(ctx, x, &keelsonpb.VersionsRequest{Key: kv.Key, Limit: 1, KeysOnly: true}, keelsonpb.HistoryClient.Versions)
			if err == nil && len(out.Versions) > 0 {
				keys[i] = blamedKey{kv.Key, out.Versions[0]}
			}
			return err
		})
	}
	err = group.Wait()
	// A key that was deleted meanwhile has no version if the server does not keep its history.
	return slices.DeleteFunc(keys, func(k blamedKey) bool { return k.change == nil }), err
}

// blameLines returns the last change of a key, and the change that wrote each line of its value. There are no lines if the
// key was deleted or its value is not text.
func blameLines(
	ctx context.Context, x *cmdline.Connection, key string,
) (last *keelsonpb.Version, _ []blamedLine, err error) {
	var b *lineBlamer
	var writers managers
	for before := int64(0); ; {
		out, err := versions(ctx, x, &keelsonpb.VersionsRequest{Key: []byte(key), Before: before, Limit: blamePage})
		if err != nil {
			return nil, nil, err
		}
		for _, v := range out.Versions {
			writers.add(v)
			v.Kv.Value = valuediff.Readable(v.Kv.Value)
			if last == nil {
				last, b = v, newLineBlamer(v)
			} else if !b.add(v) {
				return last, writers.name(b.lines), nil
			}
			before = v.Kv.ModRevision
		}
		if last == nil {
			return nil, nil, fmt.Errorf("the key %q does not exist, and no deletion of it is known", key)
		}
		if !out.More || len(out.Versions) == 0 {
			return last, writers.name(b.lines), nil
		}
	}
}

// managers finds the field manager that wrote each version of a Kubernetes object. The caller adds the versions one by
// one, newest first, so a version's manager is known once its predecessor has been added.
type managers struct {
	byRevision map[int64]string
	oldest     *keelsonpb.Version
	value      []byte // of oldest, as it is stored
}

func (m *managers) add(v *keelsonpb.Version) {
	if m.oldest == nil {
		m.byRevision = map[int64]string{}
	} else {
		m.byRevision[m.oldest.Kv.ModRevision] = kubeobject.Manager(v.Kv.Value, m.value, time.UnixMilli(m.oldest.TimeMs))
	}
	if v.Kv.Version == 1 {
		m.byRevision[v.Kv.ModRevision] = kubeobject.Manager(nil, v.Kv.Value, time.UnixMilli(v.TimeMs))
	}
	m.oldest, m.value = v, v.Kv.Value
}

// name gives each line the manager of its change.
func (m *managers) name(lines []blamedLine) []blamedLine {
	for i, line := range lines {
		lines[i].manager = m.byRevision[line.change.Kv.ModRevision]
	}
	return lines
}

// lineBlamer finds the change that wrote each line of a value. It gets the versions one by one, the newest first.
type lineBlamer struct {
	lines []blamedLine
	// oldest is the oldest version so far. Lines that it has, too, are in open, with their offsets in it (bytes).
	oldest *keelsonpb.Version
	open   map[int]int
}

func newLineBlamer(v *keelsonpb.Version) *lineBlamer {
	b := &lineBlamer{oldest: v, open: map[int]int{}}
	if v.Deleted || !utf8.Valid(v.Kv.Value) || kubeobject.Is(v.Kv.Value) {
		return b
	}
	at := 0
	for line := range strings.Lines(string(v.Kv.Value)) {
		b.open[len(b.lines)] = at
		b.lines = append(b.lines, blamedLine{text: strings.TrimSuffix(line, "\n"), change: v})
		at += len(line)
	}
	return b
}

// add compares the oldest version so far with the one before it. It returns false when older versions do not matter any more.
func (b *lineBlamer) add(older *keelsonpb.Version) bool {
	if older.Deleted || len(b.open) == 0 {
		return false
	}
	edits := udiff.Lines(string(older.Kv.Value), string(b.oldest.Kv.Value))
	for line, at := range b.open {
		if at, kept := offsetBefore(edits, at); kept {
			b.open[line], b.lines[line].change = at, older
		} else {
			delete(b.open, line)
		}
	}
	b.oldest = older
	return len(b.open) > 0
}

// offsetBefore returns where a byte of an edited text was before the edits. kept is false if an edit has inserted it.
func offsetBefore(edits []udiff.Edit, at int) (before int, kept bool) {
	for _, e := range edits {
		switch {
		case at < e.Start:
			return at, true
		case at < e.Start+len(e.New):
			return 0, false
		}
		at += e.End - e.Start - len(e.New)
	}
	return at, true
}
