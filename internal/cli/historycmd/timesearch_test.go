package historycmd

import (
	"testing"
	"time"
)

// TestSearchPassesTimesFromTheFuture has one change a minute. Some were stamped by a clock that was a year ahead.
func TestSearchPassesTimesFromTheFuture(t *testing.T) {
	const newest = 100
	begin := time.Now().Add(-24 * time.Hour)
	written := func(rev int64) time.Time { return begin.Add(time.Duration(rev) * time.Minute) }
	for _, wrong := range [][2]int64{{0, 0}, {40, 60}, {50, 52}, {2, 90}, {30, 101}} {
		isWrong := func(rev int64) bool { return wrong[0] <= rev && rev < wrong[1] }
		changeAfter := func(rev int64) (int64, error) {
			if isWrong(rev + 1) {
				return written(rev+1).AddDate(1, 0, 0).UnixMilli(), nil
			}
			return written(rev + 1).UnixMilli(), nil
		}
		for rev := int64(2); rev <= newest; rev++ {
			if isWrong(rev) || isWrong(rev-1) {
				continue
			}
			if got, err := searchTime(written(rev).UnixMilli(), newest, changeAfter); got != rev-1 || err != nil {
				t.Errorf("with wrong times at %v: revision %d, want %d: %v", wrong, got, rev-1, err)
			}
		}
	}
}
