package keycmd

import (
	"context"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
)

// maxMeasuredBytes is how much a listing reads in order to add up sizes. Beyond it, the remaining keys of each folder
// are only counted, which trades exact sizes for a quick listing of a large store.
const maxMeasuredBytes = 16 << 20

// entry is a key, or a folder with the totals of its keys.
type entry struct {
	Key      string `json:"key,omitempty"`
	KeyBytes []byte `json:"key_base64,omitempty"` // instead of Key if that is not valid UTF-8
	Keys     int64  `json:"keys"`
	Bytes    int64  `json:"bytes"`              // of the values
	AtLeast  bool   `json:"at_least,omitempty"` // not all values were measured

	name  string
	level int
}

// listing collects entries from keys in order.
type listing struct {
	prefix       string
	depth, limit int
	entries      []*entry
	open         []*entry // the entries that contain the last key, outermost first
}

func listCommand(name, short string, depth int) *cobra.Command {
	var l listing
	c := &cobra.Command{
		Use:   name + " [PREFIX]",
		Short: short,
		Args:  cmdline.ArgumentCount(0, 1),
		Long: short + ". A folder ends with a slash.\nSizes are those of the values; " +
			"in a large store, ≥ marks folders that were counted but not read in full.",
		Example: "  keelson " + name + " /registry/",
	}
	c.Flags().IntVar(&l.depth, "depth", depth, "number of levels")
	c.Flags().IntVar(&l.limit, "limit", 1000, "maximum number of entries on the last level")
	return cmdline.ClientCommand(c, func(ctx context.Context, x *cmdline.Connection, args []string) error {
		if l.depth < 1 || l.limit < 1 {
			return cmdline.UsageErrorf("--depth and --limit must be positive")
		}
		l.prefix = strings.Join(args, "")
		more, err := l.scan(ctx, x)
		if err != nil {
			return err
		}
		if more {
			c.PrintErrln("There are more keys, which the totals lack: raise --limit, or name a longer prefix.")
		}
		return l.print(x.Out)
	})
}

// add counts a key, which must sort after all earlier ones. It returns the folder on the deepest listed level that
// contains the key, or "" if the key itself is listed. ok is false if the listing is full.
func (l *listing) add(key string, size int) (folder string, ok bool) {
	at := len(l.prefix)
	if strings.HasPrefix(key[at:], "/") { // "ls app" and "ls" look into app/ and /
		at++
	}
	var paths []string
	for len(paths) < l.depth {
		slash := strings.IndexByte(key[at:], '/')
		if slash < 0 {
			paths, folder = append(paths, key), ""
			break
		}
		at += slash + 1
		paths, folder = append(paths, key[:at]), key[:at]
	}
	shared := 0
	for shared < min(len(paths), len(l.open)) && l.open[shared].Key == paths[shared] {
		shared++
	}
	if shared < len(paths) {
		l.limit--
		if l.limit < 0 {
			return "", false
		}
	}
	l.open = l.open[:shared]
	for level := shared; level < len(paths); level++ {
		e := &entry{Key: paths[level], name: paths[level], level: level}
		if level > 0 {
			e.name = e.Key[len(paths[level-1]):]
		}
		l.entries, l.open = append(l.entries, e), append(l.open, e)
	}
	for _, e := range l.open {
		e.Keys++
		e.Bytes += int64(size)
	}
	return folder, true
}

// scan adds all keys with the prefix, as of one revision. more reports that the limit has ended the listing early.
func (l *listing) scan(ctx context.Context, x *cmdline.Connection) (more bool, _ error) {
	from, end := max(l.prefix, "\x00"), clientv3.GetPrefixRangeEnd(l.prefix)
	revision, measured, keys := int64(0), 0, int64(pageKeys)
	for {
		page, err := get(ctx, x, from, clientv3.WithRange(end), clientv3.WithLimit(keys), clientv3.WithRev(revision))
		if err != nil {
			return false, err
		}
		if revision == 0 {
			revision = page.Header.Revision
		}
		folder := ""
		for _, kv := range page.Kvs {
			var ok bool
			folder, ok = l.add(string(kv.Key), len(kv.Value))
			if !ok {
				return true, nil
			}
			from = string(kv.Key) + "\x00"
			measured += len(kv.Key) + len(kv.Value)
		}
		if !page.More {
			return false, nil
		}
		if measured < maxMeasuredBytes || folder == "" {
			continue
		}
		// Enough has been measured: count the rest of this folder, skip it, and go on with smaller pages.
		next := clientv3.GetPrefixRangeEnd(folder)
		rest, err := get(ctx, x, from, clientv3.WithRange(next), clientv3.WithCountOnly(), clientv3.WithRev(revision))
		if err != nil {
			return false, err
		}
		for _, e := range l.open {
			e.Keys += rest.Count
			e.AtLeast = e.AtLeast || rest.Count > 0
		}
		from, keys = next, pageKeys/10
		if from == end {
			return false, nil
		}
	}
}

func (l *listing) print(p *cmdline.Printer) error {
	var b strings.Builder
	t := cmdline.Table(&b)
	fmt.Fprintln(t, "KEYS\tSIZE\tNAME")
	for _, e := range l.entries {
		size := cmdline.HumanBytes(e.Bytes)
		if e.AtLeast {
			size = "≥ " + size
		}
		fmt.Fprintf(t, "%d\t%s\t%s%s\n", e.Keys, size, strings.Repeat("  ", e.level), cmdline.Printable([]byte(e.name)))
		if !utf8.ValidString(e.Key) {
			e.Key, e.KeyBytes = "", []byte(e.Key)
		}
	}
	_ = t.Flush() // writing to memory does not fail
	if len(l.entries) == 0 {
		return p.Result("There are no such keys.", []entry{})
	}
	return p.Result(strings.TrimSuffix(b.String(), "\n"), l.entries)
}
