package command

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// MaxEntryBytes bounds the commands that are batched into one entry, in bytes. A larger command gets an entry
// of its own; its limit is the server's request limit.
const MaxEntryBytes = 1 << 20

// headerBytes is the size of a command's ID and kind, which precede its body.
const headerBytes = 8 + 1

// The type of an Authenticated's caller, in the first byte of its body.
const (
	byUser   = 0
	byMember = 1
	byClient = 2 // a user, or a caller without one, with certificate name and address
	bySame   = 3 // the client of the command before, which is in the same entry
)

// putSize returns the size of an encoded put, with room for the longest size of a command in front of it.
func putSize(r *pb.PutRequest) int {
	n := binary.MaxVarintLen32 + headerBytes + 2 + protowire.SizeBytes(len(r.Key)) + protowire.SizeBytes(len(r.Value))
	if r.Lease != 0 {
		n += 1 + protowire.SizeVarint(uint64(r.Lease))
	}
	if r.PrevKv || r.IgnoreValue || r.IgnoreLease {
		n += 3 * 2
	}
	return n
}

// size returns the maximum size of an encoded identity.
func (i Identity) size() int {
	return 1 + protowire.SizeVarint(i.AuthRev) +
		protowire.SizeBytes(len(i.User)) + protowire.SizeBytes(len(i.CertificateName)) + protowire.SizeBytes(len(i.Address))
}

// AppendEncoded appends one command to b in the format of an entry, starting with its size.
func AppendEncoded(b []byte, c Command) ([]byte, error) {
	kind, err := kindOf(c.Op)
	if err != nil {
		return b, err
	}
	// The size comes first and is known only after the body is written. Reserve space for its longest form and
	// close the gap afterwards, which is a short copy for the usual small request.
	start := len(b)
	op, identity := c.Op, 0
	if a, ok := op.(Authenticated); ok {
		op, identity = a.Op, a.Caller.size()
	}
	switch op := op.(type) { // a single allocation for the most frequent commands
	case *pb.PutRequest:
		b = slices.Grow(b, identity+putSize(op))
	case *Update:
		b = slices.Grow(b, identity+op.size())
	}
	b = append(b, make([]byte, binary.MaxVarintLen32)...)
	b = binary.BigEndian.AppendUint64(b, c.ID)
	b = append(b, byte(kind))
	if b, err = appendBody(b, c.Op); err != nil {
		return b[:start], err
	}
	size := len(b) - start - binary.MaxVarintLen32
	n := binary.PutUvarint(b[start:start+binary.MaxVarintLen32], uint64(size))
	copy(b[start+n:], b[start+binary.MaxVarintLen32:])
	return b[:start+n+size], nil
}

// AppendToEntry appends a command to an entry. encoded is what AppendEncoded has written for it, and before what it has written for
// the command before it in the entry, nil for none. The entry names a client only once if it has sent both.
func AppendToEntry(entry, before, encoded []byte) []byte {
	p, _ := first(before)
	c, _ := first(encoded)
	client := c.ownClient()
	if client == nil || !bytes.Equal(client, p.ownClient()) {
		return append(entry, encoded...)
	}
	op := c.Body[len(client):]
	entry = binary.AppendUvarint(entry, uint64(headerBytes+1+len(op)))
	entry = binary.BigEndian.AppendUint64(entry, c.ID)
	entry = append(entry, byte(c.Kind), bySame)
	return append(entry, op...)
}

func appendBody(b []byte, op Op) ([]byte, error) {
	switch op := op.(type) {
	case Authenticated:
		return appendBody(op.Caller.append(b), op.Op)
	case *pb.PutRequest:
		return appendPut(b, op), nil
	case *Update:
		return op.append(b), nil
	case *AuthEnable:
		return appendString(b, string(op.Key)), nil
	case *Downgrade:
		return appendString(b, op.Target), nil
	case *LeaseRevoke:
		return op.append(b), nil
	case *LeaseCheckpoint:
		return op.append(b), nil
	case *MemberPublish:
		return op.append(b), nil
	case *MemberUpdate:
		return appendStrings(binary.AppendUvarint(b, op.ID), op.PeerURLs), nil
	case *DigestMark:
		return binary.AppendUvarint(b, op.ID), nil
	case *DigestReport:
		return op.append(b), nil
	case *Purge:
		return op.append(b), nil
	case *PurgeReport:
		return op.append(b), nil
	case *QuotaCount:
		return b, nil
	case *ClusterLevel:
		return binary.AppendUvarint(b, uint64(op.Level)), nil
	case proto.Message:
		b, err := proto.MarshalOptions{}.MarshalAppend(b, op)
		if err != nil {
			return b, fmt.Errorf("encode %T: %w", op, err)
		}
		return b, nil
	}
	return b, fmt.Errorf("encode %T: %w", op, ErrUnknownKind)
}

// appendPut appends the protobuf encoding of a put. It is written by hand because most commands are puts.
func appendPut(b []byte, r *pb.PutRequest) []byte {
	if len(r.Key) > 0 {
		b = protowire.AppendTag(b, 1, protowire.BytesType)
		b = protowire.AppendBytes(b, r.Key)
	}
	if len(r.Value) > 0 {
		b = protowire.AppendTag(b, 2, protowire.BytesType)
		b = protowire.AppendBytes(b, r.Value)
	}
	if r.Lease != 0 {
		b = protowire.AppendTag(b, 3, protowire.VarintType)
		b = protowire.AppendVarint(b, uint64(r.Lease))
	}
	for i, set := range [...]bool{r.PrevKv, r.IgnoreValue, r.IgnoreLease} {
		if set {
			b = protowire.AppendTag(b, protowire.Number(4+i), protowire.VarintType)
			b = append(b, 1)
		}
	}
	return b
}

func (i Identity) append(b []byte) []byte {
	if i.Member {
		return append(b, byMember)
	}
	if i.Address == "" && i.CertificateName == "" {
		b = binary.AppendUvarint(append(b, byUser), i.AuthRev)
		return appendString(b, i.User)
	}
	b = binary.AppendUvarint(append(b, byClient), i.AuthRev)
	return appendString(appendString(appendString(b, i.User), i.CertificateName), i.Address)
}

// expiredWithRenewals is the first byte of a LeaseRevoke with Renewals.
const expiredWithRenewals = 2

func (r *LeaseRevoke) append(b []byte) []byte {
	expired := protowire.EncodeBool(r.Expired)
	if r.Renewals != nil {
		expired = expiredWithRenewals
	}
	b = binary.AppendUvarint(b, expired)
	b = binary.AppendUvarint(b, uint64(len(r.IDs)))
	for _, id := range r.IDs {
		b = binary.AppendUvarint(b, uint64(id))
	}
	for _, n := range r.Renewals {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

func (c *LeaseCheckpoint) append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(c.Leases)))
	for _, l := range c.Leases {
		b = binary.AppendUvarint(b, uint64(l.ID))
		b = binary.AppendUvarint(b, uint64(l.Seconds))
	}
	return b
}

func (m *MemberPublish) append(b []byte) []byte {
	b = binary.AppendUvarint(b, m.ID)
	b = appendString(b, m.Name)
	b = appendStrings(b, m.ClientURLs)
	if m.Level == 0 {
		return b
	}
	b = binary.AppendUvarint(b, m.Incarnation)
	b = binary.AppendUvarint(b, uint64(m.Level))
	return appendString(b, m.Version)
}

func appendStrings(b []byte, list []string) []byte {
	b = binary.AppendUvarint(b, uint64(len(list)))
	for _, s := range list {
		b = appendString(b, s)
	}
	return b
}

func appendString(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}
