package keelsonpb

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// KeyProblem is the error in the status of a member whose encryption key cannot be used.
const KeyProblem = "the encryption key cannot be used, so this member may not start again: its log says why"

// DiskFullProblem is the error in the status of a member whose disk is full.
const DiskFullProblem = "the disk is full, so this member refuses writes that need space (NOSPACE): free space or enlarge the volume"

// AttachBackups adds the state of the continuous backup to a status.
func AttachBackups(status *pb.StatusResponse, backups []*BackupStatus) {
	if len(backups) > 0 {
		extend(status, &StatusExtension{Backups: backups})
	}
}

// extend adds fields to a message of etcd.
func extend(message, fields proto.Message) {
	m := message.ProtoReflect()
	extension, err := proto.Marshal(fields)
	if err != nil {
		return // impossible: the fields are numbers and valid text
	}
	m.SetUnknown(append(m.GetUnknown(), extension...))
}

// BackupsOf returns the state of the continuous backup that a status carries; none if it comes from an etcd.
func BackupsOf(status *pb.StatusResponse) []*BackupStatus { return extensionOf(status).GetBackups() }

// AttachCatchUp adds to a status how far the member is from having caught up.
func AttachCatchUp(status *pb.StatusResponse, s *CatchUpStatus) {
	extend(status, &StatusExtension{CatchingUp: s})
}

// CatchUpOf returns how far the member of a status is from having caught up; nil if it has.
func CatchUpOf(status *pb.StatusResponse) *CatchUpStatus { return extensionOf(status).GetCatchingUp() }

// extensionOf returns the fields that Keelson has added to a status; nil if they cannot be read.
func extensionOf(status *pb.StatusResponse) *StatusExtension {
	extension := new(StatusExtension)
	if err := proto.Unmarshal(status.ProtoReflect().GetUnknown(), extension); err != nil {
		return nil
	}
	return extension
}
