package extsort

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/storage"
)

func newSorter(t *testing.T, maxBytes int) *Sorter {
	t.Helper()
	e, err := storage.Open(storage.Options{FS: vfs.NewMem(), Dir: "state"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = e.Close() })
	return New(Options{MaxBytes: maxBytes, MaxRows: 1000, ExpectedBytes: 1 << 20, Scratch: e.Scratch})
}

// TestSorterOrdersRows sorts rows in memory only, and in runs of various lengths, some shorter than a row and
// some longer than a block.
func TestSorterOrdersRows(t *testing.T) {
	for _, limit := range []int{10, 3000, blockBytes + 5000, 32 << 20} {
		t.Run(fmt.Sprint(limit), func(t *testing.T) {
			dice := rand.New(rand.NewPCG(uint64(limit), 1))
			s := newSorter(t, limit)
			var want [][2][]byte
			for i := range 700 {
				size := dice.IntN(40)
				if i%90 == 0 {
					size = blockBytes + dice.IntN(1000)
				}
				key := fmt.Appendf(nil, "%x-%d", dice.Uint32(), i)
				value := bytes.Repeat([]byte{byte(i)}, size)
				want = append(want, [2][]byte{key, value})
				if err := s.Add(key, value); err != nil {
					t.Fatal(err)
				}
			}
			slices.SortFunc(want, func(a, b [2][]byte) int { return bytes.Compare(a[0], b[0]) })
			i := 0
			err := s.Each(func(key, value []byte) error {
				if !bytes.Equal(key, want[i][0]) || !bytes.Equal(value, want[i][1]) {
					return fmt.Errorf("row %d is %q with %d bytes, not %q with %d", i, key, len(value), want[i][0], len(want[i][1]))
				}
				i++
				return nil
			})
			if err = errors.Join(err, s.Close()); err != nil || i != len(want) {
				t.Fatalf("%d of %d rows: %v", i, len(want), err)
			}
		})
	}
}

// TestRowsWithSimilarKeysComeInOrder sorts keys that begin with the same bytes, end in zeros or are the beginning of others.
func TestRowsWithSimilarKeysComeInOrder(t *testing.T) {
	s := newSorter(t, 1<<20)
	var want [][]byte
	for _, shared := range []string{"", "/registry/", "/registry/pods/default/"} {
		for size := range 2*headBytes + 2 {
			for _, end := range []string{"", "\x00", "\x00\x01", "\xff", "a"} {
				want = append(want, append(bytes.Repeat([]byte{0}, size), end...), fmt.Append(nil, shared, strings.Repeat("p", size), end))
			}
		}
	}
	rand.Shuffle(len(want), func(i, j int) { want[i], want[j] = want[j], want[i] })
	for _, key := range want {
		if err := s.Add(key, nil); err != nil {
			t.Fatal(err)
		}
	}
	slices.SortFunc(want, bytes.Compare)
	var got [][]byte
	err := s.Each(func(key, _ []byte) error {
		got = append(got, bytes.Clone(key))
		return nil
	})
	if err = errors.Join(err, s.Close()); err != nil || !slices.EqualFunc(got, want, bytes.Equal) {
		t.Errorf("%v: the order is\n%q\nand should be\n%q", err, got, want)
	}
}
