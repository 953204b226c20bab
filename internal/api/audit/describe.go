package audit

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
	"unicode/utf8"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/state/archive"
)

// operation is a part of a request, as it is logged. The kinds are those of requests, such as "put".
type operation struct {
	Kind     string `json:"op"`
	Key      text   `json:"key,omitempty"`
	RangeEnd text   `json:"range_end,omitempty"`
	Value    text   `json:"value,omitempty"` // only if the policy asks for it
	Name     string `json:"name,omitempty"`  // of a user, a role or a member's URL
	Role     string `json:"role,omitempty"`
	ID       string `json:"id,omitempty"` // of a lease or a member, in hexadecimal digits
	Revision int64  `json:"revision,omitempty"`
}

// text is a key or a value. In JSON it is a string, or an object with its base64 form if it is not valid UTF-8.
type text []byte

// MarshalJSON implements json.Marshaler.
func (t text) MarshalJSON() ([]byte, error) {
	if utf8.Valid(t) {
		return json.Marshal(string(t))
	}
	return json.Marshal(struct {
		Base64 []byte `json:"base64"`
	}{t})
}

// revokeLease is the kind of an operation that deletes the keys of a lease.
const revokeLease = "revoke lease"

func hexID[T int64 | uint64](id T) string { return strconv.FormatUint(uint64(id), 16) }

// describe returns the kind and the operations of a request. response is its response, or nil. Requests without a kind
// are logged only if they are refused.
func describe(request, response any) (event, []operation) {
	switch r := request.(type) {
	case *pb.RangeRequest:
		return read, []operation{{Kind: "get", Key: r.Key, RangeEnd: r.RangeEnd, Revision: r.Revision}}
	case *pb.WatchCreateRequest:
		return read, []operation{{Kind: "watch", Key: r.Key, RangeEnd: r.RangeEnd, Revision: r.StartRevision}}
	case *keelsonpb.VersionsRequest:
		return read, []operation{{Kind: "history", Key: r.Key}}
	case *keelsonpb.ChangesRequest:
		return read, []operation{{Kind: "diff", Key: r.Key, RangeEnd: r.RangeEnd}}
	case *pb.PutRequest:
		return write, []operation{{Kind: "put", Key: r.Key, Value: r.Value}}
	case *pb.DeleteRangeRequest:
		return write, []operation{{Kind: "delete", Key: r.Key, RangeEnd: r.RangeEnd}}
	case *pb.TxnRequest:
		out, _ := response.(*pb.TxnResponse)
		return describeTxn(r, out)
	case *keelsonpb.UndoRequest:
		out, _ := response.(*keelsonpb.UndoResponse)
		if r.DryRun {
			return read, describeUndo("undo preview", r, out)
		}
		return write, describeUndo("undo", r, out)
	case *keelsonpb.PurgeRequest:
		key, end := archive.Purge{Key: string(r.Key), Prefix: r.Prefix}.Range()
		if r.DryRun {
			return read, []operation{{Kind: "purge preview", Key: key, RangeEnd: end}}
		}
		return write, []operation{{Kind: "purge", Key: key, RangeEnd: end}}
	case *pb.LeaseGrantRequest:
		return write, []operation{{Kind: "grant lease", ID: hexID(r.ID)}}
	case *pb.LeaseRevokeRequest:
		return write, []operation{{Kind: revokeLease, ID: hexID(r.ID)}}
	case *pb.AuthenticateRequest:
		return login, nil
	}
	if op := describeAuth(request); op.Kind != "" {
		return auth, []operation{op}
	}
	if op := describeAdmin(request); op.Kind != "" {
		return admin, []operation{op}
	}
	return 0, nil
}

// describeUndo returns the keys that an undo has restored or shown or, if there are none, those that it was limited to.
func describeUndo(kind string, r *keelsonpb.UndoRequest, out *keelsonpb.UndoResponse) (list []operation) {
	for _, k := range out.GetKeys() {
		list = append(list, operation{Kind: kind, Key: k.Key, Revision: r.First})
	}
	switch {
	case len(list) > 0:
		return list
	case len(r.Key) == 0: // all keys
		return []operation{{Kind: kind, Key: text{0}, RangeEnd: text{0}, Revision: r.First}}
	}
	return []operation{{Kind: kind, Key: r.Key, RangeEnd: r.RangeEnd, Revision: r.First}}
}

// describeTxn returns the operations of a transaction: of the branch that was executed or, without a response, of both.
func describeTxn(r *pb.TxnRequest, out *pb.TxnResponse) (kind event, list []operation) {
	kind = read
	branches := [][]*pb.RequestOp{r.Success, r.Failure}
	if out != nil && out.Succeeded {
		branches = branches[:1]
	} else if out != nil {
		branches = branches[1:]
	}
	defer func() { list = appendCompared(list, r.Compare) }()
	for _, branch := range branches {
		for i, op := range branch {
			var nested event
			var more []operation
			switch op := op.Request.(type) {
			case *pb.RequestOp_RequestRange:
				nested, more = describe(op.RequestRange, nil)
			case *pb.RequestOp_RequestPut:
				nested, more = describe(op.RequestPut, nil)
			case *pb.RequestOp_RequestDeleteRange:
				nested, more = describe(op.RequestDeleteRange, nil)
			case *pb.RequestOp_RequestTxn:
				var inner *pb.TxnResponse
				if out != nil && i < len(out.Responses) {
					inner = out.Responses[i].GetResponseTxn()
				}
				nested, more = describeTxn(op.RequestTxn, inner)
			}
			if nested == write {
				kind = write
			}
			list = append(list, more...)
		}
	}
	return kind, list
}

// appendCompared appends the keys whose values a transaction compares: the result tells something about them. Keys with
// another operation, and comparisons of revisions and versions, are left out.
func appendCompared(list []operation, compare []*pb.Compare) []operation {
	for _, c := range compare {
		known := slices.ContainsFunc(list, func(o operation) bool { return bytes.Equal(o.Key, c.Key) })
		if c.Target == pb.Compare_VALUE && (!known || len(c.RangeEnd) > 0) {
			list = append(list, operation{Kind: "compare", Key: c.Key, RangeEnd: c.RangeEnd})
		}
	}
	return list
}

func describeAuth(request any) operation {
	switch r := request.(type) {
	case *pb.AuthEnableRequest:
		return operation{Kind: "enable users"}
	case *pb.AuthDisableRequest:
		return operation{Kind: "disable users"}
	case *pb.AuthUserAddRequest:
		return operation{Kind: "add user", Name: r.Name}
	case *pb.AuthUserDeleteRequest:
		return operation{Kind: "delete user", Name: r.Name}
	case *pb.AuthUserChangePasswordRequest:
		return operation{Kind: "change password", Name: r.Name}
	case *pb.AuthUserGrantRoleRequest:
		return operation{Kind: "grant role", Name: r.User, Role: r.Role}
	case *pb.AuthUserRevokeRoleRequest:
		return operation{Kind: "revoke role", Name: r.Name, Role: r.Role}
	case *pb.AuthRoleAddRequest:
		return operation{Kind: "add role", Role: r.Name}
	case *pb.AuthRoleDeleteRequest:
		return operation{Kind: "delete role", Role: r.Role}
	case *pb.AuthRoleGrantPermissionRequest:
		return operation{Kind: "grant " + r.GetPerm().GetPermType().String() + " permission", Role: r.Name, Key: r.GetPerm().GetKey(), RangeEnd: r.GetPerm().GetRangeEnd()}
	case *pb.AuthRoleRevokePermissionRequest:
		return operation{Kind: "revoke permission", Role: r.Role, Key: r.Key, RangeEnd: r.RangeEnd}
	}
	return operation{}
}

func describeAdmin(request any) operation {
	switch r := request.(type) {
	case *pb.CompactionRequest:
		return operation{Kind: "compact", Revision: r.Revision}
	case *keelsonpb.SetQuotaRequest:
		if r.Remove {
			return operation{Kind: "remove quota", Key: r.Prefix, Name: r.User}
		}
		return operation{Kind: "set quota", Key: r.Prefix, Name: r.User}
	case *pb.DefragmentRequest:
		return operation{Kind: "defragment"}
	case *pb.SnapshotRequest:
		return operation{Kind: "snapshot"}
	case *pb.MoveLeaderRequest:
		return operation{Kind: "move leader", ID: hexID(r.TargetID)}
	case *pb.MemberAddRequest:
		return operation{Kind: "add member", Name: firstOf(r.PeerURLs)}
	case *pb.MemberRemoveRequest:
		return operation{Kind: "remove member", ID: hexID(r.ID)}
	case *pb.MemberUpdateRequest:
		return operation{Kind: "update member", ID: hexID(r.ID), Name: firstOf(r.PeerURLs)}
	case *pb.MemberPromoteRequest:
		return operation{Kind: "promote member", ID: hexID(r.ID)}
	case *pb.AlarmRequest:
		if r.Action != pb.AlarmRequest_GET {
			return operation{Kind: r.Action.String() + " alarm " + r.Alarm.String(), ID: hexID(r.MemberID)}
		}
	case *pb.DowngradeRequest:
		if r.Action != pb.DowngradeRequest_VALIDATE {
			return operation{Kind: r.Action.String() + " downgrade", Name: r.Version}
		}
	}
	return operation{}
}

func firstOf(list []string) string {
	if len(list) == 0 {
		return ""
	}
	return list[0]
}
