// Package grpcproxy implements "etcd grpc-proxy". It forwards each gRPC call to a member, with the caller's token, and
// keeps no state.
//
// # Goroutines and limits
//
// A call has two goroutines, one for each direction, which end with it. Flags bound the size of messages and the number
// of calls on a connection; headerTimeout and memberTimeout bound HTTP requests.
package grpcproxy

import (
	"context"
	"errors"
	"io"
	"os"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	_ "google.golang.org/grpc/encoding/gzip" // clients may compress their requests
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// rawCodec passes messages through as bytes, without decoding them.
type rawCodec struct{}

func (rawCodec) Name() string { return "proto" }

func (rawCodec) Marshal(v any) ([]byte, error) { return *v.(*[]byte), nil }

func (rawCodec) Unmarshal(data []byte, v any) error {
	*v.(*[]byte) = data
	return nil
}

// rewrite changes an encoded message before it is forwarded. A nil rewrite leaves it unchanged.
type rewrite func(message []byte) ([]byte, error)

// forwarder passes calls on to the members.
type forwarder struct {
	members   grpc.ClientConnInterface
	namespace namespace
	advertise string // the only address in the member list; if empty, the list is the cluster's
}

// handle forwards one call of any kind.
func (f *forwarder) handle(_ any, client grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(client)
	request, response, err := f.namespace.rewrites(method)
	if err != nil {
		return err
	}
	if method == pb.Cluster_MemberList_FullMethodName && f.advertise != "" {
		response = f.listSelf
	}
	md, _ := metadata.FromIncomingContext(client.Context())
	md.Delete("grpc-accept-encoding") // each of the two connections negotiates its own compression
	ctx, cancel := context.WithCancelCause(metadata.NewOutgoingContext(client.Context(), md))
	defer cancel(nil)
	member, err := f.members.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method,
		grpc.ForceCodec(rawCodec{}))
	if err != nil {
		return err
	}
	go func() {
		if err := copyMessages(member.SendMsg, client.RecvMsg, request); errors.Is(err, io.EOF) {
			_ = member.CloseSend() // a failure shows up when the responses are read
		} else {
			cancel(err)
		}
	}()
	if header, err := member.Header(); err == nil && len(header) > 0 {
		_ = client.SetHeader(header) // cannot fail, because nothing was sent yet
	}
	err = copyMessages(client.SendMsg, member.RecvMsg, response)
	switch {
	case errors.Is(err, io.EOF):
		client.SetTrailer(member.Trailer())
		return nil
	case ctx.Err() != nil && client.Context().Err() == nil:
		return context.Cause(ctx) // why a request could not be passed on
	}
	return err
}

// copyMessages copies messages until one side fails. At the regular end the error is io.EOF.
func copyMessages(send, receive func(any) error, change rewrite) error {
	for {
		var message []byte
		err := receive(&message)
		if err == nil && change != nil {
			message, err = change(message)
		}
		if err == nil {
			err = send(&message)
		}
		if err != nil {
			return err
		}
	}
}

// listSelf replaces the member list with the proxy itself, as etcd's proxy does, so that clients that sync their
// endpoints from the list keep using the proxy.
func (f *forwarder) listSelf(message []byte) ([]byte, error) {
	r := new(pb.MemberListResponse)
	if err := proto.Unmarshal(message, r); err != nil {
		return nil, status.Errorf(codes.Internal, "grpc-proxy: read the member list: %v", err)
	}
	name, _ := os.Hostname() // only a label
	r.Members = []*pb.Member{{Name: name, ClientURLs: []string{f.advertise}}}
	return proto.Marshal(r)
}
