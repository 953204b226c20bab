package command

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

// Encoded is a command of an entry whose body is not decoded yet. The member that proposed it still has the
// request and need not decode it.
type Encoded struct {
	ID   uint64
	Kind Kind
	Body []byte // aliases the entry

	raw    []byte // the complete command, starting with its size
	client []byte // the client of the command before, if the Body refers to it
}

// Split passes the commands of an entry to yield, in order, until yield returns false. If the bytes are
// malformed it returns an error after it has passed the commands before them. The log's checksums exclude a
// disk error, so that is a bug.
func Split(entry []byte, yield func(Encoded) bool) error {
	_, rest, err := SplitHeader(entry)
	if err != nil {
		return err
	}
	var client []byte
	for len(rest) > 0 {
		e, ok := first(rest)
		if !ok {
			return fmt.Errorf("%w: the size of a command does not fit its entry", ErrMalformed)
		}
		rest = rest[len(e.raw):]
		if e.hasSameClient() {
			e.client = client
		} else {
			client = e.ownClient()
		}
		if !yield(e) {
			return nil
		}
	}
	return nil
}

// first returns the first of some commands. ok is false if it is not complete.
func first(commands []byte) (e Encoded, ok bool) {
	size, n := binary.Uvarint(commands)
	if n <= 0 || size < headerBytes || size > uint64(len(commands)-n) {
		return e, false
	}
	raw := commands[:n+int(size)]
	c := raw[n:]
	return Encoded{ID: binary.BigEndian.Uint64(c), Kind: Kind(c[8]), Body: c[headerBytes:], raw: raw}, true
}

// begins reports whether the body begins with a caller of this type.
func (e Encoded) begins(caller byte) bool {
	return e.Kind&authenticatedFlag != 0 && len(e.Body) > 0 && e.Body[0] == caller
}

// hasSameClient reports whether the command refers to the client of the one before.
func (e Encoded) hasSameClient() bool { return e.begins(bySame) }

// ownClient returns the beginning of the body that names the client; nil if it names none.
func (e Encoded) ownClient() []byte {
	if !e.begins(byClient) {
		return nil
	}
	d := reader{b: e.Body[1:]}
	d.uvarint()
	for range 3 {
		d.bytes()
	}
	if d.err != nil {
		return nil // Decode returns the error
	}
	return e.Body[:len(e.Body)-len(d.b)]
}

// Equal reports whether AppendEncoded has written the same command as encoded.
func (e Encoded) Equal(encoded []byte) bool {
	if !e.hasSameClient() {
		return bytes.Equal(e.raw, encoded)
	}
	c, _ := first(encoded)
	op := e.Body[1:]
	return c.ID == e.ID && c.Kind == e.Kind && len(c.Body) == len(e.client)+len(op) &&
		bytes.HasPrefix(c.Body, e.client) && bytes.HasSuffix(c.Body, op)
}

// Count returns the number of commands in an entry, or an error if the entry is malformed.
func Count(entry []byte) (n int, err error) {
	err = Split(entry, func(Encoded) bool {
		n++
		return true
	})
	return n, err
}

// BaseKind returns the command's kind without the flag for the caller's identity.
func (e Encoded) BaseKind() Kind { return e.Kind.base() }

// Decode decodes the command's body.
func (e Encoded) Decode() (Op, error) {
	if e.Kind&authenticatedFlag != 0 {
		return e.decodeAuthenticated()
	}
	switch e.Kind {
	case Put:
		return decodeMessage(e.Body, new(pb.PutRequest))
	case DeleteRange:
		return decodeMessage(e.Body, new(pb.DeleteRangeRequest))
	case Txn:
		return decodeMessage(e.Body, new(pb.TxnRequest))
	case DeltaUpdate:
		return decodeUpdate(e.Body)
	case Compact:
		return decodeMessage(e.Body, new(pb.CompactionRequest))
	case GrantLease:
		return decodeMessage(e.Body, new(pb.LeaseGrantRequest))
	case RenewLease:
		return decodeMessage(e.Body, new(pb.LeaseKeepAliveRequest))
	case RevokeLeases:
		return decodeLeaseRevoke(e.Body)
	case CheckpointLease:
		return decodeLeaseCheckpoint(e.Body)
	case PublishMember, AnnounceMember:
		return decodeMemberPublish(e.Body, e.Kind == AnnounceMember)
	case UpdateMember:
		d := reader{b: e.Body}
		return &MemberUpdate{ID: d.uvarint(), PeerURLs: d.strings()}, d.end()
	case MarkDigest:
		d := reader{b: e.Body}
		return &DigestMark{ID: d.uvarint()}, d.end()
	case ReportDigest:
		return decodeDigestReport(e.Body)
	case PurgeHistory:
		return decodePurge(e.Body)
	case ReportPurge:
		return decodePurgeReport(e.Body)
	case SetQuota:
		return decodeMessage(e.Body, new(keelsonpb.SetQuotaRequest))
	case CountQuota:
		return new(QuotaCount), (&reader{b: e.Body}).end()
	case SetLevel:
		d := reader{b: e.Body}
		return &ClusterLevel{Level: d.uint32()}, d.end()
	case RaiseAlarm:
		return decodeMessage(e.Body, new(pb.AlarmRequest))
	case SetDowngrade:
		d := reader{b: e.Body}
		return &Downgrade{Target: d.string()}, d.end()
	}
	return e.decodeAuth()
}

// decodeAuthenticated decodes the identity of the caller and then the operation.
func (e Encoded) decodeAuthenticated() (Op, error) {
	d := reader{b: e.Body}
	from := &d
	if e.hasSameClient() {
		d.byte()
		from = &reader{b: e.client}
	}
	caller := from.identity()
	if from.err != nil {
		return nil, from.err
	}
	e.Kind, e.Body = e.BaseKind(), d.b
	op, err := e.Decode()
	if err != nil {
		return nil, err
	}
	return Authenticated{Caller: caller, Op: op}, nil
}

// identity decodes a caller, but not one that is the client of the command before.
func (r *reader) identity() (i Identity) {
	switch r.byte() {
	case byUser:
		i.AuthRev, i.User = r.uvarint(), r.string()
	case byClient:
		i.AuthRev, i.User, i.CertificateName, i.Address = r.uvarint(), r.string(), r.string(), r.string()
	case byMember:
		i.Member = true
	default:
		r.fail()
	}
	return i
}

// decodeAuth decodes the operations on users and roles.
func (e Encoded) decodeAuth() (Op, error) {
	switch e.Kind {
	case EnableAuth:
		d := reader{b: e.Body}
		return &AuthEnable{Key: []byte(d.string())}, d.end()
	case DisableAuth:
		return decodeMessage(e.Body, new(pb.AuthDisableRequest))
	case AddUser:
		return decodeMessage(e.Body, new(pb.AuthUserAddRequest))
	case DeleteUser:
		return decodeMessage(e.Body, new(pb.AuthUserDeleteRequest))
	case ChangePassword:
		return decodeMessage(e.Body, new(pb.AuthUserChangePasswordRequest))
	case GrantRole:
		return decodeMessage(e.Body, new(pb.AuthUserGrantRoleRequest))
	case RevokeRole:
		return decodeMessage(e.Body, new(pb.AuthUserRevokeRoleRequest))
	case AddRole:
		return decodeMessage(e.Body, new(pb.AuthRoleAddRequest))
	case DeleteRole:
		return decodeMessage(e.Body, new(pb.AuthRoleDeleteRequest))
	case GrantPermission:
		return decodeMessage(e.Body, new(pb.AuthRoleGrantPermissionRequest))
	case RevokePermission:
		return decodeMessage(e.Body, new(pb.AuthRoleRevokePermissionRequest))
	}
	return nil, fmt.Errorf("command kind %d: %w", e.Kind, ErrUnknownKind)
}

// decodeMessage decodes a protobuf message. It drops unknown fields, because no command may depend on content
// that this release cannot interpret.
func decodeMessage[M proto.Message](body []byte, m M) (Op, error) {
	if err := (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(body, m); err != nil {
		return nil, fmt.Errorf("%w: decode %T: %w", ErrMalformed, m, err)
	}
	return m, nil
}

func decodeLeaseRevoke(body []byte) (Op, error) {
	d := reader{b: body}
	expired := d.byte()
	r := &LeaseRevoke{Expired: expired == 1 || expired == expiredWithRenewals}
	for n := d.count(1); n > 0; n-- {
		r.IDs = append(r.IDs, int64(d.uvarint()))
	}
	if expired == expiredWithRenewals {
		r.Renewals = make([]uint64, len(r.IDs))
		for i := range r.Renewals {
			r.Renewals[i] = d.uvarint()
		}
	}
	return r, d.end()
}

func decodeLeaseCheckpoint(body []byte) (Op, error) {
	d := reader{b: body}
	c := new(LeaseCheckpoint)
	for n := d.count(2); n > 0; n-- {
		c.Leases = append(c.Leases, RemainingTTL{ID: int64(d.uvarint()), Seconds: int64(d.uvarint())})
	}
	return c, d.end()
}

func decodeMemberPublish(body []byte, announced bool) (Op, error) {
	d := reader{b: body}
	m := &MemberPublish{ID: d.uvarint(), Name: d.string(), ClientURLs: d.strings()}
	if announced {
		m.Incarnation, m.Level, m.Version = d.uvarint(), d.uint32(), d.string()
		if m.Level == 0 {
			d.fail()
		}
	}
	return m, d.end()
}

// reader decodes the fields of a body and keeps the first error.
type reader struct {
	b   []byte
	err error
}

func (r *reader) fail() {
	r.b = nil
	r.err = ErrMalformed
}

func (r *reader) byte() byte {
	if len(r.b) == 0 {
		r.fail()
		return 0
	}
	v := r.b[0]
	r.b = r.b[1:]
	return v
}

func (r *reader) uvarint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.fail()
		return 0
	}
	r.b = r.b[n:]
	return v
}

// count returns the number of elements that follow. Each takes at least width bytes, so a wrong number can
// cause neither a large allocation nor a long loop.
func (r *reader) count(width int) uint64 {
	n := r.uvarint()
	if n > uint64(len(r.b)/width) {
		r.fail()
		return 0
	}
	return n
}

func (r *reader) uint32() uint32 {
	v := r.uvarint()
	if v > math.MaxUint32 {
		r.fail()
		return 0
	}
	return uint32(v)
}

func (r *reader) strings() (list []string) {
	for n := r.count(1); n > 0; n-- {
		list = append(list, r.string())
	}
	return list
}

func (r *reader) string() string { return string(r.bytes()) }

// bytes returns a text without a copy.
func (r *reader) bytes() []byte {
	n := r.count(1)
	b := r.b[:n]
	r.b = r.b[n:]
	return b
}

func (r *reader) end() error {
	if r.err == nil && len(r.b) > 0 {
		r.err = fmt.Errorf("%w: unexpected bytes at the end", ErrMalformed)
	}
	return r.err
}
