package mvcc

import (
	"context"
	"errors"
)

const (
	// headBytes is the size at which a view's results stop taking records and leave them to a Rest. A Rest costs a
	// snapshot and a pass for its size, so a lower value would save memory and slow down results of medium size.
	headBytes = 1 << 20
	// partBytes is the same for each part of a Rest. Larger parts cost less, and keep a processor for longer.
	partBytes = 256 << 10
)

// Rest is the records of a large result that are not read yet. It reads them in parts, from a snapshot of the engine, so it
// outlives its View and does not block GC. One goroutine uses it, and must close it with CloseRests.
// A nil Rest has no records.
type Rest struct {
	reader reader
	plan   plan
	span   span    // in key order, it begins at the next record
	items  []*Item // the next records of a sorted result; nil in key order
	left   int     // records
	byScan bool    // the revision has no index
}

// AllowRest lets the view's queries leave all but their first records to RangeResult.Rest. Only a sorted or filtered
// result at a revision without an index is still whole.
func (v *View) AllowRest() { v.allowsRest = true }

// headRoom returns RangeQuery.MaxBytes for a result that may have a Rest. The results of a view share headBytes.
func (r *reader) headRoom() int64 {
	if r.allowance == nil {
		return headBytes
	}
	return max(headBytes-r.allowance.earlier, 1)
}

// stream adds records in key order.
func (r *reader) stream(ctx context.Context, p plan, sp span, res *RangeResult, byScan bool) error {
	if byScan {
		return r.streamByScan(ctx, p, sp, res)
	}
	return r.streamByIndex(ctx, p, sp, res)
}

// streamHead is stream for a result that may have a Rest.
func (r *reader) streamHead(ctx context.Context, p plan, sp span, res *RangeResult, byScan bool) error {
	p.MaxBytes = r.headRoom()
	if err := r.stream(ctx, p, sp, res, byScan); err != nil || !res.More {
		return err
	}
	wanted := res.Count
	if p.Limit > 0 {
		wanted = min(wanted, p.Limit)
	}
	res.More, sp.lo = wanted < res.Count, string(res.LastKey)+"\x00"
	return r.leaveRest(res, Rest{plan: p, span: sp, left: int(wanted) - res.N, byScan: byScan})
}

// leaveRest gives a result its Rest, unless it is complete or has outgrown its memory.
func (r *reader) leaveRest(res *RangeResult, rest Rest) error {
	if rest.left == 0 || !res.covered() {
		return nil
	}
	snapshot, err := r.s.engine.View()
	if err != nil {
		return err
	}
	res.Rest = new(rest)
	res.Rest.plan.MaxBytes = partBytes
	res.Rest.reader = reader{s: r.s, root: r.root, frozen: r.frozen, snapshot: snapshot}
	return nil
}

// Len returns the number of records that are left.
func (r *Rest) Len() int {
	if r == nil {
		return 0
	}
	return r.left
}

// Bytes returns the length of the frames that are left.
func (r *Rest) Bytes(ctx context.Context) (total int64, err error) {
	if r == nil {
		return 0, nil
	}
	if r.byScan {
		return r.bytesByScan(ctx)
	}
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

// bytesByScan reads a copy of the Rest to its end, because no index knows the lengths of its records.
func (r *Rest) bytesByScan(ctx context.Context) (total int64, err error) {
	for trial := *r; trial.left > 0; {
		part, err := trial.Next(ctx)
		if err != nil {
			return 0, err
		}
		total += part.Bytes
		part.Release()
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
		err = r.reader.stream(ctx, r.plan, r.span, part, r.byScan)
		r.span.lo = string(part.LastKey) + "\x00"
	}
	if err == nil && part.N == 0 {
		err = missingRecordError(r.span.lo)
	}
	r.left -= part.N
	return part, err
}

// CloseRests releases the snapshots of those rests that are not nil.
func CloseRests(rests ...*Rest) {
	for _, r := range rests {
		if r != nil {
			_ = r.reader.snapshot.Close() // it was only read
		}
	}
}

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
