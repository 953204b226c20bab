package rpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/keelson-db/keelson/internal/pb/electionpb"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/pb/lockpb"
	"github.com/keelson-db/keelson/internal/service/lock"
)

// fieldPath is a path from a request down to one of its fields: the message type of the request, the message
// fields on the way, and the message and name of the field itself, which is empty for a message without
// fields.
type fieldPath struct {
	path    []protoreflect.FieldDescriptor
	message protoreflect.MessageDescriptor
	name    string
}

func (f fieldPath) caseName() string {
	if f.name == "" {
		return string(f.message.Name())
	}
	return string(f.message.Name()) + "." + f.name
}

func (f fieldPath) String() string {
	var b strings.Builder
	for _, step := range f.path {
		b.WriteString(string(step.Name()) + ".")
	}
	return b.String() + f.caseName()
}

// fieldsOf returns the paths to all fields of a request. A message that contains itself, as a transaction
// may, is followed once.
func fieldsOf(m protoreflect.MessageDescriptor, path []protoreflect.FieldDescriptor) (all []fieldPath) {
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		if f.Message() == nil {
			all = append(all, fieldPath{path, m, string(f.Name())})
			continue
		}
		within := 0
		for _, step := range path {
			if step.Message() == f.Message() {
				within++
			}
		}
		if within < 1 || f.Message().Name() != "TxnRequest" && within < 2 {
			all = append(all, fieldsOf(f.Message(), append(slices.Clip(path), f))...)
		}
	}
	if m.Fields().Len() == 0 {
		all = append(all, fieldPath{path, m, ""})
	}
	return all
}

// rpcMethod is one method of the services.
type rpcMethod struct {
	full  string
	input protoreflect.MessageDescriptor
	// stream describes it if it is a streaming method.
	stream *grpc.StreamDesc
}

// allMethods returns all registered methods.
func allMethods(t *testing.T, s *Services) (all []rpcMethod) {
	t.Helper()
	recipes := new(protoregistry.Files)
	for _, file := range []protoreflect.FileDescriptor{
		lockpb.File_internal_pb_lockpb_lock_proto, electionpb.File_internal_pb_electionpb_election_proto,
		keelsonpb.File_internal_pb_keelsonpb_keelson_proto, keelsonpb.File_internal_pb_keelsonpb_usage_proto,
	} {
		if err := recipes.RegisterFile(file); err != nil {
			t.Fatal(err)
		}
	}
	for _, desc := range s.descs {
		name := protoreflect.FullName(desc.ServiceName)
		found, err := protoregistry.GlobalFiles.FindDescriptorByName(name)
		if err != nil {
			found, err = recipes.FindDescriptorByName(name)
		}
		if err != nil {
			t.Fatal(err)
		}
		methods := found.(protoreflect.ServiceDescriptor).Methods()
		for i := range methods.Len() {
			m := methods.Get(i)
			r := rpcMethod{full: "/" + desc.ServiceName + "/" + string(m.Name()), input: m.Input()}
			if m.IsStreamingClient() || m.IsStreamingServer() {
				r.stream = &grpc.StreamDesc{ClientStreams: m.IsStreamingClient(), ServerStreams: m.IsStreamingServer()}
			}
			all = append(all, r)
		}
	}
	return all
}

// newMessage creates a message of a linked-in type.
func newMessage(t *testing.T, m protoreflect.MessageDescriptor) protoreflect.Message {
	t.Helper()
	for _, recipe := range []proto.Message{
		new(lockpb.LockRequest), new(lockpb.UnlockRequest), new(electionpb.CampaignRequest), new(electionpb.ProclaimRequest),
		new(electionpb.LeaderRequest), new(electionpb.ResignRequest), new(electionpb.LeaderKey),
		new(keelsonpb.VersionsRequest), new(keelsonpb.ChangesRequest), new(keelsonpb.UndoRequest), new(keelsonpb.TopRequest),
		new(keelsonpb.PurgeRequest), new(keelsonpb.PurgeStatusRequest), new(keelsonpb.SetQuotaRequest), new(keelsonpb.ListQuotasRequest),
	} {
		// They are in no registry, so that an etcd in the same process can register its own.
		if recipe.ProtoReflect().Descriptor() == m {
			return recipe.ProtoReflect().New()
		}
	}
	kind, err := protoregistry.GlobalTypes.FindMessageByName(m.FullName())
	if err != nil {
		t.Fatal(err)
	}
	return kind.New()
}

// request puts a message at the end of the field's path. The messages around it have only the fields that
// they need.
func (f fieldPath) request(t *testing.T, m rpcMethod, leaf proto.Message) proto.Message {
	t.Helper()
	if len(f.path) == 0 {
		return proto.Clone(leaf)
	}
	out := newMessage(t, m.input)
	at := out
	for i, step := range f.path {
		if base, ok := containers()[string(at.Descriptor().Name())]; ok {
			proto.Merge(at.Interface(), base)
		}
		value := leaf.ProtoReflect()
		if i+1 < len(f.path) {
			value = newMessage(t, step.Message())
		}
		if step.IsList() {
			at.Mutable(step).List().Append(protoreflect.ValueOfMessage(value))
		} else {
			at.Set(step, protoreflect.ValueOfMessage(value))
		}
		at = value
	}
	return proto.Clone(out.Interface())
}

// authErrorTexts returns the texts of all authorization errors; locks and elections pass on only the text.
func authErrorTexts() map[string]bool {
	all := map[string]bool{}
	for _, err := range []error{
		rpctypes.ErrGRPCUserEmpty, rpctypes.ErrGRPCInvalidAuthToken, rpctypes.ErrGRPCPermissionDenied, rpctypes.ErrGRPCAuthOldRevision,
	} {
		all[rpctypes.ErrorDesc(err)] = true
	}
	return all
}

// TestEveryRequestFieldIsAuthorized sends, as every user, a request for every field of every method, and
// compares the result with the field's row. A new field without a row fails the test.
func TestEveryRequestFieldIsAuthorized(t *testing.T) {
	w := newPermissionsFixture(t)
	table, requests, used := permissionCases(), 0, map[string]bool{}
	for _, m := range allMethods(t, w.services) {
		for _, f := range fieldsOf(m.input, nil) {
			rows, ok := table[f.caseName()]
			used[f.caseName()] = true
			if !ok {
				t.Errorf("%s: the field %s has no row in the table: what does it need?", m.full, f)
			}
			for _, row := range rows {
				for _, who := range testUsers() {
					requests++
					w.check(t, m, f, row, who)
				}
			}
		}
	}
	for row := range table {
		if !used[row] {
			t.Errorf("the table has a row for %s, which no method has", row)
		}
	}
	t.Logf("%d requests", requests)
}

// permissionsFixture is an authFixture with keys and leases inside and outside the ranges of its users.
type permissionsFixture struct {
	*authFixture
	nameCount int
}

func newPermissionsFixture(t *testing.T) *permissionsFixture {
	t.Helper()
	var inner lateConn
	service := lock.New(&inner)
	w := &permissionsFixture{authFixture: newAuthFixture(t, func(d *Deps) { d.Lock = service })}
	inner.ClientConnInterface = w.conn
	w.restore(t)
	return w
}

// lateConn is a connection that is set after the service that uses it is created.
type lateConn struct{ grpc.ClientConnInterface }

// restore recreates what a request may have removed.
func (w *permissionsFixture) restore(t *testing.T) {
	t.Helper()
	for id, key := range map[int64]string{leaseOfK: "k", leaseOfL: "l", leaseOfSecret: "secret", emptyLease: ""} {
		if _, err := w.lease.LeaseGrant(w.as(root), &pb.LeaseGrantRequest{ID: id, TTL: 60}); err != nil && status.Code(err) != codes.FailedPrecondition {
			t.Fatal(err)
		}
		if key != "" {
			w.must(t, &pb.PutRequest{Key: []byte(key), Lease: id})
		}
	}
	for _, key := range []string{"m/leader", "secret/leader"} { // a leader to observe
		w.must(t, &pb.PutRequest{Key: []byte(key)})
	}
}

// check sends one request as one user and checks the result.
func (w *permissionsFixture) check(t *testing.T, m rpcMethod, f fieldPath, row permissionCase, who string) {
	t.Helper()
	at := w
	if row.ownServer {
		at = newPermissionsFixture(t)
	}
	in := f.request(t, m, row.message)
	at.rename(in)
	err := at.send(m, in, who)
	if status.Code(err) == codes.Unimplemented {
		return // not implemented by this server, or not with the request's other fields
	}
	refused := authErrorTexts()[rpctypes.ErrorDesc(err)]
	want := ""
	switch {
	case row.required.allows(who):
	case who == nobody:
		want = rpctypes.ErrorDesc(rpctypes.ErrGRPCUserEmpty)
	case who == unknown:
		want = rpctypes.ErrorDesc(rpctypes.ErrGRPCInvalidAuthToken)
	default:
		want = rpctypes.ErrorDesc(rpctypes.ErrGRPCPermissionDenied)
	}
	if got := rpctypes.ErrorDesc(err); refused != (want != "") || refused && got != want {
		t.Errorf("%s, field %s, as %s: %v returned %v, want refusal %q", m.full, f, who, in, err, want)
	}
	if !refused {
		at.restore(t)
	}
}

// rename gives each lock and each election a new name, so that no call waits for another one.
func (w *permissionsFixture) rename(in proto.Message) {
	w.nameCount++
	switch r := in.(type) {
	case *lockpb.LockRequest:
		r.Name = fmt.Appendf(r.Name, "%d", w.nameCount)
	case *electionpb.CampaignRequest:
		r.Name = fmt.Appendf(r.Name, "%d", w.nameCount)
	}
}

// send sends one request and returns its error.
func (w *permissionsFixture) send(m rpcMethod, in proto.Message, who string) error {
	ctx, cancel := context.WithCancel(w.as(who))
	defer cancel()
	if m.stream == nil {
		return w.conn.Invoke(ctx, m.full, in, &emptypb.Empty{})
	}
	stream, err := w.conn.NewStream(ctx, m.stream, m.full)
	if err != nil {
		return err
	}
	if err := stream.SendMsg(in); err != nil {
		return err
	}
	if m.full == pb.Watch_Watch_FullMethodName {
		return sendWatch(stream)
	}
	if err := stream.CloseSend(); err != nil {
		return err
	}
	if err := stream.RecvMsg(&emptypb.Empty{}); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// sendWatch sends a last request, which is refused to every user, and returns the error of the response before
// it.
func sendWatch(stream grpc.ClientStream) error {
	last := &pb.WatchCreateRequest{Key: []byte("last"), StartRevision: -1}
	if err := stream.SendMsg(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: last}}); err != nil {
		return err
	}
	var refusal error
	for {
		out := new(pb.WatchResponse)
		if err := stream.RecvMsg(out); err != nil {
			return err
		}
		if out.CancelReason == rpctypes.ErrorDesc(rpctypes.ErrGRPCCompacted) && out.WatchId == -1 {
			return refusal
		}
		if _, text, ok := strings.Cut(out.CancelReason, " desc = "); ok {
			refusal = status.Error(codes.Unknown, text)
		}
	}
}
