package keelsonpb

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// MarkReplica marks a member as a read replica.
func MarkReplica(member *pb.Member) { extend(member, &MemberExtension{ReadReplica: true}) }

// IsReplica reports whether a member is a read replica.
func IsReplica(member *pb.Member) bool {
	var extension MemberExtension
	return proto.Unmarshal(member.ProtoReflect().GetUnknown(), &extension) == nil && extension.ReadReplica
}

// AttachReplica adds the state of a read replica to a status. nil adds nothing.
func AttachReplica(status *pb.StatusResponse, replica *ReplicaStatus) {
	if replica != nil {
		extend(status, &StatusExtension{ReadReplica: replica})
	}
}

// ReplicaOf returns the state of a read replica that a status carries; nil if it comes from another kind of member.
func ReplicaOf(status *pb.StatusResponse) *ReplicaStatus {
	return extensionOf(status).GetReadReplica()
}
