// Package keycmd has the commands for daily work with keys: ls, tree, edit, cp, mv, and keys export and import. Every
// write is conditional on the revisions that the command has read, so it never overwrites a concurrent change.
//
// Goroutines: none. Limits: pageKeys, maxHeldBytes, maxMeasuredBytes, maxNamedConflicts, partChanges and partBytes.
package keycmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
)

const (
	// pageKeys is the number of keys in one response. More keys mean fewer round trips and larger responses.
	pageKeys = 500
	// maxHeldBytes bounds the keys and values that a command holds in memory.
	maxHeldBytes = 256 << 20
	// partChanges and partBytes keep a transaction of --in-parts within a server's default limits of 128 operations and
	// 1.5 MiB. A change has up to two writes and two conditions.
	partChanges = 60
	partBytes   = 1 << 20
)

// errChanged is returned if a condition of a write does not hold.
var errChanged = errors.New("somebody else has changed a key meanwhile")

// Commands returns the commands of this package.
func Commands() []*cobra.Command {
	return []*cobra.Command{
		listCommand("ls", "List the keys and folders below a prefix, with counts and sizes", 1),
		listCommand("tree", "Print the keys below a prefix as a tree, with counts and sizes", 3),
		editCommand(), copyCommand("cp", "Copy", false), copyCommand("mv", "Move", true), keysCommand(),
	}
}

func get(
	ctx context.Context, x *cmdline.Connection, key string, options ...clientv3.OpOption,
) (*clientv3.GetResponse, error) {
	ctx, cancel, err := x.Request(ctx)
	if err != nil {
		return nil, err
	}
	defer cancel()
	return x.Client.Get(ctx, key, options...)
}

// snapshot is a set of keys at one revision.
type snapshot struct {
	cluster  string
	revision int64
	keys     map[string]*mvccpb.KeyValue
}

// read returns a key, or the keys with a prefix.
func read(ctx context.Context, x *cmdline.Connection, key string, prefix bool) (*snapshot, error) {
	s := &snapshot{keys: map[string]*mvccpb.KeyValue{}}
	end, held := "", 0
	if prefix {
		key, end = max(key, "\x00"), clientv3.GetPrefixRangeEnd(key)
	}
	for {
		page, err := get(ctx, x, key, clientv3.WithRange(end), clientv3.WithLimit(pageKeys),
			clientv3.WithRev(s.revision))
		if err != nil {
			return nil, err
		}
		if s.revision == 0 {
			s.cluster, s.revision = cmdline.Hex(page.Header.ClusterId), page.Header.Revision
		}
		for _, kv := range page.Kvs {
			s.keys[string(kv.Key)] = kv
			key = string(kv.Key) + "\x00"
			held += len(kv.Key) + len(kv.Value)
		}
		if held > maxHeldBytes {
			return nil, fmt.Errorf("these keys are larger than the limit of %s: name a longer prefix",
				cmdline.HumanBytes(maxHeldBytes))
		}
		if !page.More {
			return s, nil
		}
	}
}

// change is a group of writes with their conditions, which is never split.
type change struct {
	conditions []clientv3.Cmp
	writes     []clientv3.Op
	bytes      int
}

// write adds a write, on the condition that its key is still as it was read. was is nil if the key did not exist.
func (c *change) write(op clientv3.Op, was *mvccpb.KeyValue) *change {
	c.writes = append(c.writes, op)
	c.bytes += len(op.ValueBytes()) + 2*len(op.KeyBytes()) // the condition repeats the key
	return c.require(string(op.KeyBytes()), was)
}

func (c *change) require(key string, was *mvccpb.KeyValue) *change {
	c.conditions = append(c.conditions, clientv3.Compare(clientv3.ModRevision(key), "=", was.GetModRevision()))
	return c
}

// put returns a write that attaches the key to the same lease as like, which may be nil.
func put(key, value string, like *mvccpb.KeyValue) clientv3.Op {
	return clientv3.OpPut(key, value, clientv3.WithLease(clientv3.LeaseID(like.GetLease())))
}

func commit(ctx context.Context, x *cmdline.Connection, changes ...*change) (revision int64, _ error) {
	var all change
	for _, c := range changes {
		all.conditions = append(all.conditions, c.conditions...)
		all.writes = append(all.writes, c.writes...)
	}
	ctx, cancel, err := x.Request(ctx)
	if err != nil {
		return 0, err
	}
	defer cancel()
	r, err := x.Client.Txn(ctx).If(all.conditions...).Then(all.writes...).Commit()
	if err != nil {
		return 0, err
	}
	if !r.Succeeded {
		return 0, errChanged
	}
	return r.Header.Revision, nil
}

func inPartsFlag(c *cobra.Command) *bool {
	return c.Flags().Bool("in-parts", false,
		"use several transactions, for more keys than fit into one; clients see the states in between")
}

// apply commits changes in one transaction, or in parts, and returns the revision of the last.
func apply(ctx context.Context, x *cmdline.Connection, changes []*change, inParts bool) (revision int64, err error) {
	for done := 0; done < len(changes); {
		end := done + 1
		for size := changes[done].bytes; end < len(changes); end++ {
			size += changes[end].bytes
			if inParts && (size > partBytes || end-done == partChanges) {
				break
			}
		}
		revision, err = commit(ctx, x, changes[done:end]...)
		tooLarge := errors.Is(err, rpctypes.ErrTooManyOps) || errors.Is(err, rpctypes.ErrRequestTooLarge) ||
			status.Code(err) == codes.ResourceExhausted
		switch {
		case err != nil && done > 0:
			return 0, fmt.Errorf("stopped after the first %d of %d keys, which stay changed: %w",
				done, len(changes), x.Explain(err))
		case tooLarge && !inParts:
			return 0, fmt.Errorf("nothing was changed: "+
				"%d keys do not fit into one transaction (the server's --max-txn-ops and "+
				"--max-request-bytes); --in-parts uses several, which is not atomic: %w", len(changes), err)
		case errors.Is(err, errChanged):
			return 0, fmt.Errorf("nothing was changed: %w; run the command again", err)
		case err != nil:
			return 0, err
		}
		done = end
	}
	return revision, nil
}

func report(x *cmdline.Connection, keys int, revision int64) error {
	text := fmt.Sprintf("Keys changed: %d, at revision %d.", keys, revision)
	if keys == 0 {
		text = "There is nothing to change."
	}
	return x.Out.Result(text, struct {
		Keys     int   `json:"keys"`
		Revision int64 `json:"revision,omitempty"`
	}{keys, revision})
}
