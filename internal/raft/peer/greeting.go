package peer

import (
	"errors"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"strings"

	"github.com/keelson-db/keelson/internal/raft/peercodec"
	"github.com/keelson-db/keelson/internal/raft/replica"
	"github.com/keelson-db/keelson/internal/state/membership"
)

// Headers that members exchange in the request and the response at the start of every connection. The first
// five are etcd's.
const (
	headerCluster    = "X-Etcd-Cluster-Id"
	headerFrom       = "X-Server-From"
	headerTo         = "X-Raft-To"
	headerVersion    = "X-Server-Version"
	headerMinCluster = "X-Min-Cluster-Version"

	headerProtocol    = "X-Keelson-Protocol"    // lowest and highest supported version of the peer protocol, for example 1-1
	headerLevel       = "X-Keelson-Level"       // feature level of the release
	headerStateLevel  = "X-Keelson-State-Level" // feature level of the sender's state; earlier releases omit it
	headerIncarnation = "X-Keelson-Incarnation"
	// headerToIncarnation is the incarnation that the sender has recorded for the receiver. It is absent if there is none.
	headerToIncarnation = "X-Keelson-To-Incarnation"
	headerRun           = "X-Keelson-Run"
	headerTerm          = "X-Keelson-Term"
	headerLast          = "X-Keelson-Last"
	headerPriority      = "X-Keelson-Priority"
	headerLeaseReads    = "X-Keelson-Lease-Reads"
	headerCommittedMark = "X-Keelson-Committed-Mark"
	headerLastMark      = "X-Keelson-Last-Mark"
)

// minClusterVersion is the value that etcd's members send in the header.
const minClusterVersion = "3.0.0"

// errInvalidGreeting reports headers that are not a valid greeting.
var errInvalidGreeting = errors.New("the greeting is not one of a member")

// greeting is the data that a member sends about itself.
type greeting struct {
	replica.Greeting
	lowest, highest uint64 // supported versions of the peer protocol
	level           uint64
	stateLevel      uint32 // 0 if the release does not send it
}

// writeGreeting writes the greeting of this member.
func (m *Mesh) writeGreeting(h http.Header) {
	m.writeIdentity(h)
	g := m.raft.Greeting()
	h.Set(headerProtocol, fmt.Sprintf("%d-%d", peercodec.LowestVersion, peercodec.HighestVersion))
	h.Set(headerLevel, strconv.FormatUint(uint64(m.o.Level), 10))
	if m.o.MinLevel != nil {
		h.Set(headerStateLevel, strconv.FormatUint(uint64(m.o.MinLevel()), 10))
	}
	h.Set(headerIncarnation, hex(g.Incarnation))
	h.Set(headerRun, hex(g.RunID))
	h.Set(headerTerm, strconv.FormatUint(g.Term, 10))
	h.Set(headerLast, strconv.FormatUint(g.LastIndex, 10))
	h.Set(headerPriority, strconv.Itoa(g.Priority))
	h.Set(headerLeaseReads, strconv.FormatBool(g.LeaseReads))
	h.Set(headerCommittedMark, formatMark(g.Committed))
	h.Set(headerLastMark, formatMark(g.Last))
}

// markFormat is the format of the index, the term and the checksum of a log entry in a header.
const markFormat = "%d-%d-%x"

func formatMark(m replica.Mark) string { return fmt.Sprintf(markFormat, m.Index, m.Term, m.Sum) }

// parseMark returns the zero value for a header that is missing, as in the greeting of an earlier release.
func parseMark(text string) (m replica.Mark) {
	if _, err := fmt.Sscanf(text, markFormat, &m.Index, &m.Term, &m.Sum); err != nil {
		return replica.Mark{}
	}
	return m
}

// writeReceiver writes what this member knows about the one that it greets.
func (m *Mesh) writeReceiver(h http.Header, to uint64) {
	h.Set(headerTo, hex(to))
	if known, ok := m.o.Members.Get(membership.ID(to)); ok && known.Incarnation != 0 {
		h.Set(headerToIncarnation, hex(known.Incarnation))
	}
}

// checkReceiver checks whom a greeting is for. If the sender has recorded another data directory for this member, this one
// has lost its data, and it stops. It may know no other member that could tell it: the founder of a cluster that has grown
// founds a second one when it is started as the first time.
func (m *Mesh) checkReceiver(h http.Header) error {
	local := m.raft.Greeting().Incarnation
	if h.Get(headerTo) != hex(m.local) {
		return errToMismatch
	}
	if recorded := h.Get(headerToIncarnation); recorded != "" && recorded != hex(local) {
		m.fail(fmt.Errorf("%w (the data directory has ID %x, and member %.20s has recorded ID %.20s)", replica.ErrDataLost, local, h.Get(headerFrom), recorded))
		return errToMismatch
	}
	return nil
}

// writeIdentity writes the headers that every response of the peer port has.
func (m *Mesh) writeIdentity(h http.Header) {
	h.Set(headerCluster, hex(m.cluster))
	h.Set(headerFrom, hex(m.local))
	h.Set(headerVersion, m.o.Version)
	h.Set(headerMinCluster, minClusterVersion)
}

// readGreeting parses the greeting of another member.
func readGreeting(h http.Header) (g greeting, err error) {
	number := func(name string, base int) (n uint64) {
		n, bad := strconv.ParseUint(h.Get(name), base, 64)
		if bad != nil && err == nil {
			err = fmt.Errorf("%w: %s is %.40q", errInvalidGreeting, name, h.Get(name))
		}
		return n
	}
	g.From, g.Incarnation, g.RunID = number(headerFrom, 16), number(headerIncarnation, 16), number(headerRun, 16)
	g.Term, g.LastIndex, g.level = number(headerTerm, 10), number(headerLast, 10), number(headerLevel, 10)
	if h.Get(headerStateLevel) != "" {
		g.stateLevel = uint32(min(number(headerStateLevel, 10), math.MaxUint32))
	}
	low, high, ok := strings.Cut(h.Get(headerProtocol), "-")
	lowest, bad1 := strconv.ParseUint(low, 10, 16)
	highest, bad2 := strconv.ParseUint(high, 10, 16)
	priority, bad3 := strconv.Atoi(h.Get(headerPriority))
	leases, bad4 := strconv.ParseBool(h.Get(headerLeaseReads))
	if wrong := errors.Join(bad1, bad2, bad3, bad4); err == nil && (!ok || wrong != nil) {
		err = fmt.Errorf("%w: %.20q, %.20q, %.20q", errInvalidGreeting, h.Get(headerProtocol), h.Get(headerPriority), h.Get(headerLeaseReads))
	}
	g.lowest, g.highest, g.Priority, g.LeaseReads = lowest, highest, priority, leases
	g.Committed, g.Last = parseMark(h.Get(headerCommittedMark)), parseMark(h.Get(headerLastMark))
	return g, err
}

// compatible reports whether both members support a common version of the peer protocol.
func (g *greeting) compatible() bool {
	return g.lowest <= peercodec.HighestVersion && g.highest >= peercodec.LowestVersion
}

func hex(id uint64) string { return strconv.FormatUint(id, 16) }
