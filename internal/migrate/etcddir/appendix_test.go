package etcddir

import (
	"bytes"
	"errors"
	"slices"
	"testing"
)

func TestAppendix(t *testing.T) {
	database, content := make([]byte, appendixAlignment), []byte("quotas")
	at := int64(len(database))
	file := slices.Concat(database, EncodeAppendix(content))
	if got, err := readAppendix(bytes.NewReader(file), at); err != nil || !bytes.Equal(got, content) || len(file)%appendixAlignment != 0 {
		t.Fatalf("read %q, %v from %d bytes", got, err, len(file))
	}
	for _, other := range [][]byte{EncodeAppendix(nil), bytes.Repeat([]byte{7}, 32), database} {
		if got, err := readAppendix(bytes.NewReader(slices.Concat(database, other)), at); got != nil || err != nil {
			t.Errorf("%d other bytes: read %q, %v", len(other), got, err)
		}
	}
	for i := len(database) + len(appendixMagic); i < len(database)+appendixHeaderBytes+len(content); i++ {
		changed := slices.Clone(file)
		changed[i] ^= 0x80
		for how, damaged := range map[string][]byte{"changed": changed, "cut": file[:i]} {
			if _, err := readAppendix(bytes.NewReader(damaged), at); !errors.Is(err, ErrDamaged) {
				t.Errorf("%s at byte %d: %v", how, i, err)
			}
		}
	}
}
