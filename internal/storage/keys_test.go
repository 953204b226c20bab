package storage

import (
	"bytes"
	"strings"
	"testing"
)

func FuzzRecordKeyOrder(f *testing.F) {
	f.Add("a", int64(2), int32(0), "a\x00", int64(3), int32(1))
	f.Add("a\x00\x01", int64(1), int32(0), "a\x00\xff", int64(1), int32(0))
	f.Add("", int64(0), int32(0), "\x00", int64(1<<62), int32(1<<30))
	f.Fuzz(func(t *testing.T, a string, ar int64, as int32, b string, br int64, bs int32) {
		ar, br, as, bs = ar&(1<<63-1), br&(1<<63-1), as&(1<<31-1), bs&(1<<31-1)
		ka, kb := AppendRecordKey(nil, a, ar, as), AppendRecordKey(nil, b, br, bs)
		want := strings.Compare(a, b)
		if want == 0 && (ar != br || as != bs) {
			want = 1
			if ar > br || ar == br && as > bs {
				want = -1
			}
		}
		if got := bytes.Compare(ka, kb); got != want {
			t.Fatalf("%q@%d.%d against %q@%d.%d: %d, want %d", a, ar, as, b, br, bs, got, want)
		}
		shared, rev, sub, ok := SplitRecordKey(ka)
		if !ok || rev != ar || sub != as {
			t.Fatalf("split %x into %d.%d %v", ka, rev, sub, ok)
		}
		user, ok := UserKey(shared, nil)
		if !ok || string(user) != a {
			t.Fatalf("user key %q, want %q", user, a)
		}
		if len(ka) != recordKeyLen(a) {
			t.Fatalf("length %d, want %d", recordKeyLen(a), len(ka))
		}
		if bytes.Compare(AppendRecordLower(nil, a), ka) > 0 || bytes.Compare(AppendRecordUpper(nil, a), ka) <= 0 {
			t.Fatalf("bounds of %q do not enclose it", a)
		}
		if a < b && bytes.Compare(AppendRecordUpper(nil, a), AppendRecordLower(nil, b)) > 0 {
			t.Fatalf("%q ends behind the start of %q", a, b)
		}
	})
}

// TestRevisionRow compares the encoding of rows with the one that existing data directories contain.
func TestRevisionRow(t *testing.T) {
	r := Revision{PrevRev: 3, Value: Sum{Len: 14, CRC: 0x0816a228}, User: "a\x00b"}
	authored := r
	authored.Delete, authored.Time, authored.Author = true, 1_800_000_000_000, 300
	large, holds := r, r
	large.Large, holds.Holds = true, true
	for want, r := range map[string]Revision{
		"\x04\x03\x00\x0e\x08\x16\xa2\x28a\x00b":                                 large,
		"\x08\x03\x00\x0e\x08\x16\xa2\x28a\x00b":                                 holds,
		"\x00\x03\x00\x0e\x08\x16\xa2\x28a\x00b":                                 r,
		"\x03\x03\x00\x0e\x08\x16\xa2\x28\x80\xa0\xf1\xc2\xb1\x34\xac\x02a\x00b": authored,
	} {
		if got := AppendRevision(nil, r); string(got) != want {
			t.Errorf("%+v is encoded as %x, want %x", r, got, want)
		}
		if got, err := ParseRevision([]byte(want)); err != nil || got != r {
			t.Errorf("read %+v, %v; want %+v", got, err, r)
		}
	}
	for _, bad := range []string{"\x10\x03\x00\x0e\x08\x16\xa2\x28", "\x02\x03\x00\x0e\x08\x16\xa2\x28", "\x02\x03\x00\x0e\x08\x16\xa2\x28\x80", "\x02\x03\x00\x0e\x08\x16\xa2\x28\x05"} {
		if r, err := ParseRevision([]byte(bad)); err == nil {
			t.Errorf("%x was read as %+v", bad, r)
		}
	}
}

func FuzzParseKeys(f *testing.F) {
	f.Add([]byte("k\x00\x02123456789012"))
	f.Add([]byte("r12345678901"))
	f.Add([]byte("\x02\x03\x00\x0e\x08\x16\xa2\x28\x05\x06a"))
	f.Add([]byte("\x00\x00\x00\x00"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if shared, rev, sub, ok := SplitRecordKey(b); ok {
			if user, ok := UserKey(shared, nil); ok {
				if again := AppendRecordKey(nil, string(user), rev, sub); !bytes.Equal(again, b) {
					t.Fatalf("%x reads as %q@%d.%d, which is %x", b, user, rev, sub, again)
				}
			}
		}
		if rev, sub, ok := ParseRevisionKey(b); ok && !bytes.Equal(AppendRevisionKey(nil, rev, sub), b) {
			t.Fatalf("%x reads as revision %d.%d", b, rev, sub)
		}
		if r, err := ParseRevision(b); err == nil {
			again := make([]byte, r.len())
			r.put(again)
			if r2, err := ParseRevision(again); err != nil || r2 != r {
				t.Fatalf("%+v becomes %+v %v", r, r2, err)
			}
		}
	})
}
