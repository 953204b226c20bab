package grpcproxy

import (
	"bytes"
	"errors"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/keelson-db/keelson/internal/pb/electionpb"
	"github.com/keelson-db/keelson/internal/pb/lockpb"
)

// namespace is a key prefix. The proxy adds it to the keys in requests and removes it from the keys in responses.
type namespace []byte

// rewrites returns the rewrites for the requests and responses of a method. It refuses a method that it does not know,
// because keys in its messages could escape the namespace.
func (n namespace) rewrites(method string) (request, response rewrite, err error) {
	if len(n) == 0 {
		return nil, nil, nil
	}
	service, name, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/")
	switch service {
	case "etcdserverpb.Auth", "etcdserverpb.Cluster", "etcdserverpb.Maintenance", "grpc.health.v1.Health":
		return nil, nil, nil
	case "etcdserverpb.KV", "etcdserverpb.Watch", "etcdserverpb.Lease":
		found, _ := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(service + "." + name))
		if d, ok := found.(protoreflect.MethodDescriptor); ok {
			in, inErr := protoregistry.GlobalTypes.FindMessageByName(d.Input().FullName())
			out, outErr := protoregistry.GlobalTypes.FindMessageByName(d.Output().FullName())
			return editing(in, n.add), editing(out, n.strip), errors.Join(inErr, outErr)
		}
	case "v3lockpb.Lock", "v3electionpb.Election":
		if pair, ok := lockMessages()[name]; ok {
			return editing(pair[0].ProtoReflect().Type(), n.add), editing(pair[1].ProtoReflect().Type(), n.strip), nil
		}
	}
	return nil, nil, status.Errorf(codes.Unimplemented,
		"grpc-proxy: %s does not work with --namespace: connect to a member", method)
}

// lockMessages returns the request and response types of the lock and election methods, which the protobuf registry
// does not have.
func lockMessages() map[string][2]proto.Message {
	return map[string][2]proto.Message{
		"Lock":     {new(lockpb.LockRequest), new(lockpb.LockResponse)},
		"Unlock":   {new(lockpb.UnlockRequest), new(lockpb.UnlockResponse)},
		"Campaign": {new(electionpb.CampaignRequest), new(electionpb.CampaignResponse)},
		"Proclaim": {new(electionpb.ProclaimRequest), new(electionpb.ProclaimResponse)},
		"Leader":   {new(electionpb.LeaderRequest), new(electionpb.LeaderResponse)},
		"Observe":  {new(electionpb.LeaderRequest), new(electionpb.LeaderResponse)},
		"Resign":   {new(electionpb.ResignRequest), new(electionpb.ResignResponse)},
	}
}

// editing returns a rewrite that calls edit for a message and for all messages in it.
func editing(kind protoreflect.MessageType, edit func(protoreflect.Message)) rewrite {
	return func(data []byte) ([]byte, error) {
		m := kind.New()
		if err := (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(data, m.Interface()); err != nil {
			return nil, status.Errorf(codes.InvalidArgument, "grpc-proxy: read %s: %v", kind.Descriptor().Name(), err)
		}
		visit(m, edit)
		return proto.Marshal(m.Interface())
	}
}

func visit(m protoreflect.Message, edit func(protoreflect.Message)) {
	edit(m)
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.Message() == nil:
		case f.IsList():
			for i := range v.List().Len() {
				visit(v.List().Get(i).Message(), edit)
			}
		default:
			visit(v.Message(), edit)
		}
		return true
	})
}

// editField replaces the bytes in a field, if the message has it.
func editField(m protoreflect.Message, name protoreflect.Name, edit func([]byte) []byte) {
	if f := m.Descriptor().Fields().ByName(name); f != nil && f.Kind() == protoreflect.BytesKind {
		m.Set(f, protoreflect.ValueOfBytes(edit(m.Get(f).Bytes())))
	}
}

// add moves the keys of a request, and the names of locks and elections, into the namespace.
func (n namespace) add(m protoreflect.Message) {
	isRange := false
	editField(m, "range_end", func(end []byte) []byte {
		isRange = len(end) > 0
		switch {
		case !isRange:
			return nil
		case bytes.Equal(end, []byte{0}): // up to the last key
			return []byte(clientv3.GetPrefixRangeEnd(string(n)))
		}
		return slices.Concat(n, end)
	})
	_, watches := m.Interface().(*pb.WatchCreateRequest)
	editField(m, "key", func(key []byte) []byte {
		if len(key) == 0 && !isRange && !watches {
			return nil // the key stays empty, so that the member refuses the request
		}
		return slices.Concat(n, key)
	})
	editField(m, "name", func(name []byte) []byte { return slices.Concat(n, name) })
}

// strip removes the prefix from the keys of a response, and leaves out a lease's keys in other namespaces.
func (n namespace) strip(m protoreflect.Message) {
	trim := func(key []byte) []byte { return bytes.TrimPrefix(key, n) }
	editField(m, "key", trim)
	editField(m, "name", trim)
	if r, ok := m.Interface().(*pb.LeaseTimeToLiveResponse); ok {
		r.Keys = slices.DeleteFunc(r.Keys, func(key []byte) bool { return !bytes.HasPrefix(key, n) })
		for i, key := range r.Keys {
			r.Keys[i] = trim(key)
		}
	}
}
