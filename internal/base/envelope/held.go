package envelope

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
)

// ReadWrappedKey reads the wrapped data key at the beginning of a stream. It returns nil if the stream is not
// encrypted.
func ReadWrappedKey(r io.Reader) ([]byte, error) {
	const keyOffset = StreamHeadBytes + 2
	head, err := io.ReadAll(io.LimitReader(r, int64(keyOffset+maxWrappedBytes)))
	if err != nil || len(head) < keyOffset || !IsStream(head[:StreamHeadBytes]) {
		return nil, err
	}
	end := keyOffset + int(binary.BigEndian.Uint16(head[StreamHeadBytes:]))
	if end == keyOffset || end > len(head) {
		return nil, fmt.Errorf("%w: its header is not readable", ErrDamaged)
	}
	return head[keyOffset:end], nil
}

// NeedsCommand reports whether unwrapping a data key runs a command.
func NeedsCommand(wrapped []byte) bool { return len(wrapped) > 0 && wrapped[0] == wrappedByCommand }

// Holds checks that a new process with these keys could unwrap a data key: unlike Unwrap, it ignores the data keys that
// this process has cached. first reports whether the data key is wrapped with the key that also wraps new ones. The
// errors are those of Unwrap.
func (k *Keys) Holds(ctx context.Context, wrapped []byte) (first bool, err error) {
	if k == nil {
		return false, k.missing(wrapped)
	}
	_, source, err := k.ask(ctx, wrapped)
	return err == nil && source == 0 && wrapsNow(k.sources[0], wrapped), err
}

// wrapsNow reports whether s would wrap a new data key with the same key as this one. s must be the source that
// unwrapped it.
func wrapsNow(s source, wrapped []byte) bool {
	if NeedsCommand(wrapped) {
		return true
	}
	id, err := s.version()
	return err == nil && id == fmt.Sprintf("%x", wrapped[1:1+keyIDBytes])
}
