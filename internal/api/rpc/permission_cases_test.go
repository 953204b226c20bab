package rpc

import (
	"maps"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/proto"

	"github.com/keelson-db/keelson/internal/pb/electionpb"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/pb/lockpb"
)

// Leases with and without attached keys.
const (
	leaseOfK      = 7
	leaseOfL      = 8
	leaseOfSecret = 9
	emptyLease    = 10
)

// requiredPermission is the permission that a request needs.
type requiredPermission string

const (
	anyCaller      requiredPermission = "nothing"
	validOrNoToken requiredPermission = "no token, or a good one"
	anyUser        requiredPermission = "to be a user"
	readK          requiredPermission = "to read k"
	writeK         requiredPermission = "to write k"
	readWriteRange requiredPermission = "to read and write from k to n" // or a part that only ranger may access
	rootOnly       requiredPermission = "to be root"
)

func (d requiredPermission) allows(who string) bool {
	may := map[requiredPermission][]string{
		anyCaller: testUsers(), validOrNoToken: {nobody, plain, reader, writer, ranger, root}, anyUser: {plain, reader, writer, ranger, root},
		readK: {reader, ranger, root}, writeK: {writer, ranger, root}, readWriteRange: {ranger, root}, rootOnly: {root},
	}
	return slices.Contains(may[d], who)
}

// permissionCase is a request that uses a field, and the permission that it needs.
type permissionCase struct {
	required  requiredPermission
	message   proto.Message
	ownServer bool // it changes too much, so every user tries it on a server of their own
}

func requires(who requiredPermission, messages ...proto.Message) (list []permissionCase) {
	for _, m := range messages {
		list = append(list, permissionCase{required: who, message: m})
	}
	return list
}

func join(lists ...[]permissionCase) []permissionCase { return slices.Concat(lists...) }

// containers holds the fields that a message needs when a row only sets a field nested in it.
func containers() map[string]proto.Message {
	return map[string]proto.Message{
		"AuthUserAddRequest":             &pb.AuthUserAddRequest{Name: "new"},
		"AuthRoleGrantPermissionRequest": &pb.AuthRoleGrantPermissionRequest{Name: reader},
	}
}

// permissionCases returns for every field of every request the permission needed to use it.
func permissionCases() map[string][]permissionCase {
	all := map[string][]permissionCase{}
	for _, table := range []map[string][]permissionCase{
		rangeCases(), writeCases(), txnCases(), watchCases(), leaseCases(), memberCases(), authCases(), recipeCases(), historyCases(),
	} {
		maps.Copy(all, table)
	}
	return all
}

var (
	keyK, keyL, keySecret, keyN, keyO, unboundedEnd = []byte("k"), []byte("l"), []byte("secret"), []byte("n"), []byte("o"), []byte{0}
)

func rangeCases() map[string][]permissionCase {
	type r = pb.RangeRequest
	return map[string][]permissionCase{
		"RangeRequest.key": join(requires(readK, &r{Key: keyK}), requires(readWriteRange, &r{Key: keyL}), requires(rootOnly, &r{Key: keySecret})),
		"RangeRequest.range_end": join(
			requires(readWriteRange, &r{Key: keyK, RangeEnd: keyL}, &r{Key: keyK, RangeEnd: keyN}, &r{Key: keyL, RangeEnd: []byte("m")}),
			requires(rootOnly, &r{Key: keyK, RangeEnd: keyO}, &r{Key: keyK, RangeEnd: unboundedEnd}, &r{Key: unboundedEnd, RangeEnd: unboundedEnd},
				&r{Key: []byte("a"), RangeEnd: keyN}),
		),
		"RangeRequest.limit":               requires(readK, &r{Key: keyK, Limit: 1}),
		"RangeRequest.revision":            requires(readK, &r{Key: keyK, Revision: 1}, &r{Key: keyK, Revision: 1 << 40}),
		"RangeRequest.sort_order":          requires(readK, &r{Key: keyK, SortOrder: pb.RangeRequest_ASCEND}),
		"RangeRequest.sort_target":         requires(readK, &r{Key: keyK, SortTarget: pb.RangeRequest_VALUE}),
		"RangeRequest.serializable":        requires(readK, &r{Key: keyK, Serializable: true}),
		"RangeRequest.keys_only":           requires(readK, &r{Key: keyK, KeysOnly: true}),
		"RangeRequest.count_only":          requires(readK, &r{Key: keyK, CountOnly: true}),
		"RangeRequest.min_mod_revision":    requires(readK, &r{Key: keyK, MinModRevision: 1}),
		"RangeRequest.max_mod_revision":    requires(readK, &r{Key: keyK, MaxModRevision: 1}),
		"RangeRequest.min_create_revision": requires(readK, &r{Key: keyK, MinCreateRevision: 1}),
		"RangeRequest.max_create_revision": requires(readK, &r{Key: keyK, MaxCreateRevision: 1}),
	}
}

func writeCases() map[string][]permissionCase {
	type p = pb.PutRequest
	type d = pb.DeleteRangeRequest
	return map[string][]permissionCase{
		"PutRequest.key":   join(requires(writeK, &p{Key: keyK}), requires(readWriteRange, &p{Key: keyL}), requires(rootOnly, &p{Key: keySecret})),
		"PutRequest.value": requires(writeK, &p{Key: keyK, Value: []byte("v")}),
		"PutRequest.lease": join(
			requires(writeK, &p{Key: keyK, Lease: leaseOfK}, &p{Key: keyK, Lease: emptyLease}, &p{Key: keyK, Lease: 404}),
			requires(readWriteRange, &p{Key: keyK, Lease: leaseOfL}), requires(rootOnly, &p{Key: keyK, Lease: leaseOfSecret}),
		),
		"PutRequest.prev_kv":      requires(readWriteRange, &p{Key: keyK, PrevKv: true}),
		"PutRequest.ignore_value": requires(writeK, &p{Key: keyK, IgnoreValue: true}),
		"PutRequest.ignore_lease": requires(writeK, &p{Key: keyK, IgnoreLease: true}),

		"DeleteRangeRequest.key": join(requires(writeK, &d{Key: keyK}), requires(readWriteRange, &d{Key: keyL}), requires(rootOnly, &d{Key: keySecret})),
		"DeleteRangeRequest.range_end": join(
			requires(readWriteRange, &d{Key: keyK, RangeEnd: keyL}),
			requires(rootOnly, &d{Key: keyK, RangeEnd: keyO}, &d{Key: keyK, RangeEnd: unboundedEnd}, &d{Key: unboundedEnd, RangeEnd: unboundedEnd}),
		),
		"DeleteRangeRequest.prev_kv": requires(readWriteRange, &d{Key: keyK, PrevKv: true}),

		"CompactionRequest.revision": requires(rootOnly, &pb.CompactionRequest{Revision: 1 << 40}),
		"CompactionRequest.physical": requires(rootOnly, &pb.CompactionRequest{Revision: 1 << 40, Physical: true}),
	}
}

func txnCases() map[string][]permissionCase {
	type c = pb.Compare
	return map[string][]permissionCase{
		"Compare.result": requires(readK, &c{Key: keyK, Result: pb.Compare_NOT_EQUAL}),
		"Compare.target": requires(readK, &c{Key: keyK, Target: pb.Compare_MOD}),
		"Compare.key":    join(requires(readK, &c{Key: keyK}), requires(readWriteRange, &c{Key: keyL}), requires(rootOnly, &c{Key: keySecret})),
		"Compare.range_end": join(
			requires(readWriteRange, &c{Key: keyK, RangeEnd: keyL}),
			requires(rootOnly, &c{Key: keyK, RangeEnd: keyO}, &c{Key: keyK, RangeEnd: unboundedEnd}),
		),
		"Compare.version":         requires(readK, &c{Key: keyK, TargetUnion: &pb.Compare_Version{Version: 1}}),
		"Compare.create_revision": requires(readK, &c{Key: keyK, Target: pb.Compare_CREATE, TargetUnion: &pb.Compare_CreateRevision{CreateRevision: 1}}),
		"Compare.mod_revision":    requires(readK, &c{Key: keyK, Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{ModRevision: 1}}),
		"Compare.value":           requires(readK, &c{Key: keyK, Target: pb.Compare_VALUE, TargetUnion: &pb.Compare_Value{Value: []byte("v")}}),
		"Compare.lease":           requires(readK, &c{Key: keyK, Target: pb.Compare_LEASE, TargetUnion: &pb.Compare_Lease{Lease: leaseOfSecret}}),
	}
}

func watchCases() map[string][]permissionCase {
	type w = pb.WatchCreateRequest
	return map[string][]permissionCase{
		"WatchCreateRequest.key": join(
			requires(readK, &w{Key: keyK}), requires(readWriteRange, &w{Key: keyL}), requires(rootOnly, &w{Key: keySecret}, &w{}),
		),
		"WatchCreateRequest.range_end": join(
			requires(readWriteRange, &w{Key: keyK, RangeEnd: keyL}),
			requires(rootOnly, &w{Key: keyK, RangeEnd: keyO}, &w{Key: keyK, RangeEnd: unboundedEnd}, &w{Key: unboundedEnd, RangeEnd: unboundedEnd}, &w{RangeEnd: unboundedEnd}),
		),
		"WatchCreateRequest.start_revision":  requires(readK, &w{Key: keyK, StartRevision: 1}),
		"WatchCreateRequest.progress_notify": requires(readK, &w{Key: keyK, ProgressNotify: true}),
		"WatchCreateRequest.filters":         requires(readK, &w{Key: keyK, Filters: []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NOPUT}}),
		"WatchCreateRequest.prev_kv":         requires(readK, &w{Key: keyK, PrevKv: true}),
		"WatchCreateRequest.watch_id":        requires(readK, &w{Key: keyK, WatchId: 3}),
		"WatchCreateRequest.fragment":        requires(readK, &w{Key: keyK, Fragment: true}),
		"WatchCancelRequest.watch_id":        requires(anyCaller, &pb.WatchCancelRequest{WatchId: 1}),
		"WatchProgressRequest":               requires(anyCaller, &pb.WatchProgressRequest{}),
	}
}

func leaseCases() map[string][]permissionCase {
	return map[string][]permissionCase{
		"LeaseGrantRequest.TTL": requires(anyUser, &pb.LeaseGrantRequest{TTL: 60}, &pb.LeaseGrantRequest{TTL: 1 << 40}),
		"LeaseGrantRequest.ID":  requires(anyUser, &pb.LeaseGrantRequest{TTL: 60, ID: leaseOfSecret}),
		"LeaseRevokeRequest.ID": join(
			requires(anyUser, &pb.LeaseRevokeRequest{ID: emptyLease}, &pb.LeaseRevokeRequest{ID: 404}),
			requires(writeK, &pb.LeaseRevokeRequest{ID: leaseOfK}), requires(readWriteRange, &pb.LeaseRevokeRequest{ID: leaseOfL}),
			requires(rootOnly, &pb.LeaseRevokeRequest{ID: leaseOfSecret}),
		),
		"LeaseKeepAliveRequest.ID": join(
			requires(anyUser, &pb.LeaseKeepAliveRequest{ID: emptyLease}, &pb.LeaseKeepAliveRequest{ID: 404}),
			requires(writeK, &pb.LeaseKeepAliveRequest{ID: leaseOfK}), requires(rootOnly, &pb.LeaseKeepAliveRequest{ID: leaseOfSecret}),
		),
		"LeaseTimeToLiveRequest.ID": requires(anyUser, &pb.LeaseTimeToLiveRequest{ID: leaseOfSecret}, &pb.LeaseTimeToLiveRequest{ID: 404}),
		"LeaseTimeToLiveRequest.keys": join(
			requires(anyUser, &pb.LeaseTimeToLiveRequest{ID: emptyLease, Keys: true}),
			requires(readK, &pb.LeaseTimeToLiveRequest{ID: leaseOfK, Keys: true}),
			requires(rootOnly, &pb.LeaseTimeToLiveRequest{ID: leaseOfSecret, Keys: true}),
		),
		"LeaseLeasesRequest": requires(rootOnly, &pb.LeaseLeasesRequest{}), // because of the lease of the secret key
	}
}

func memberCases() map[string][]permissionCase {
	type alarm = pb.AlarmRequest
	another := []string{"http://another:1"}
	return map[string][]permissionCase{
		"MemberListRequest.linearizable": requires(anyUser, &pb.MemberListRequest{}, &pb.MemberListRequest{Linearizable: true}),
		"MemberAddRequest.peerURLs": join(requires(anyCaller, &pb.MemberAddRequest{}, &pb.MemberAddRequest{PeerURLs: []string{"none"}}),
			[]permissionCase{{required: rootOnly, message: &pb.MemberAddRequest{PeerURLs: another}, ownServer: true}}),
		"MemberAddRequest.isLearner":   {{required: rootOnly, message: &pb.MemberAddRequest{PeerURLs: another, IsLearner: true}, ownServer: true}},
		"MemberRemoveRequest.ID":       requires(rootOnly, &pb.MemberRemoveRequest{ID: 404}, &pb.MemberRemoveRequest{ID: testMemberID}),
		"MemberUpdateRequest.ID":       requires(rootOnly, &pb.MemberUpdateRequest{ID: 404}, &pb.MemberUpdateRequest{ID: testMemberID}),
		"MemberUpdateRequest.peerURLs": requires(rootOnly, &pb.MemberUpdateRequest{ID: testMemberID, PeerURLs: another}),
		"MemberPromoteRequest.ID":      requires(rootOnly, &pb.MemberPromoteRequest{ID: 404}, &pb.MemberPromoteRequest{ID: testMemberID}),

		"StatusRequest": requires(anyUser, &pb.StatusRequest{}),
		"AlarmRequest.action": join(requires(anyUser, &alarm{}),
			requires(rootOnly, &alarm{Action: pb.AlarmRequest_DEACTIVATE, Alarm: pb.AlarmType_NOSPACE}, &alarm{Action: pb.AlarmRequest_ACTIVATE}, &alarm{Action: 99})),
		"AlarmRequest.memberID": join(requires(anyUser, &alarm{MemberID: 1}), requires(rootOnly, &alarm{Action: pb.AlarmRequest_DEACTIVATE, MemberID: 1})),
		"AlarmRequest.alarm":    requires(anyUser, &alarm{Alarm: pb.AlarmType_NOSPACE}),

		"DefragmentRequest":          requires(rootOnly, &pb.DefragmentRequest{}),
		"HashRequest":                requires(rootOnly, &pb.HashRequest{}),
		"HashKVRequest.revision":     requires(rootOnly, &pb.HashKVRequest{}, &pb.HashKVRequest{Revision: 2}),
		"SnapshotRequest":            requires(rootOnly, &pb.SnapshotRequest{}),
		"MoveLeaderRequest.targetID": requires(rootOnly, &pb.MoveLeaderRequest{TargetID: 1}),
		"DowngradeRequest.action":    requires(rootOnly, &pb.DowngradeRequest{}, &pb.DowngradeRequest{Action: pb.DowngradeRequest_CANCEL}),
		"DowngradeRequest.version":   requires(rootOnly, &pb.DowngradeRequest{Version: "3.5"}),

		"HealthCheckRequest.service": requires(anyCaller, &healthpb.HealthCheckRequest{}),
		"HealthListRequest":          requires(anyCaller, &healthpb.HealthListRequest{}),
	}
}

func authCases() map[string][]permissionCase {
	type permission = authpb.Permission
	return map[string][]permissionCase{
		"AuthEnableRequest":            requires(rootOnly, &pb.AuthEnableRequest{}),
		"AuthDisableRequest":           {{required: rootOnly, message: &pb.AuthDisableRequest{}, ownServer: true}},
		"AuthStatusRequest":            requires(validOrNoToken, &pb.AuthStatusRequest{}),
		"AuthenticateRequest.name":     requires(anyCaller, &pb.AuthenticateRequest{Name: reader}),
		"AuthenticateRequest.password": requires(anyCaller, &pb.AuthenticateRequest{Name: reader, Password: reader}),

		"AuthUserAddRequest.name":           requires(rootOnly, &pb.AuthUserAddRequest{Name: "new"}),
		"AuthUserAddRequest.password":       requires(rootOnly, &pb.AuthUserAddRequest{Name: "new", Password: "x"}),
		"AuthUserAddRequest.hashedPassword": requires(rootOnly, &pb.AuthUserAddRequest{Name: "new", HashedPassword: "eA=="}),
		"UserAddOptions.no_password":        requires(rootOnly, &authpb.UserAddOptions{NoPassword: true}),
		"AuthUserGetRequest.name":           requires(rootOnly, &pb.AuthUserGetRequest{Name: root}, &pb.AuthUserGetRequest{}),
		"AuthUserListRequest":               requires(rootOnly, &pb.AuthUserListRequest{}),
		"AuthUserDeleteRequest.name":        requires(rootOnly, &pb.AuthUserDeleteRequest{Name: "no-one"}),

		"AuthUserChangePasswordRequest.name":           requires(rootOnly, &pb.AuthUserChangePasswordRequest{Name: "no-one"}),
		"AuthUserChangePasswordRequest.password":       requires(rootOnly, &pb.AuthUserChangePasswordRequest{Name: "no-one", Password: "x"}),
		"AuthUserChangePasswordRequest.hashedPassword": requires(rootOnly, &pb.AuthUserChangePasswordRequest{Name: "no-one", HashedPassword: "eA=="}),

		"AuthUserGrantRoleRequest.user":  requires(rootOnly, &pb.AuthUserGrantRoleRequest{User: "no-one", Role: root}),
		"AuthUserGrantRoleRequest.role":  requires(rootOnly, &pb.AuthUserGrantRoleRequest{User: plain, Role: "none"}),
		"AuthUserRevokeRoleRequest.name": requires(rootOnly, &pb.AuthUserRevokeRoleRequest{Name: "no-one", Role: root}),
		"AuthUserRevokeRoleRequest.role": requires(rootOnly, &pb.AuthUserRevokeRoleRequest{Name: reader, Role: "none"}),

		"AuthRoleAddRequest.name":    requires(rootOnly, &pb.AuthRoleAddRequest{Name: "some"}),
		"AuthRoleGetRequest.role":    requires(rootOnly, &pb.AuthRoleGetRequest{Role: "none"}, &pb.AuthRoleGetRequest{}),
		"AuthRoleListRequest":        requires(rootOnly, &pb.AuthRoleListRequest{}),
		"AuthRoleDeleteRequest.role": requires(rootOnly, &pb.AuthRoleDeleteRequest{Role: "none"}),

		"AuthRoleGrantPermissionRequest.name": requires(rootOnly, &pb.AuthRoleGrantPermissionRequest{Name: "none", Perm: &permission{Key: keyK}}),
		"Permission.permType":                 requires(rootOnly, &permission{PermType: authpb.Permission_READ, Key: keyK}),
		"Permission.key":                      requires(rootOnly, &permission{Key: keyK}),
		"Permission.range_end":                requires(rootOnly, &permission{Key: keyO, RangeEnd: []byte("p")}),

		"AuthRoleRevokePermissionRequest.role":      requires(rootOnly, &pb.AuthRoleRevokePermissionRequest{Role: "none", Key: keyK}),
		"AuthRoleRevokePermissionRequest.key":       requires(rootOnly, &pb.AuthRoleRevokePermissionRequest{Role: reader, Key: keyL}),
		"AuthRoleRevokePermissionRequest.range_end": requires(rootOnly, &pb.AuthRoleRevokePermissionRequest{Role: reader, Key: keyK, RangeEnd: keyL}),
	}
}

// recipeCases holds the permissions that the steps of locks and elections need; every caller may call the
// services.
func recipeCases() map[string][]permissionCase {
	type leader = electionpb.LeaderKey
	lost := func(change func(*leader)) proto.Message { // a leader that no longer leads
		l := &leader{Name: keyK, Key: keyK, Rev: 1 << 40, Lease: leaseOfK}
		change(l)
		return l
	}
	return map[string][]permissionCase{
		"LockRequest.name":  join(requires(readWriteRange, &lockpb.LockRequest{Name: keyK}), requires(rootOnly, &lockpb.LockRequest{Name: keySecret})),
		"LockRequest.lease": join(requires(readWriteRange, &lockpb.LockRequest{Name: keyK, Lease: emptyLease}), requires(rootOnly, &lockpb.LockRequest{Name: keyK, Lease: leaseOfSecret})),
		"UnlockRequest.key": join(requires(writeK, &lockpb.UnlockRequest{Key: keyK}), requires(rootOnly, &lockpb.UnlockRequest{Key: keySecret})),

		"CampaignRequest.name":  join(requires(readWriteRange, &electionpb.CampaignRequest{Name: keyK}), requires(rootOnly, &electionpb.CampaignRequest{Name: keySecret})),
		"CampaignRequest.lease": requires(rootOnly, &electionpb.CampaignRequest{Name: keyK, Lease: leaseOfSecret}),
		"CampaignRequest.value": requires(readWriteRange, &electionpb.CampaignRequest{Name: keyK, Value: []byte("v")}),
		"ProclaimRequest.value": requires(readWriteRange, &electionpb.ProclaimRequest{Leader: lost(func(*leader) {}).(*leader), Value: []byte("v")}),
		"LeaderKey.name":        requires(readWriteRange, lost(func(l *leader) { l.Name = keySecret })), // the name is not used
		"LeaderKey.key":         join(requires(readWriteRange, lost(func(*leader) {})), requires(rootOnly, lost(func(l *leader) { l.Key = keySecret }))),
		"LeaderKey.rev":         requires(readWriteRange, lost(func(l *leader) { l.Rev = 1 })),
		"LeaderKey.lease":       requires(readWriteRange, lost(func(l *leader) { l.Lease = emptyLease })),
		"LeaderRequest.name":    join(requires(readWriteRange, &electionpb.LeaderRequest{Name: []byte("m")}), requires(rootOnly, &electionpb.LeaderRequest{Name: keySecret})),
	}
}

func historyCases() map[string][]permissionCase {
	type versions = keelsonpb.VersionsRequest
	type changes = keelsonpb.ChangesRequest
	type undo = keelsonpb.UndoRequest
	const future = 1 << 40 // nothing is undone; TestUndoNeedsPermissions undoes changes
	return map[string][]permissionCase{
		"VersionsRequest.key": join(requires(readK, &versions{Key: keyK}), requires(readWriteRange, &versions{Key: keyL}),
			requires(rootOnly, &versions{Key: keySecret})),
		"VersionsRequest.before":    requires(readK, &versions{Key: keyK, Before: 1}),
		"VersionsRequest.limit":     requires(readK, &versions{Key: keyK, Limit: 1}),
		"VersionsRequest.keys_only": requires(readK, &versions{Key: keyK, KeysOnly: true}),

		"ChangesRequest.key": join(requires(readK, &changes{Key: keyK}), requires(readWriteRange, &changes{Key: keyL}), requires(rootOnly, &changes{Key: keySecret})),
		"ChangesRequest.range_end": join(requires(readWriteRange, &changes{Key: keyK, RangeEnd: keyN}),
			requires(rootOnly, &changes{Key: keyK, RangeEnd: keyO}, &changes{Key: unboundedEnd, RangeEnd: unboundedEnd})),
		"ChangesRequest.from":      requires(readK, &changes{Key: keyK, From: 1}, &changes{Key: keyK, From: future}),
		"ChangesRequest.to":        requires(readK, &changes{Key: keyK, To: 1}),
		"ChangesRequest.limit":     requires(readK, &changes{Key: keyK, Limit: 1}),
		"ChangesRequest.keys_only": requires(readK, &changes{Key: keyK, KeysOnly: true}),
		"ChangesRequest.touched":   requires(readK, &changes{Key: keyK, Touched: true}),

		"UndoRequest.first": join(requires(anyCaller, &undo{}), requires(anyUser, &undo{First: future})),
		"UndoRequest.last":  requires(anyUser, &undo{First: future, Last: future}),
		"UndoRequest.key": join(requires(readK, &undo{First: future, Key: keyK}), requires(readWriteRange, &undo{First: future, Key: keyL}),
			requires(rootOnly, &undo{First: future, Key: keySecret})),
		"UndoRequest.range_end": join(requires(readWriteRange, &undo{First: future, Key: keyK, RangeEnd: keyN}),
			requires(rootOnly, &undo{First: future, Key: keyK, RangeEnd: keyO})),
		"UndoRequest.dry_run": requires(readK, &undo{First: future, Key: keyK, DryRun: true}),
		"TopRequest.depth":    requires(rootOnly, &keelsonpb.TopRequest{Depth: 1}),
		"TopRequest.limit":    requires(rootOnly, &keelsonpb.TopRequest{Limit: 1}),

		"UndoRequest.skip_changed": requires(readK, &undo{First: future, Key: keyK, SkipChanged: true}),

		"PurgeRequest.key":         requires(rootOnly, &keelsonpb.PurgeRequest{Key: keyK}),
		"PurgeRequest.prefix":      requires(rootOnly, &keelsonpb.PurgeRequest{Key: keyK, Prefix: true, DryRun: true}),
		"PurgeRequest.revision":    requires(rootOnly, &keelsonpb.PurgeRequest{Key: keyK, Revision: future}),
		"PurgeRequest.dry_run":     requires(rootOnly, &keelsonpb.PurgeRequest{Key: keyK, DryRun: true}),
		"PurgeStatusRequest.purge": requires(rootOnly, &keelsonpb.PurgeStatusRequest{Purge: future}),

		"SetQuotaRequest.prefix":      requires(rootOnly, &keelsonpb.SetQuotaRequest{Prefix: keyK}),
		"SetQuotaRequest.user":        requires(rootOnly, &keelsonpb.SetQuotaRequest{User: "u"}),
		"SetQuotaRequest.remove":      requires(rootOnly, &keelsonpb.SetQuotaRequest{Remove: true}),
		"SetQuotaRequest.report_only": requires(rootOnly, &keelsonpb.SetQuotaRequest{ReportOnly: proto.Bool(true)}),
		"SetQuotaRequest.max_bytes":   requires(rootOnly, &keelsonpb.SetQuotaRequest{MaxBytes: proto.Int64(1)}),
		"SetQuotaRequest.max_keys":    requires(rootOnly, &keelsonpb.SetQuotaRequest{MaxKeys: proto.Int64(1)}),
		"SetQuotaRequest.max_reads":   requires(rootOnly, &keelsonpb.SetQuotaRequest{MaxReads: proto.Int64(1)}),
		"SetQuotaRequest.max_writes":  requires(rootOnly, &keelsonpb.SetQuotaRequest{MaxWrites: proto.Int64(1)}),
		"ListQuotasRequest":           requires(rootOnly, &keelsonpb.ListQuotasRequest{}),
	}
}
