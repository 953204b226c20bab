package web

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

const (
	// grpcOverheadBytes is how much larger than the largest request a gRPC message may be, in bytes.
	grpcOverheadBytes = 512 << 10

	// jsonPerByte is how many bytes of JSON are allowed for each byte of a message. Base64 needs 1.34; field
	// names need the rest in a transaction of many small operations.
	jsonPerByte = 4

	// jsonOverheadBytes is how much JSON is allowed for a message in addition, in bytes.
	jsonOverheadBytes = 1 << 20

	// bodyTimeout limits how long a client may take to send a complete body.
	bodyTimeout = 5 * time.Minute
)

// bodyKey is the context key of a request's jsonBody.
type bodyKey struct{}

// jsonBody is the body of a request, with a size limit and the first error found in it. For a bidirectional
// stream the limit applies to each message, otherwise to the whole body.
type jsonBody struct {
	io.ReadCloser
	bidirectional bool
	limit         int64 // bytes
	cancel        func()
	onEOF         func()        // called at the end of the body; may be nil
	responseDone  chan struct{} // closed when the response is complete

	remaining int64 // remaining bytes of limit; used only by the goroutine that reads the body

	mu  sync.Mutex // guards err
	err error      // the first error in the body, or nil
}

func (g *gateway) newBody(r *http.Request, cancel func()) *jsonBody {
	return &jsonBody{
		ReadCloser: r.Body, bidirectional: IsBidirectional(r), cancel: cancel,
		limit: g.bodyBytes, remaining: g.bodyBytes, responseDone: make(chan struct{}),
	}
}

// setReadDeadline sets the deadline for reading the body. It is removed at the end of the body, because
// net/http then reads to detect whether the client is still connected.
func (b *jsonBody) setReadDeadline(control *http.ResponseController) {
	if control.SetReadDeadline(time.Now().Add(bodyTimeout)) != nil {
		return // the ResponseWriter has no connection
	}
	b.onEOF = func() { _ = control.SetReadDeadline(time.Time{}) }
}

// readAll reads the whole body of a bidirectional stream whose length is known in advance.
func (b *jsonBody) readAll() {
	all, err := io.ReadAll(b)
	if err != nil {
		_ = b.fail(status.Error(codes.InvalidArgument, err.Error())) // it is reported before the call is made
	}
	b.ReadCloser = io.NopCloser(bytes.NewReader(all))
}

// enableFullDuplex allows the client to send further messages while it receives responses. The returned
// function must be called at the end. The connection is not reused afterwards, because the client may still
// be sending.
func (b *jsonBody) enableFullDuplex(w http.ResponseWriter, r *http.Request, control *http.ResponseController) (end func()) {
	if r.ProtoMajor == 1 {
		w.Header().Set("Connection", "close")
	}
	// An error means that it is not needed: only net/http's HTTP/1 server reads the whole request before it
	// responds.
	_ = control.EnableFullDuplex()
	return func() {
		// The server ends a request only when no goroutine reads its body any more; the deadline wakes the
		// reader.
		_ = control.SetReadDeadline(time.Unix(1, 0)) // without a connection there is no such reader
	}
}

// Read implements io.Reader.
func (b *jsonBody) Read(p []byte) (int, error) {
	if b.remaining <= 0 {
		return 0, b.fail(bodyTooLarge(b.limit))
	}
	n, err := b.ReadCloser.Read(p[:min(int64(len(p)), b.remaining)])
	b.remaining -= int64(n)
	if errors.Is(err, io.EOF) && b.onEOF != nil {
		b.onEOF()
		b.onEOF = nil
	}
	return n, err
}

// fail records the first error in the body. It also cancels a bidirectional stream.
func (b *jsonBody) fail(fault error) error {
	b.mu.Lock()
	if b.err == nil {
		b.err = fault
	}
	fault = b.err
	b.mu.Unlock()
	if b.bidirectional {
		b.cancel()
	}
	return fault
}

// discard discards the rest of the body after an invalid message. Like etcd, it treats that as the end of the
// client's messages, and the client continues to receive responses. It returns at the end of the body, and
// cancels the call if the client has disconnected.
func (b *jsonBody) discard() {
	if _, err := io.Copy(io.Discard, b.ReadCloser); err != nil {
		b.cancel()
	}
}

// firstError returns the first error in the body, or nil.
func (b *jsonBody) firstError() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.err
}

// jsonMarshaler converts messages to JSON and back.
type jsonMarshaler struct{ runtime.JSONPb }

// NewDecoder implements runtime.Marshaler.
func (m *jsonMarshaler) NewDecoder(r io.Reader) runtime.Decoder {
	body, ok := r.(*jsonBody)
	if !ok {
		return m.JSONPb.NewDecoder(r)
	}
	return &decoder{body: body, json: json.NewDecoder(body), options: m.UnmarshalOptions}
}

// decoder reads messages from a body.
type decoder struct {
	body    *jsonBody
	json    *json.Decoder
	options protojson.UnmarshalOptions
	started bool // at least one message was read
}

// Decode implements runtime.Decoder.
func (d *decoder) Decode(v any) error {
	if d.body.bidirectional {
		d.body.remaining = d.body.limit
	}
	var text json.RawMessage
	err := d.json.Decode(&text)
	if errors.Is(err, io.EOF) {
		return io.EOF
	}
	if err == nil {
		err = d.options.Unmarshal(text, v.(proto.Message))
	}
	if err == nil {
		d.started = true
		return nil
	}
	if d.started && d.body.firstError() == nil {
		d.body.discard()
		return io.EOF
	}
	err = d.body.fail(status.Error(codes.InvalidArgument, err.Error()))
	if d.body.bidirectional {
		// fail has cancelled the call. Returning io.EOF at once would make the caller end the request stream
		// normally, and the client might see that instead of the error.
		<-d.body.responseDone
		return io.EOF
	}
	return err
}
