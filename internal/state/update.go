package state

import (
	"errors"
	"hash/crc32"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/base/delta"
	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

const (
	// minDeltaValueBytes is the size of the smallest value that is replicated as a delta. A delta costs a read of the
	// previous version, which a smaller value does not repay.
	minDeltaValueBytes = 256
	// keptValueBytes bounds the buffer that is kept for the value of the next update.
	keptValueBytes = 64 << 10
)

// ErrBaseDiffers means that this member and the proposer of an update have different values for the version that it
// replaces, so one of them is damaged. It fails only the command and not the member, because otherwise one damaged
// proposer would stop all other members for good. The consistency check finds the damaged member.
var ErrBaseDiffers = errors.New("the members have different values for the version that this update replaces, " +
	"so it was not carried out: run keelson doctor, and try again on another member")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Shrink returns an operation with the same effect that takes fewer bytes in the log, or op itself if there is none. It
// leaves a transaction alone if its keys and value exceed maxBytes. Any goroutine may call it.
func (m *Machine) Shrink(op command.Op, maxBytes int) command.Op {
	a, authenticated := op.(command.Authenticated)
	if !authenticated {
		a.Op = op
	}
	r, ok := a.Op.(*pb.TxnRequest)
	if !ok || m.Level() < command.Deltas {
		return op
	}
	u, value, ok := command.UpdateOf(r)
	if !ok || len(value) < minDeltaValueBytes || 3*len(u.Key)+len(value) > maxBytes {
		return op
	}
	if !m.setDelta(&u, value) {
		return op
	}
	a.Op = &u
	if authenticated {
		return a
	}
	return a.Op
}

// setDelta fills in the Delta, Length and Sum of an update, and reports whether it did. It needs this member to have
// the version that the update replaces, and the delta to be at most half the size of the value.
func (m *Machine) setDelta(u *command.Update, value []byte) bool {
	view := m.kv.View()
	defer view.Close()
	if it, ok := view.Get(u.Key); !ok || it.Mod != mvcc.Rev(u.Mod) {
		return false
	}
	base, _, _, err := view.CurrentValue(u.Key)
	if err != nil {
		return false // the whole value replaces the unreadable one
	}
	least := (len(value) + command.MaxExpansion - 1) / command.MaxExpansion
	d, ok := delta.Append(make([]byte, 0, 2*least), base, value, len(value)/2)
	if !ok {
		return false
	}
	u.Delta = append(d, make([]byte, max(0, least-len(d)))...)
	u.Length, u.Sum = uint32(len(value)), crc32.Checksum(value, castagnoli)
	return true
}

// expand returns the transaction that an update stands for, which is valid until the next call. If the comparison is
// going to fail, the put has no value.
func (m *Machine) expand(u *command.Update) (*pb.TxnRequest, error) {
	tx := m.writer.NewTx()
	defer tx.Abort()
	if it, ok := tx.Get(u.Key); !ok || it.Mod != mvcc.Rev(u.Mod) {
		return u.Txn(nil), nil
	}
	base, _, _, err := tx.CurrentValue(u.Key)
	if err != nil {
		return nil, err
	}
	buffer := m.value[:0]
	if int(u.Length) > cap(buffer) {
		buffer = make([]byte, 0, u.Length)
	}
	value, err := delta.Apply(buffer, base, u.Delta, int(u.Length))
	if err != nil || crc32.Checksum(value, castagnoli) != u.Sum {
		return nil, ErrBaseDiffers
	}
	if cap(value) <= keptValueBytes {
		m.value = value
	}
	return u.Txn(value), nil
}
