package quota

import (
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// valueField is the number of the value in an encoded mvccpb.KeyValue.
const valueField = 5

// Change is the effect of one command on the quotas. The caller must add all writes of the command, in order, before it
// executes any of them.
type Change struct {
	table   *Table
	tx      *mvcc.Tx
	written map[string]Amount // the keys that the command has put so far and not deleted again
	deleted []keyRange
	effects []effect
	err     error // of the first record that could not be read
}

// effect is the growth of one prefix.
type effect struct {
	entry   *entry
	growth  Amount
	counted Amount // the part of growth in keys that are counted
}

// keyRange is a range of keys as in a DeleteRangeRequest.
type keyRange struct{ key, end string }

func (r keyRange) contains(key string) bool {
	if r.end == "" {
		return key == r.key
	}
	return key >= r.key && (r.end == "\x00" || key < r.end)
}

// Begin starts the Change for a command that has not written anything yet. The previous Change becomes invalid.
func (t *Table) Begin(tx *mvcc.Tx) *Change {
	c := &t.change
	*c = Change{table: t, tx: tx, deleted: c.deleted[:0], effects: c.effects[:0]}
	return c
}

// Put adds a put.
func (c *Change) Put(r *pb.PutRequest) {
	key := string(r.Key)
	prefix := c.table.working.longest(key)
	if prefix < 0 {
		return
	}
	before, ok := c.written[key]
	if it, live := c.tx.Get(r.Key); live && !ok {
		before = c.stored(it)
	}
	after := Amount{Bytes: int64(len(key) + len(r.Value)), Keys: 1}
	if r.IgnoreValue {
		after.Bytes = max(before.Bytes, int64(len(key)))
	}
	if c.written == nil {
		c.written = map[string]Amount{}
	}
	c.written[key] = after
	c.add(prefix, key, after.minus(before))
}

// Delete adds the deletion of a range.
func (c *Change) Delete(key, end []byte) {
	view, r := c.table.working, keyRange{string(key), string(end)}
	c.tx.Items(key, end, func(it *mvcc.Item) bool {
		_, replaced := c.written[it.Key()]
		if prefix := view.longest(it.Key()); prefix >= 0 && !replaced {
			c.add(prefix, it.Key(), Amount{}.minus(c.stored(it)))
		}
		return c.err == nil
	})
	for key, amount := range c.written { // sums do not depend on the order, and the put has made each effect
		if r.contains(key) {
			c.add(view.longest(key), key, Amount{}.minus(amount))
			delete(c.written, key)
		}
	}
	c.deleted = append(c.deleted, r)
}

// stored returns the amount of a key that was live before the command, or nothing if the command has deleted it.
func (c *Change) stored(it *mvcc.Item) (a Amount) {
	if c.err == nil && !slices.ContainsFunc(c.deleted, func(r keyRange) bool { return r.contains(it.Key()) }) {
		a, c.err = amountOf(c.tx, it)
	}
	return a
}

// add adds the growth of a key to its longest prefix and to those above it.
func (c *Change) add(prefix int, key string, growth Amount) {
	for view := c.table.working; prefix >= 0; prefix = view.parents[prefix] {
		e := view.prefixes[prefix]
		i := slices.IndexFunc(c.effects, func(f effect) bool { return f.entry == e })
		if i < 0 {
			i, c.effects = len(c.effects), append(c.effects, effect{entry: e})
		}
		f := &c.effects[i]
		f.growth = f.growth.plus(growth)
		if !e.working.Counting() || key < e.working.next {
			f.counted = f.counted.plus(growth)
		}
	}
}

// Charge adds the change to the usage of all affected prefixes; the caller must then execute the command. If it returns
// an error, which is an ExceededError or a failure of this member, it has changed nothing. now is the time of the log,
// in milliseconds.
func (c *Change) Charge(now int64) error {
	if c.err != nil {
		return c.err
	}
	for _, f := range c.effects {
		if err := f.entry.working.refuse(f.growth); err != nil {
			return err
		}
	}
	for _, f := range c.effects {
		if q := &f.entry.working; f.counted != (Amount{}) {
			q.trend = q.trend.at(now, q.Used)
			q.Used = q.Used.plus(f.counted)
			c.table.touch(f.entry)
		}
	}
	return nil
}

// amountOf returns what a live key counts for.
func amountOf(tx *mvcc.Tx, it *mvcc.Item) (Amount, error) {
	record, err := tx.Record(it)
	if err != nil {
		return Amount{}, err
	}
	a := Amount{Bytes: int64(len(it.Key())), Keys: 1}
	for len(record) > 0 {
		field, _, n := protowire.ConsumeField(record)
		if n < 0 {
			return Amount{}, fmt.Errorf("read the record of %q: %w", it.Key(), protowire.ParseError(n))
		}
		if field == valueField {
			value, _ := protowire.ConsumeBytes(record[protowire.SizeTag(valueField):])
			a.Bytes += int64(len(value))
		}
		record = record[n:]
	}
	return a, nil
}
