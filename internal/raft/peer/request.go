package peer

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/keelson-db/keelson/internal/raft/peercodec"
	"github.com/keelson-db/keelson/internal/raft/replica"
)

// RequestKind is the type of a request to another member. The numbers are part of the protocol.
type RequestKind uint16

// The requests of this release, with the sizes of the fields in request and response (bytes).
const (
	RequestRenew          RequestKind = 1  // lease (8); response: time to live in seconds (8)
	RequestTimeToLive     RequestKind = 2  // lease (8); response: remaining seconds (8), granted seconds (8), whether the lease exists (1)
	RequestPromote        RequestKind = 3  // member (8); empty response
	RequestReportTransfer RequestKind = 4  // log index (8) after which a member that catches up needs the log; empty response
	RequestStatus         RequestKind = 6  // empty; response: the state of the member in JSON
	RequestSelfReport     RequestKind = 7  // empty; response: a doctor.SelfReport
	RequestLoad           RequestKind = 8  // a TopRequest in JSON; response: a TopResponse in JSON
	RequestPinLog         RequestKind = 9  // log index (8) after which a read replica needs the log; empty response
	RequestOfferBackup    RequestKind = 10 // name of a store in which the sender, a read replica, offers to write the backup; empty response
	requestDial           RequestKind = 5  // empty request and response: the receiver dials the sender, which then sends HTTP requests on that connection
)

const (
	// maxPendingRequests limits the requests to one member that wait for an answer, and the requests of one member that
	// are handled concurrently (count).
	maxPendingRequests = 4096
	// maxRequestTime limits the time for an answer, even if the caller's deadline is later.
	maxRequestTime = 30 * time.Second
	// requestHeaderBytes and responseHeaderBytes are the sizes of the headers of a request and of an answer (bytes).
	requestHeaderBytes  = 8 + 4 + 2
	responseHeaderBytes = 8 + 2
)

// Errors of a request without an answer. After ErrUnreachable, and after the context is done, the request may
// or may not have been carried out.
var (
	// ErrUnreachable reports that the member is not connected in both directions, or that the connection
	// broke during the request.
	ErrUnreachable = errors.New("send a request to another member: it is not connected")
	// ErrBusy reports that too many requests to the member wait for an answer.
	ErrBusy = errors.New("send a request to another member: too many requests are pending")
	// ErrTooLong reports that a request does not fit into one frame.
	ErrTooLong = errors.New("send a request to another member: it is too long")
)

// The result codes of answers. A code of codeStatus or more is a gRPC status: the code is codeStatus plus the
// gRPC code.
const (
	codeOK               = 0
	codeFailed           = 1
	codeUnknown          = 2 // the receiver does not support this type of request
	codeBusy             = 3
	codeNotPrimary       = 4
	codeDeadlineExceeded = 5 // the deadline has passed
	codeStatus           = 1000
)

// RemoteError is an error that the other member returned for a request.
type RemoteError struct {
	Code uint16
	Text string
}

// Error implements error.
func (f *RemoteError) Error() string { return f.Text }

// ErrUnknownRequest is returned by a RequestHandler for a type of request that it does not support.
var ErrUnknownRequest = errors.New("this release does not support this type of request")

// RequestHandler handles the requests of other members. It is called concurrently, and must return when its context is
// done.
type RequestHandler interface {
	// HandleRequest returns at most peercodec.MaxControlBytes. A *RemoteError is transmitted unchanged, of other errors
	// only the text.
	HandleRequest(ctx context.Context, from uint64, kind RequestKind, body []byte) ([]byte, error)
}

// requestResult is the result of a request.
type requestResult struct {
	body []byte
	err  error
}

// Request sends a request to another member and waits for the answer. Errors of the other member are returned as
// *RemoteError.
func (m *Mesh) Request(ctx context.Context, to uint64, kind RequestKind, body []byte) ([]byte, error) {
	r := m.remote(to)
	switch {
	case r == nil:
		return nil, ErrUnreachable
	case requestHeaderBytes+len(body) > peercodec.MaxControlBytes:
		return nil, ErrTooLong
	}
	timeout := maxRequestTime
	if deadline, ok := ctx.Deadline(); ok {
		timeout = max(0, min(timeout, time.Until(deadline)))
	}
	id, done, err := r.registerRequest()
	if err != nil {
		return nil, err
	}
	b := make([]byte, 0, requestHeaderBytes+len(body))
	b = binary.LittleEndian.AppendUint64(b, id)
	b = binary.LittleEndian.AppendUint32(b, uint32(timeout.Milliseconds()))
	b = append(binary.LittleEndian.AppendUint16(b, uint16(kind)), body...)
	if !r.senders[replica.Urgent].queue.put(peercodec.Request, b) {
		r.finishRequest(id, requestResult{err: ErrUnreachable})
	}
	select {
	case got := <-done:
		return got.body, got.err
	case <-ctx.Done():
		r.finishRequest(id, requestResult{})
		return nil, ctx.Err()
	}
}

// registerRequest registers a request and returns the channel for its answer.
func (r *remote) registerRequest() (id uint64, done chan requestResult, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case !r.sending[replica.Urgent]:
		return 0, nil, ErrUnreachable
	case len(r.pendingRequests) >= maxPendingRequests:
		return 0, nil, ErrBusy
	}
	r.lastRequestID++
	done = make(chan requestResult, 1)
	r.pendingRequests[r.lastRequestID] = done
	return r.lastRequestID, done, nil
}

// finishRequest delivers the result of a request, unless it has already been delivered.
func (r *remote) finishRequest(id uint64, got requestResult) {
	r.mu.Lock()
	done := r.pendingRequests[id]
	delete(r.pendingRequests, id)
	r.mu.Unlock()
	if done != nil {
		done <- got
	}
}

// failPendingRequests fails all pending requests with ErrUnreachable, because a connection broke on which they or their
// answers may have been lost. The caller holds the mutex.
func (r *remote) failPendingRequests() {
	for id, done := range r.pendingRequests {
		delete(r.pendingRequests, id)
		done <- requestResult{err: ErrUnreachable}
	}
}

// handleResponse handles an answer.
func (r *remote) handleResponse(b []byte) error {
	if len(b) < responseHeaderBytes {
		return fmt.Errorf("%w: an answer of %d bytes", peercodec.ErrMalformed, len(b))
	}
	got := requestResult{}
	content := bytes.Clone(b[responseHeaderBytes:])
	switch code := binary.LittleEndian.Uint16(b[8:]); code {
	case codeOK:
		got.body = content
	case codeBusy:
		got.err = ErrBusy
	case codeDeadlineExceeded:
		got.err = context.DeadlineExceeded
	default:
		got.err = &RemoteError{Code: code, Text: string(content)}
	}
	r.finishRequest(binary.LittleEndian.Uint64(b), got)
	return nil
}

// handleRequest starts handling a request and does not wait for the result. The reader of the urgent lane calls it.
func (r *remote) handleRequest(b []byte) error {
	if len(b) < requestHeaderBytes {
		return fmt.Errorf("%w: a request of %d bytes", peercodec.ErrMalformed, len(b))
	}
	id, kind := binary.LittleEndian.Uint64(b), RequestKind(binary.LittleEndian.Uint16(b[12:]))
	timeout := time.Duration(binary.LittleEndian.Uint32(b[8:])) * time.Millisecond
	responses := r.senders[replica.Urgent].queue
	select {
	case r.handling <- struct{}{}:
	default:
		responses.put(peercodec.Response, encodeResponse(id, nil, &RemoteError{Code: codeBusy}))
		return nil
	}
	body := bytes.Clone(b[requestHeaderBytes:])
	r.mesh.serving.Go(func() {
		defer func() { <-r.handling }()
		ctx, cancel := context.WithTimeout(r.ctx, min(timeout, maxRequestTime))
		defer cancel()
		var content []byte
		var err error
		if kind == requestDial {
			err = r.serveReverse(ctx)
		} else {
			content, err = r.mesh.o.RequestHandler.HandleRequest(ctx, r.id, kind, body)
		}
		// The request may have come on a new connection that this member's sender does not use yet.
		responses.await(ctx, peercodec.Response, encodeResponse(id, content, err))
	})
	return nil
}

// encodeResponse returns the body of an answer.
func encodeResponse(id uint64, content []byte, err error) []byte {
	code := uint16(codeOK)
	if err != nil {
		var failure *RemoteError
		if !errors.As(err, &failure) {
			failure = &RemoteError{Code: codeFailed, Text: err.Error()}
			switch {
			case errors.Is(err, ErrUnknownRequest):
				failure.Code = codeUnknown
			case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
				failure.Code = codeDeadlineExceeded
			}
		}
		code, content = failure.Code, []byte(failure.Text)
	}
	if responseHeaderBytes+len(content) > peercodec.MaxControlBytes {
		code, content = codeFailed, []byte("the answer is too long")
	}
	b := make([]byte, 0, responseHeaderBytes+len(content))
	b = binary.LittleEndian.AppendUint64(b, id)
	return append(binary.LittleEndian.AppendUint16(b, code), content...)
}

// noRequestHandler is a RequestHandler that supports no requests.
type noRequestHandler struct{}

// HandleRequest implements RequestHandler.
func (noRequestHandler) HandleRequest(context.Context, uint64, RequestKind, []byte) ([]byte, error) {
	return nil, ErrUnknownRequest
}
