// Package runaway overloads a server in the ways in which faulty clients do, for the benchmark and for tests.
package runaway

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

const (
	// prefix and prefixEnd enclose the keys that Fill writes.
	prefix, prefixEnd = "runaway/pods/", "runaway/pods0"
	// podBytes and putBytes are the sizes of the values that Fill and the puts write.
	podBytes, putBytes = 5000, 1_000_000
	// connections is how many gRPC connections one runaway has.
	connections = 8
	// retryPause follows a failed call, as in etcd's client.
	retryPause = 25 * time.Millisecond
)

// Kind is one kind of runaway: a number of callers that each repeat a call.
type Kind struct {
	Name    string
	Callers int
	call    func(context.Context, target) error
}

// target is the server, as one caller reaches it.
type target struct {
	conn  *grpc.ClientConn
	web   *http.Client
	url   string
	value []byte // of putBytes, shared by all callers
}

// OverGRPC returns full lists, sorted lists, large puts, and watches from revision 1 that never read.
func OverGRPC() []Kind {
	list := func(order pb.RangeRequest_SortOrder, by pb.RangeRequest_SortTarget) func(context.Context, target) error {
		return func(ctx context.Context, t target) error {
			return t.invoke(ctx, pb.KV_Range_FullMethodName, &pb.RangeRequest{Key: []byte(prefix), RangeEnd: []byte(prefixEnd), SortOrder: order, SortTarget: by})
		}
	}
	return []Kind{
		{"lists", 32, list(pb.RangeRequest_NONE, pb.RangeRequest_KEY)},
		{"sorts", 16, list(pb.RangeRequest_DESCEND, pb.RangeRequest_MOD)},
		{"puts", 256, func(ctx context.Context, t target) error {
			return t.invoke(ctx, pb.KV_Put_FullMethodName, &pb.PutRequest{Key: []byte("runaway/grpc"), Value: t.value})
		}},
		{"watches", 400, neverRead},
	}
}

// OverHTTP returns lists and large puts through the JSON gateway and through /kv/.
func OverHTTP() []Kind {
	// A []byte becomes base64, which cannot fail.
	list, _ := json.Marshal(map[string][]byte{"key": []byte(prefix), "range_end": []byte(prefixEnd)})
	put, _ := json.Marshal(map[string][]byte{"key": []byte("runaway/json"), "value": random(putBytes)})
	return []Kind{
		{"jsonlists", 32, func(ctx context.Context, t target) error {
			return t.request(ctx, http.MethodPost, "/v3/kv/range", list)
		}},
		{"jsonputs", 64, func(ctx context.Context, t target) error { return t.request(ctx, http.MethodPost, "/v3/kv/put", put) }},
		{"httplists", 64, func(ctx context.Context, t target) error {
			return t.request(ctx, http.MethodGet, "/kv/"+prefix+"?prefix", nil)
		}},
		{"httpputs", 64, func(ctx context.Context, t target) error {
			return t.request(ctx, http.MethodPut, "/kv/runaway/http", t.value)
		}},
	}
}

// Server is the client port of a server.
type Server struct {
	Address string // host:port
	// CA, Cert and Key are the PEM files for mutual TLS; empty for plain text.
	CA, Cert, Key string
}

// tls returns nil for plain text.
func (s Server) tls() (*tls.Config, error) {
	if s.CA == "" {
		return nil, nil
	}
	return transport.TLSInfo{TrustedCAFile: s.CA, CertFile: s.Cert, KeyFile: s.Key}.ClientConfig()
}

func (s Server) url() string {
	if s.CA != "" {
		return "https://" + s.Address
	}
	return "http://" + s.Address
}

// Dial returns a new connection.
func (s Server) Dial() (*grpc.ClientConn, error) {
	config, err := s.tls()
	if err != nil {
		return nil, err
	}
	creds := insecure.NewCredentials()
	if config != nil {
		creds = credentials.NewTLS(config)
	}
	return grpc.NewClient("passthrough:///"+s.Address, grpc.WithTransportCredentials(creds),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)))
}

// Fill writes about this many bytes for the runaways to read.
func Fill(ctx context.Context, kv pb.KVClient, size int) error {
	const batch = 20
	for i := 0; i < size/podBytes; i += batch {
		txn := new(pb.TxnRequest)
		for j := range batch {
			put := &pb.PutRequest{Key: fmt.Appendf(nil, "%s%07d", prefix, i+j), Value: random(podBytes)}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
		}
		if _, err := kv.Txn(ctx, txn); err != nil {
			return fmt.Errorf("fill the store: %w", err)
		}
	}
	return nil
}

// callUntilDone is Run in this process.
func (k Kind) callUntilDone(ctx context.Context, s Server, times int) (succeeded int64, err error) {
	config, err := s.tls()
	if err != nil {
		return 0, err
	}
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: config, MaxIdleConnsPerHost: k.Callers * times}}
	defer web.CloseIdleConnections()
	var targets []target
	for value := random(putBytes); len(targets) < connections; {
		conn, err := s.Dial()
		if err != nil {
			return 0, err
		}
		defer func() { _ = conn.Close() }()
		targets = append(targets, target{conn, web, s.url(), value})
	}
	var done atomic.Int64
	var callers sync.WaitGroup
	for i := range k.Callers * times {
		callers.Go(func() {
			for ctx.Err() == nil {
				if k.call(ctx, targets[i%connections]) == nil {
					done.Add(1)
					continue
				}
				select {
				case <-ctx.Done():
				case <-time.After(retryPause):
				}
			}
		})
	}
	callers.Wait()
	return done.Load(), nil
}

// invoke makes a unary call and discards the response.
func (t target) invoke(ctx context.Context, method string, request proto.Message) error {
	return t.conn.Invoke(ctx, method, request, nil, grpc.ForceCodecV2(thriftyCodec{}))
}

// thriftyCodec decodes nothing and does not copy the value of a put, so that the client needs less memory than the server.
type thriftyCodec struct{}

func (thriftyCodec) Name() string                         { return "proto" }
func (thriftyCodec) Unmarshal(mem.BufferSlice, any) error { return nil }

func (thriftyCodec) Marshal(v any) (mem.BufferSlice, error) {
	put, ok := v.(*pb.PutRequest)
	if !ok {
		b, err := proto.Marshal(v.(proto.Message))
		return mem.BufferSlice{mem.SliceBuffer(b)}, err
	}
	const keyField, valueField = 1, 2
	head := protowire.AppendBytes(protowire.AppendTag(nil, keyField, protowire.BytesType), put.Key)
	head = protowire.AppendVarint(protowire.AppendTag(head, valueField, protowire.BytesType), uint64(len(put.Value)))
	return mem.BufferSlice{mem.SliceBuffer(head), mem.SliceBuffer(put.Value)}, nil
}

// neverRead opens a watch from revision 1 and reads only its confirmation.
func neverRead(ctx context.Context, t target) error {
	stream, err := pb.NewWatchClient(t.conn).Watch(ctx)
	if err != nil {
		return err
	}
	create := &pb.WatchCreateRequest{Key: []byte(prefix), RangeEnd: []byte(prefixEnd), StartRevision: 1}
	if err := stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}); err != nil {
		return err
	}
	if _, err := stream.Recv(); err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}

func (t target) request(ctx context.Context, method, path string, body []byte) error {
	r, err := http.NewRequestWithContext(ctx, method, t.url+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	response, err := t.web.Do(r)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	if _, err = io.Copy(io.Discard, response.Body); err == nil && response.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s %s: %s", method, path, response.Status)
	}
	return err
}

func random(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails
	return b
}

// Writes are the results of a well-behaved client.
type Writes struct {
	Acknowledged, Failed int64
	Worst                time.Duration
}

// RenewLock writes a key ten times a second until the end, as the holder of a lock does.
func RenewLock(ctx context.Context, kv pb.KVClient, key string, end time.Time) (w Writes) {
	ctx, stop := context.WithDeadline(ctx, end)
	defer stop()
	ticks := time.NewTicker(100 * time.Millisecond)
	defer ticks.Stop()
	for {
		select {
		case <-ctx.Done():
			return w
		case <-ticks.C:
		}
		call, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		start := time.Now()
		if _, err := kv.Put(call, &pb.PutRequest{Key: []byte(key), Value: []byte("holder")}); err != nil {
			w.Failed++
		} else {
			w.Acknowledged++
		}
		w.Worst = max(w.Worst, time.Since(start))
		cancel()
	}
}
