package etcddir

import "google.golang.org/protobuf/encoding/protowire"

// maxField is the highest field number that is read.
const maxField = 17

// message is an encoded message whose Go type is not available. The arrays are indexed by field number.
type message struct {
	has    [maxField + 1]bool
	varint [maxField + 1]uint64
	bytes  [maxField + 1][]byte
	last   protowire.Number // of the field at the end
}

func parseMessage(b []byte) (m message, err error) {
	for len(b) > 0 {
		number, kind, n := protowire.ConsumeField(b)
		if n < 0 {
			return m, protowire.ParseError(n)
		}
		_, _, tag := protowire.ConsumeTag(b)
		value := b[tag:n]
		b, m.last = b[n:], number
		if number > maxField {
			continue
		}
		m.has[number] = true
		switch kind {
		case protowire.VarintType:
			m.varint[number], _ = protowire.ConsumeVarint(value)
		case protowire.BytesType:
			m.bytes[number], _ = protowire.ConsumeBytes(value)
		}
	}
	return m, nil
}
