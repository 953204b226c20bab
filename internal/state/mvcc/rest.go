package mvcc

import (
	"cmp"
	"context"
	"errors"
)

const (
	// headBytes is the size from which on a result that may have a Rest takes no further record.
	headBytes = 1 << 20
	// partBytes is the size from which on a part of a Rest takes no further record.
	partBytes = 256 << 10
)

// Rest is the records of a large result that are not read yet. It reads them in parts, from a snapshot of the engine, so it
// outlives its View and does not block GC. One goroutine uses it, and must Close it.
type Rest struct {
	reader reader
	plan   plan
	span   span    // in key order, it begins at the next record
	items  []*Item // the next records of a sorted result; nil in key order
	left   int     // records
}

// AllowRest lets the view's queries leave all but their first records to RangeResult.Rest. Those for a revision without an index
// are always whole.
func (v *View) AllowRest() { v.allowsRest = true }

// GuessRest returns about how large a query's result is if it is likely to have a Rest, and otherwise 0. It looks at one key.
func (v *View) GuessRest(q RangeQuery) (bytes int64) {
	sp := spanOf(q.Key, q.End)
	keys := int64(v.p.root.count(sp))
	if q.Limit > 0 {
		keys = min(keys, q.Limit)
	}
	if q.CountOnly || keys == 0 {
		return 0
	}
	eachItem(v.p.root, sp, func(it *Item) bool {
		if bytes = keys * int64(len(it.Key())); !q.KeysOnly {
			bytes = keys * int64(cmp.Or(it.length(), largeRecordBytes))
		}
		return false
	})
	if bytes <= headBytes {
		return 0
	}
	return bytes
}

// streamHead is streamByIndex for a result that may have a Rest.
func (r *reader) streamHead(ctx context.Context, p plan, sp span, res *RangeResult) error {
	p.MaxBytes = headBytes
	if err := r.streamByIndex(ctx, p, sp, res); err != nil || !res.More {
		return err
	}
	wanted := res.Count
	if p.Limit > 0 {
		wanted = min(wanted, p.Limit)
	}
	res.More, sp.lo = wanted < res.Count, string(res.LastKey)+"\x00"
	return r.leaveRest(res, p, sp, nil, int(wanted)-res.N)
}

// leaveRest gives a result its Rest, unless it is complete or has outgrown its memory.
func (r *reader) leaveRest(res *RangeResult, p plan, sp span, items []*Item, left int) error {
	if left == 0 || !res.covered() {
		return nil
	}
	snapshot, err := r.s.engine.View()
	if err != nil {
		return err
	}
	p.MaxBytes = partBytes
	res.Rest = &Rest{reader: reader{s: r.s, root: r.root, frozen: r.frozen, snapshot: snapshot}, plan: p, span: sp, items: items, left: left}
	return nil
}

// Len returns the number of records that are left.
func (r *Rest) Len() int { return r.left }

// Bytes returns the length of the frames that are left.
func (r *Rest) Bytes(ctx context.Context) (total int64, err error) {
	fetch := r.reader.newFetcher(r.span, r.left)
	defer func() { err = errors.Join(err, fetch.close()) }()
	var c cursor
	if r.items == nil {
		c.seek(r.reader.root, r.span.lo)
	}
	for i := range r.left {
		var it *Item
		if r.items != nil {
			it = r.items[i]
		} else {
			it = c.item()
			c.next()
		}
		if i%checkEvery == 0 && ctx.Err() != nil {
			return 0, context.Cause(ctx)
		}
		n, err := fetch.frameBytes(r.plan, it)
		if err != nil {
			return 0, err
		}
		total += n
	}
	return total, nil
}

// Next returns the next part, of which only the frames matter. Len must not be 0.
func (r *Rest) Next(ctx context.Context) (part *RangeResult, err error) {
	part = new(RangeResult)
	if r.items != nil {
		fetch := r.reader.newFetcher(r.span, r.left)
		err = errors.Join(r.reader.addItems(ctx, r.plan, r.items, &fetch, part), fetch.close())
		r.items = r.items[part.N:]
	} else {
		r.plan.Limit = int64(r.left)
		err = r.reader.streamByIndex(ctx, r.plan, r.span, part)
		r.span.lo = string(part.LastKey) + "\x00"
	}
	r.left -= part.N
	return part, err
}

// Close releases the snapshot.
func (r *Rest) Close() error { return r.reader.snapshot.Close() }

// frameBytes returns the length of an item's record in a result. It reads a record whose length is not known yet.
func (f *fetcher) frameBytes(p plan, it *Item) (int64, error) {
	n := it.length()
	switch {
	case p.KeysOnly:
		n = recordLen(len(it.Key()), 0, it.Create, it.Mod, it.Version, p.keyOnlyLease(it))
	case n == 0:
		kv, err := f.seek(it)
		if err != nil {
			return 0, err
		}
		n = len(kv)
		it.setLength(n)
	}
	return int64(1 + varintLen(uint64(n)) + n), nil
}

// RangeBytes returns at most how long the frames of a query's result are at the view's revision.
func (v *View) RangeBytes(q RangeQuery) (total int64, err error) {
	if q.CountOnly {
		return 0, nil
	}
	p, sp := q.plan(), spanOf(q.Key, q.End)
	fetch := v.s.newFetcher(sp, 0)
	var records, longest int64
	eachItem(v.p.root, sp, func(it *Item) bool {
		if p.matches(it.Create, it.Mod) {
			var n int64
			n, err = fetch.frameBytes(p, it)
			total, records, longest = total+n, records+1, max(longest, n)
		}
		return err == nil && (!p.stream || records != p.Limit)
	})
	if p.Limit > 0 && p.Limit < records {
		total = min(total, p.Limit*longest)
	}
	return total, errors.Join(err, fetch.close())
}
