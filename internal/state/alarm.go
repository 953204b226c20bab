package state

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/state/command"
	"github.com/keelson-db/keelson/internal/storage"
)

// Errors of commands while an alarm is raised.
var (
	// ErrNoSpace is returned for commands that would make the database larger.
	ErrNoSpace = errors.New("database space exceeded")
	// ErrCorrupt is returned for all commands that change keys or leases, because members may hold different
	// data.
	ErrCorrupt = errors.New("corrupt cluster")
)

// Assumed costs of one change for the quota, in bytes, in addition to key and value.
const (
	putCost   = 256
	leaseCost = 64
)

// alarmFormat is the first byte of the row that holds the alarms.
const alarmFormat = 1

// alarm is one kind of alarm of one member.
type alarm struct {
	member uint64
	kind   pb.AlarmType
}

func (a alarm) compare(b alarm) int {
	return cmp.Or(cmp.Compare(a.member, b.member), cmp.Compare(a.kind, b.kind))
}

// alarms holds the raised alarms, sorted. Only the apply goroutine changes them.
type alarms struct {
	working   []alarm // replaced, never changed in place
	published atomic.Pointer[[]alarm]
}

func openAlarms(r storage.Reader) (*alarms, error) {
	a := new(alarms)
	_, err := storage.FindMeta(r, storage.MetaAlarms, func(row *storage.RowReader) { a.working = decodeAlarms(row) })
	if err != nil {
		return nil, err
	}
	a.publish()
	return a, nil
}

func (a *alarms) publish() {
	list := a.working // a separate variable, because readers must not see later changes of a.working
	a.published.Store(&list)
}

// raised reports whether any member has raised an alarm of this kind.
func (a *alarms) raised(kind pb.AlarmType) bool {
	return slices.ContainsFunc(a.working, func(x alarm) bool { return x.kind == kind })
}

// set raises or clears an alarm and returns the response of the API. It contains the alarm, unless a request
// to clear it found none.
func (a *alarms) set(b *storage.Batch, r *pb.AlarmRequest) *pb.AlarmResponse {
	response := new(pb.AlarmResponse)
	one := alarm{r.MemberID, r.Alarm}
	i, found := slices.BinarySearchFunc(a.working, one, alarm.compare)
	switch r.Action {
	case pb.AlarmRequest_ACTIVATE:
		if r.Alarm == pb.AlarmType_NONE {
			return response
		}
		if !found {
			a.working = slices.Insert(slices.Clone(a.working), i, one)
			a.write(b)
		}
	case pb.AlarmRequest_DEACTIVATE:
		if !found {
			return response
		}
		a.working = slices.Delete(slices.Clone(a.working), i, i+1)
		a.write(b)
	default:
		return response
	}
	response.Alarms = []*pb.AlarmMember{{MemberID: r.MemberID, Alarm: r.Alarm}}
	return response
}

// removeMember clears the alarms of a removed member, which no longer concern the cluster.
func (a *alarms) removeMember(b *storage.Batch, member uint64) {
	rest := slices.DeleteFunc(slices.Clone(a.working), func(x alarm) bool { return x.member == member })
	if len(rest) < len(a.working) {
		a.working = rest
		a.write(b)
	}
}

// write adds the row to the batch: format (1 byte), number of alarms (uvarint), then member and kind of each
// alarm (uvarints).
func (a *alarms) write(b *storage.Batch) {
	row := binary.AppendUvarint([]byte{alarmFormat}, uint64(len(a.working)))
	for _, one := range a.working {
		row = binary.AppendUvarint(row, one.member)
		row = binary.AppendUvarint(row, uint64(uint32(one.kind)))
	}
	b.Set(storage.MetaKey(nil, storage.MetaAlarms), row)
}

func decodeAlarms(row *storage.RowReader) (list []alarm) {
	row.Format(alarmFormat)
	for range row.Count() {
		list = append(list, alarm{row.Uvarint(), pb.AlarmType(uint32(row.Uvarint()))})
	}
	if !slices.IsSortedFunc(list, alarm.compare) {
		row.Fail("the alarms are not in order")
	}
	return list
}

// Alarms returns the raised alarms, sorted by member.
func (m *Machine) Alarms() []*pb.AlarmMember { return m.alarms.list() }

func (a *alarms) list() []*pb.AlarmMember {
	list := *a.published.Load()
	if len(list) == 0 {
		return nil
	}
	out := make([]*pb.AlarmMember, len(list))
	for i, one := range list {
		out[i] = &pb.AlarmMember{MemberID: one.member, Alarm: one.kind}
	}
	return out
}

// Raised reports whether any member has raised an alarm of this kind. It is cheap.
func (m *Machine) Raised(kind pb.AlarmType) bool {
	return slices.ContainsFunc(*m.alarms.published.Load(), func(x alarm) bool { return x.kind == kind })
}

// checkAlarms returns an error if a raised alarm forbids the command.
func (m *Machine) checkAlarms(op command.Op) error {
	if len(m.alarms.working) == 0 {
		return nil
	}
	if m.alarms.raised(pb.AlarmType_CORRUPT) && changesKeys(op) {
		return ErrCorrupt
	}
	if m.alarms.raised(pb.AlarmType_NOSPACE) && Cost(op) > 0 {
		return ErrNoSpace
	}
	return nil
}

// changesKeys reports whether a command changes keys or leases.
func changesKeys(op command.Op) bool {
	switch op.(type) {
	case *pb.PutRequest, *pb.DeleteRangeRequest, *pb.TxnRequest, *pb.CompactionRequest, *pb.LeaseGrantRequest,
		*command.LeaseRevoke, *command.Purge:
		return true
	}
	return false
}

// Cost returns the assumed cost of a request for the quota, in bytes. Requests that cost nothing are always
// allowed, so that space can be freed.
func Cost(request any) int64 {
	switch r := request.(type) {
	case *pb.PutRequest:
		return putCost + int64(len(r.Key)) + int64(len(r.Value))
	case *pb.LeaseGrantRequest:
		return leaseCost
	case *pb.TxnRequest:
		return max(branchCost(r.Success), branchCost(r.Failure))
	}
	return 0
}

func branchCost(ops []*pb.RequestOp) (sum int64) {
	for _, op := range ops {
		switch r := op.Request.(type) {
		case *pb.RequestOp_RequestPut:
			sum += Cost(r.RequestPut)
		case *pb.RequestOp_RequestTxn:
			sum += Cost(r.RequestTxn)
		}
	}
	return sum
}
