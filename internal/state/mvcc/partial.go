package mvcc

import (
	"context"
	"errors"
	"fmt"
	"math/big"

	"github.com/keelson-db/keelson/internal/state/archive"
)

// SplitsTransaction reports whether any revision in (from, to] changed keys both inside and outside a range. key and
// end are as in RangeQuery.
func (v *HistoryView) SplitsTransaction(ctx context.Context, key, end []byte, from, to Rev) (split bool, err error) {
	sp := spanOf(key, end)
	var inside, outside big.Int // one bit for each revision
	add := cancellable(ctx, func(row Row) error {
		own, other := &outside, &inside
		if sp.contains(unsafeString(row.Key)) {
			own, other = other, own
		}
		bit := int(row.Pos.Rev - from)
		split = other.Bit(bit) == 1
		if split {
			return errSplit
		}
		own.SetBit(own, bit, 1)
		return nil
	})
	err = v.archive.Changes(int64(from), int64(to), func(c archive.Change) error { return add(archivedRow(c)) })
	if err == nil {
		err = eachRow(v.r, from, to, add)
	}
	if err != nil && !split {
		return false, fmt.Errorf("read changes: %w", err)
	}
	return split, nil
}

// errSplit ends the search of SplitsTransaction.
var errSplit = errors.New("a transaction is split")
