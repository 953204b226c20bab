package delta

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
)

func random(seed byte, n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(b)
	return b
}

func TestSizeFollowsTheChange(t *testing.T) {
	base, large := random(1, 6000), random(2, 1<<20)
	for name, c := range map[string]struct {
		base, value []byte
		most        int
	}{
		"unchanged": {base, base, 3},
		"replaced":  {base, slices.Concat(base[:1000], random(3, 20), base[1020:]), 30},
		"shifted":   {base, slices.Concat(base[:1001], random(3, 33), base[1001:4000], base[4100:]), 50},
		"reordered": {base, slices.Concat(base[3003:], base[:3003]), 10},
		"large":     {large, slices.Concat([]byte("x"), large[:500_000], large[500_007:]), 20},
		"emptied":   {base, nil, 0},
	} {
		d, ok := Append(nil, c.base, c.value, len(c.base))
		if !ok || len(d) > c.most {
			t.Errorf("%s: %d bytes (%v), want at most %d", name, len(d), ok, c.most)
		}
		if got, err := Apply(nil, c.base, append(d, 0, 0), len(c.value)); err != nil || !bytes.Equal(got, c.value) {
			t.Errorf("%s: the padded delta yields another value: %v", name, err)
		}
	}
	if _, ok := Append(nil, base, random(4, 6000), 3000); ok {
		t.Error("an unrelated value has a short delta")
	}
}

func TestMalformed(t *testing.T) {
	for name, d := range map[string][]byte{
		"too short":        {2, 'a'},
		"too long":         {10, 'a', 'b', 'c', 'd', 'e'},
		"insert cut off":   {8, 'a'},
		"copy cut off":     {9},
		"before the base":  {9, 1},
		"beyond the base":  {9, 14},
		"unfinished count": {0x80},
	} {
		if _, err := Apply(nil, []byte("0123456789"), d, 4); !errors.Is(err, ErrMalformed) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func FuzzRoundTrip(f *testing.F) {
	f.Add([]byte("the quick brown fox jumps over the lazy dog"), []byte("a quick brown cat jumps over the lazy dog!"))
	f.Add(make([]byte, 100), make([]byte, 300))
	f.Fuzz(func(t *testing.T, base, value []byte) {
		_, _ = Apply(nil, base, value, len(base)) // any bytes as a delta: no panic
		d, ok := Append(nil, base, value, len(value))
		if !ok {
			return
		}
		if got, err := Apply(nil, base, d, len(value)); err != nil || !bytes.Equal(got, value) || len(d) > len(value) {
			t.Fatalf("delta %x yields %x: %v", d, got, err)
		}
	})
}
