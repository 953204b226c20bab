package command

import (
	"encoding/binary"
	"fmt"
)

// ChangeKind is the type of a membership change. The numbers are on disk.
type ChangeKind uint8

// The kinds of changes.
const (
	AddVoter      ChangeKind = 1
	AddLearner    ChangeKind = 2
	PromoteMember ChangeKind = 3
	RemoveMember  ChangeKind = 4
	AddReplica    ChangeKind = 5 // needs the level ReadReplicas
)

// AddsLearner reports whether a change adds a member that raft treats as a learner.
func (k ChangeKind) AddsLearner() bool { return k == AddLearner || k == AddReplica }

// MemberChange adds, promotes or removes one member. It is not part of an entry with other commands: it has an
// entry of its own, a raft configuration change, and is stored in that entry's context.
type MemberChange struct {
	Kind     ChangeKind
	Member   uint64
	PeerURLs []string // of an added member
}

// AppendChange appends an encoded change with the ID of its proposal to b: format (1), ID (8, big endian), kind
// (1), member, number of peer URLs, peer URLs, as uvarints and strings.
func AppendChange(b []byte, id uint64, c MemberChange) []byte {
	b = binary.BigEndian.AppendUint64(append(b, FormatV1), id)
	b = binary.AppendUvarint(append(b, byte(c.Kind)), c.Member)
	return appendStrings(b, c.PeerURLs)
}

// DecodeChange decodes the output of AppendChange.
func DecodeChange(b []byte) (id uint64, c MemberChange, err error) {
	if len(b) < 1+headerBytes {
		return 0, c, fmt.Errorf("%w: truncated membership change", ErrMalformed)
	}
	if b[0] != FormatV1 {
		return 0, c, fmt.Errorf("membership change in format %d: %w", b[0], ErrUnknownKind)
	}
	id = binary.BigEndian.Uint64(b[1:])
	d := reader{b: b[1+headerBytes:]}
	c = MemberChange{Kind: ChangeKind(b[headerBytes]), Member: d.uvarint(), PeerURLs: d.strings()}
	if c.Kind < AddVoter || c.Kind > AddReplica {
		return 0, c, fmt.Errorf("membership change of kind %d: %w", c.Kind, ErrUnknownKind)
	}
	return id, c, d.end()
}
