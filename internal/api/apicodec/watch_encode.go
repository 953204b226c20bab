package apicodec

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/mem"

	"github.com/keelson-db/keelson/internal/service/watch"
	"github.com/keelson-db/keelson/internal/state/mvcc"
)

// minSharedEventBytes is the minimum size in bytes of an encoded event that is passed to the transport without
// a copy, in memory shared with all other watchers. Copying a smaller one costs less than another buffer.
const minSharedEventBytes = 192

// inlineFieldsBytes is the space in bytes for the fields before a single event: the header has at most 46
// bytes, a watch ID 11.
const inlineFieldsBytes = 64

// WatchEncoder encodes watch responses as messages. The events are already encoded as complete fields of the
// message, so it writes only the few fields before them. One encoder serves all responses of a stream and
// belongs to the goroutine that sends them. Call SetMember once, SetTerm when the term may have changed, then
// for each response Load, and Next until there are no more messages.
type WatchEncoder struct {
	head          pb.ResponseHeader
	encodedHeader []byte // head encoded, reused for consecutive responses; empty when outdated
	resp          *watch.Response
	frames        [][]byte // the encoded events of resp
	sent          int      // how many of them are in earlier messages
}

// SetMember sets the cluster and member ID of the response headers.
func (e *WatchEncoder) SetMember(cluster, member uint64) {
	e.head.ClusterId, e.head.MemberId, e.encodedHeader = cluster, member, e.encodedHeader[:0]
}

// SetTerm sets the raft term of the next responses.
func (e *WatchEncoder) SetTerm(term uint64) {
	if e.head.RaftTerm != term {
		e.head.RaftTerm, e.encodedHeader = term, e.encodedHeader[:0]
	}
}

// setResponse begins a response that has no events yet.
func (e *WatchEncoder) setResponse(r *watch.Response) {
	e.resp = r
	if rev := int64(r.Rev); e.head.Revision != rev {
		e.head.Revision, e.encodedHeader = rev, e.encodedHeader[:0]
	}
	if len(e.encodedHeader) == 0 {
		e.encodedHeader = appendHeaderField(e.encodedHeader, &e.head)
	}
}

// Load begins a response and gets its encoded events from the store, which shares them between all watchers.
func (e *WatchEncoder) Load(store *mvcc.Store, r *watch.Response) error {
	e.setResponse(r)
	e.Unload()
	for _, ev := range r.Events {
		f, err := store.Frame(ev, r.PrevKV && ev.Pos.Rev > r.PrevAfter)
		if err != nil {
			return err
		}
		e.frames = append(e.frames, f)
	}
	return nil
}

// Unload drops the events of the last response, which a stream that waits would otherwise keep in memory.
func (e *WatchEncoder) Unload() {
	clear(e.frames)
	e.frames, e.sent = e.frames[:0], 0
}

// WatchMessage holds the events for one message of the current response, and the message's size. It is valid
// until the next Load or Unload.
type WatchMessage struct {
	frames   [][]byte
	fragment bool // more events of the same revision follow in other messages
	size     int
}

// Size returns the length of the message in bytes.
func (m WatchMessage) Size() int { return m.size }

// Next returns the next message to send, and whether there are more. A response is split only if its watcher
// allows fragments, it has several events and it reaches limit bytes. Each fragment then has as many events
// as stay below limit, but at least one.
func (e *WatchEncoder) Next(limit int) (m WatchMessage, more bool) {
	m.frames = e.frames[e.sent:]
	if e.resp.Fragment && len(m.frames) > 1 && e.fieldsSize(false)+totalLen(m.frames) >= limit {
		m.frames = e.nextFragment(m.frames, limit)
	}
	e.sent += len(m.frames)
	m.fragment = e.sent < len(e.frames)
	m.size = e.fieldsSize(m.fragment) + totalLen(m.frames)
	return m, m.fragment
}

func totalLen(frames [][]byte) (n int) {
	for _, f := range frames {
		n += len(f)
	}
	return n
}

// nextFragment returns the events of the next fragment.
func (e *WatchEncoder) nextFragment(frames [][]byte, limit int) [][]byte {
	size := e.fieldsSize(true)
	for i, f := range frames {
		size += len(f)
		if i > 0 && size >= limit {
			return frames[:i]
		}
	}
	return frames
}

// AppendMessage appends the m.Size() bytes of a message to b, which needs the capacity for them.
func (e *WatchEncoder) AppendMessage(b []byte, m WatchMessage) []byte {
	b = e.appendFields(b, m.fragment)
	for _, f := range m.frames {
		b = append(b, f...)
	}
	return b
}

// Message returns a message to be sent on its own, in a form that only Codec accepts. Large events are not
// copied.
func (e *WatchEncoder) Message(m WatchMessage) any {
	own, shared := m.size, 0 // bytes to write, events to share
	for _, f := range m.frames {
		if len(f) >= minSharedEventBytes {
			own -= len(f)
			shared++
		}
	}
	if shared == 0 {
		r := newResponseBuffer(m.size)
		r.b = e.AppendMessage(r.b, m)
		return r
	}
	if len(m.frames) == 1 && own <= inlineFieldsBytes {
		return e.encodeSingle(m.frames[0], m.fragment)
	}
	return e.encodeShared(m.frames, own, shared, m.fragment)
}

// singleEventMessage holds the most frequent message, one event for one watcher, in one allocation.
type singleEventMessage struct {
	Encoded
	parts  [2]mem.SliceBuffer
	bufs   [2]mem.Buffer
	fields [inlineFieldsBytes]byte
}

func (e *WatchEncoder) encodeSingle(frame []byte, fragment bool) *Encoded {
	m := new(singleEventMessage)
	m.parts[0], m.parts[1] = e.appendFields(m.fields[:0], fragment), frame
	m.bufs[0], m.bufs[1] = &m.parts[0], &m.parts[1]
	m.Bufs = m.bufs[:]
	return &m.Encoded
}

// encodeShared encodes a message in which some events are shared: written bytes and shared events alternate.
func (e *WatchEncoder) encodeShared(frames [][]byte, size, shared int, fragment bool) *Encoded {
	own := e.appendFields(make([]byte, 0, size), fragment)
	start := 0 // of the current piece of written bytes
	parts := make([]mem.SliceBuffer, 0, 2*shared+1)
	for _, f := range frames {
		if len(f) < minSharedEventBytes {
			own = append(own, f...)
			continue
		}
		if len(own) > start {
			parts = append(parts, own[start:len(own):len(own)])
			start = len(own)
		}
		parts = append(parts, f)
	}
	if len(own) > start {
		parts = append(parts, own[start:])
	}
	bufs := make(mem.BufferSlice, len(parts))
	for i := range parts {
		bufs[i] = &parts[i] // a pointer needs no allocation to be stored in the interface
	}
	return &Encoded{Bufs: bufs}
}

// fieldsSize returns the size of everything before the events.
func (e *WatchEncoder) fieldsSize(fragment bool) int {
	r := e.resp
	n := len(e.encodedHeader) + sizeInt(uint64(r.ID)) + sizeBool(r.Created) + sizeBool(r.Canceled) +
		sizeInt(uint64(r.CompactRev)) + sizeBool(fragment)
	if r.Reason != "" {
		n += sizeLen(len(r.Reason))
	}
	return n
}

// appendFields writes everything before the events.
func (e *WatchEncoder) appendFields(b []byte, fragment bool) []byte {
	r := e.resp
	b = append(b, e.encodedHeader...)
	b = appendInt(b, tag2Varint, uint64(r.ID))
	b = appendBool(b, tag3Varint, r.Created)
	b = appendBool(b, tag4Varint, r.Canceled)
	b = appendInt(b, tag5Varint, uint64(r.CompactRev))
	if r.Reason != "" {
		b = append(appendLen(b, tag6Bytes, len(r.Reason)), r.Reason...)
	}
	return appendBool(b, tag7Varint, fragment)
}
