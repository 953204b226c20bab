package mvcc

import (
	"context"
	"slices"

	"github.com/keelson-db/keelson/internal/storage"
)

// checkEvery is the number of records between checks of the context.
const checkEvery = 512

// reader executes queries on an index root and the matching history.
type reader struct {
	s       *Store
	root    *node
	hist    *history // the ring at base
	base    Rev      // newest revision in the engine and the ring
	pending []*Event // changes after base, of an unpublished group
	maxRev  Rev      // newest revision that a query may name
	rev     Rev      // revision of root
	compact Rev
	changes int64 // published.changes at base
	frozen  bool  // root is published, so its leaves do not change

	allowance  *allowance // nil without a limit
	allowsRest bool
	snapshot   *storage.View // read instead of the engine by a Rest
}

// query executes a range query.
func (r *reader) query(ctx context.Context, q RangeQuery) (*RangeResult, error) {
	if q.Rev > r.maxRev {
		return nil, ErrFutureRev
	}
	if q.Rev > 0 && q.Rev < r.compact {
		return nil, ErrCompacted
	}
	res := &RangeResult{Rev: r.rev, allowance: r.allowance}
	sp := spanOf(q.Key, q.End)
	p := q.plan()
	now, err := true, error(nil)
	if q.Rev > 0 && q.Rev < r.rev && sp.kind != spanEmpty {
		var past *node
		if past, now, err = r.oldIndex(ctx, sp, q.Rev); now {
			r.root = past
		}
	}
	switch {
	case err != nil, sp.kind == spanEmpty:
	case r.allowsRest && p.stream && !q.CountOnly && sp.kind != spanOne:
		err = r.streamHead(ctx, p, sp, res, !now)
	case !now:
		err = r.rangeByScan(ctx, p, sp, res)
	case q.CountOnly:
		res.Count = int64(r.root.count(sp))
	case sp.kind == spanOne && !p.filtered():
		err = r.rangeOneKey(p, sp, res)
	case p.stream:
		err = r.streamByIndex(ctx, p, sp, res)
	default:
		err = r.sortByIndex(ctx, p, sp, res)
	}
	if err == nil {
		err = res.settle()
	}
	if err != nil {
		CloseRests(res.Rest)
		res.Release()
		return nil, err
	}
	return res, nil
}

// rangeOneKey answers a query for one key, the most frequent kind.
func (r *reader) rangeOneKey(p plan, sp span, res *RangeResult) error {
	leaf, i := r.root.locate(sp.lo)
	if leaf == nil {
		return nil
	}
	res.Count = 1
	res.LastKey = p.Key
	f := resultWriter{s: r.s, res: res, small: true}
	if p.KeysOnly {
		f.addKeyOnly(p, leaf.items[i])
		return nil
	}
	frame, err := r.s.itemFrame(leaf, i, r.frozen)
	if err == nil {
		f.addFrame(frame)
	}
	return err
}

// addKeyOnly adds an item without its value, for a query for keys only. The record comes from the index.
func (w *resultWriter) addKeyOnly(p plan, it *Item) {
	w.addMetadata(it.Key(), it.Create, it.Mod, it.Version, p.keyOnlyLease(it))
	w.endFrame()
}

// keyOnlyLease returns the lease in a record without its value: none, except when the result is sorted by value, as in
// etcd.
func (p plan) keyOnlyLease(it *Item) int64 {
	if p.Target == ByValue {
		return it.Lease
	}
	return 0
}

// streamByIndex adds records in key order while it iterates over the index.
func (r *reader) streamByIndex(ctx context.Context, p plan, sp span, res *RangeResult) (err error) {
	total := r.root.count(sp)
	res.Count = int64(total)
	limit := total
	if p.Limit > 0 && p.Limit < int64(total) {
		limit = int(p.Limit)
	}
	if limit == 0 {
		return nil
	}
	f := r.s.newResultWriter(res, limit)
	var c cursor
	c.seek(r.root, sp.lo)
	// Caching reads whole leaves, so the lower bound of the iterator is the start of the first leaf.
	fetch := r.newFetcher(span{lo: c.leaf.items[0].Key(), kind: spanFrom}, limit)
	defer func() {
		if cerr := fetch.close(); err == nil {
			err = cerr
		}
	}()
	for res.N < limit && !f.full(&p.RangeQuery) {
		from, before := c.index, res.N
		leaf, to := c.leaf, min(len(c.leaf.items), from+limit-res.N)
		if err := r.addLeaf(p, &f, &fetch, leaf, from, to); err != nil {
			return err
		}
		if res.N/checkEvery != before/checkEvery && ctx.Err() != nil {
			return context.Cause(ctx)
		}
		n := res.N - before
		if res.N == limit || f.full(&p.RangeQuery) {
			res.LastKey = []byte(leaf.items[from+n-1].Key())
		}
		c.skip(n)
	}
	f.endFrame()
	res.More = res.N < total
	return nil
}

// addLeaf adds the items [from, to) of a leaf, or fewer if the result is full before.
func (r *reader) addLeaf(p plan, f *resultWriter, fetch *fetcher, leaf *node, from, to int) error {
	if p.KeysOnly {
		for _, it := range leaf.items[from:to] {
			if f.addMetadata(it.Key(), it.Create, it.Mod, it.Version, 0); f.full(&p.RangeQuery) {
				break
			}
		}
		return nil
	}
	w, err := fetch.cachedRecords(leaf, r.frozen && !fetch.single)
	if err != nil {
		return err
	}
	if w != nil {
		f.addShared(w.part(from, to, f.remaining(&p.RangeQuery)))
		return nil
	}
	for _, it := range leaf.items[from:to] {
		if err := fetch.add(f, it); err != nil {
			return err
		}
		if f.full(&p.RangeQuery) {
			break
		}
	}
	return nil
}

// sortByIndex collects the items of the range, filters, sorts and limits them, and then reads their records.
func (r *reader) sortByIndex(ctx context.Context, p plan, sp span, res *RangeResult) (err error) {
	total := r.root.count(sp)
	res.Count = int64(total)
	items := r.collectItems(p, sp, total)
	if !res.coverScratch(len(items) * sortedItemBytes) {
		return nil
	}
	fetch := r.newFetcher(sp, len(items))
	defer func() {
		if cerr := fetch.close(); err == nil {
			err = cerr
		}
	}()
	if p.order != SortNone {
		if items, err = sortItems(ctx, p, items, &fetch, res); err != nil {
			return err
		}
	}
	if p.Limit > 0 && int64(len(items)) > p.Limit {
		items = items[:p.Limit]
		res.More = true
	}
	if p.MaxBytes = 0; r.allowsRest {
		p.MaxBytes = r.headRoom()
	}
	if err := r.addItems(ctx, p, items, &fetch, res); err != nil {
		return err
	}
	return r.leaveRest(res, Rest{plan: p, span: sp, items: items[res.N:], left: len(items) - res.N})
}

// addItems adds the records of items to an empty result, or fewer if it is full before.
func (r *reader) addItems(ctx context.Context, p plan, items []*Item, fetch *fetcher, res *RangeResult) error {
	f := r.s.newResultWriter(res, len(items))
	for i, it := range items {
		if i%checkEvery == checkEvery-1 && ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if p.KeysOnly {
			f.addKeyOnly(p, it)
		} else if err := fetch.add(&f, it); err != nil {
			return err
		}
		if res.LastKey = []byte(it.Key()); f.full(&p.RangeQuery) {
			break
		}
	}
	f.endFrame()
	return nil
}

// collectItems returns the items to sort, after filtering.
func (r *reader) collectItems(p plan, sp span, total int) []*Item {
	var c cursor
	c.seek(r.root, sp.lo)
	left := total
	switch {
	case p.fetch >= 0:
		left = int(min(p.fetch, int64(total)))
	case p.Target == ByKey && !p.filtered() && p.Limit > 0 && p.Limit < int64(total):
		// In descending key order the result consists of the last items: only those are needed.
		left = int(p.Limit) + 1
		c.seekIndex(r.root, r.root.rank(sp.lo)+total-left)
	}
	var items []*Item
	for ; left > 0; left-- {
		if it := c.item(); p.matches(it.Create, it.Mod) {
			items = append(items, it)
		}
		c.next()
	}
	return items
}

// sortItems sorts items by the plan's target. Only sorting by value reads records; it returns no items if they
// outgrow the memory of the result.
func sortItems(ctx context.Context, p plan, items []*Item, fetch *fetcher, res *RangeResult) ([]*Item, error) {
	if p.Target == ByKey {
		if p.order == SortDescend {
			slices.Reverse(items)
		}
		return items, nil
	}
	type keyed struct {
		key sortKey
		it  *Item
	}
	list := make([]keyed, len(items))
	for i, it := range items {
		list[i].it = it
		switch p.Target {
		case ByVersion:
			list[i].key.number = it.Version
		case ByCreate:
			list[i].key.number = int64(it.Create)
		case ByMod:
			list[i].key.number = int64(it.Mod)
		case ByValue:
			if i%checkEvery == 0 && ctx.Err() != nil {
				return nil, context.Cause(ctx)
			}
			kv, err := fetch.record(it)
			if err != nil || !res.coverScratch(len(kv)) {
				return nil, err
			}
			rec, ok := decodeRecord(kv)
			if !ok {
				return nil, missingRecordError(it.Key())
			}
			list[i].key.text = unsafeString(rec.value)
		}
	}
	slices.SortStableFunc(list, func(a, b keyed) int {
		if p.order == SortDescend {
			return b.key.compare(a.key)
		}
		return a.key.compare(b.key)
	})
	for i := range list {
		items[i] = list[i].it
	}
	return items, nil
}
