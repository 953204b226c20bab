package quota

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

const (
	// MaxQuotas bounds the quotas of a cluster (count).
	MaxQuotas = 4096
	// MaxNameBytes bounds the prefix or the user of a quota (bytes).
	MaxNameBytes = 1024
)

// Errors of commands.
var (
	// ErrExceeded matches every ExceededError.
	ErrExceeded = errors.New("keelson: quota exceeded")
	ErrNotFound = errors.New(`keelson: no such quota; "keelson quota list" shows those that exist`)
	ErrTooMany  = fmt.Errorf("keelson: a cluster can have at most %d quotas; remove one first", MaxQuotas)
)

// Subject is what a quota applies to. Exactly one field is set.
type Subject struct {
	Prefix string
	User   string // or the name in a client certificate
}

// SubjectOf returns the subject that a request names.
func SubjectOf(r *keelsonpb.SetQuotaRequest) Subject {
	return Subject{Prefix: string(r.Prefix), User: r.User}
}

// String describes the subject for use in a message.
func (s Subject) String() string {
	if s.User != "" {
		return "user " + strconv.Quote(s.User)
	}
	return "prefix " + strconv.Quote(s.Prefix)
}

// compare puts prefixes before users.
func (s Subject) compare(o Subject) int {
	return cmp.Or(cmp.Compare(s.User, o.User), cmp.Compare(s.Prefix, o.Prefix))
}

// Resource is what one limit of a quota bounds.
type Resource string

// The resources. Reads and Writes are requests per second.
const (
	Bytes  Resource = "bytes"
	Keys   Resource = "keys"
	Reads  Resource = "reads"
	Writes Resource = "writes"
)

// Amount is a number of keys, and the bytes of these keys and their values.
type Amount struct{ Bytes, Keys int64 }

func (a Amount) plus(b Amount) Amount  { return Amount{a.Bytes + b.Bytes, a.Keys + b.Keys} }
func (a Amount) minus(b Amount) Amount { return Amount{a.Bytes - b.Bytes, a.Keys - b.Keys} }

// Quota is the limits of a subject, and its use. A limit of 0 means none.
type Quota struct {
	Subject
	Max                 Amount
	MaxReads, MaxWrites int64 // requests per second on each member
	ReportOnly          bool  // nothing is refused

	Used  Amount
	next  string // the first key of the prefix that is not counted yet; empty if the count is complete
	trend trend
}

// Counting reports whether Used lacks some of the keys that the prefix had when it got its quota.
func (q *Quota) Counting() bool { return q.next != "" }

// refuse returns an error if the prefix has no room for a change.
func (q *Quota) refuse(growth Amount) error {
	switch after := q.Used.plus(growth); {
	case q.ReportOnly:
	case growth.Bytes > 0 && q.Max.Bytes > 0 && after.Bytes > q.Max.Bytes:
		return &ExceededError{
			Subject: q.Subject, Resource: Bytes, Used: q.Used.Bytes, Growth: growth.Bytes, Max: q.Max.Bytes,
		}
	case growth.Keys > 0 && q.Max.Keys > 0 && after.Keys > q.Max.Keys:
		return &ExceededError{
			Subject: q.Subject, Resource: Keys, Used: q.Used.Keys, Growth: growth.Keys, Max: q.Max.Keys,
		}
	}
	return nil
}

// ExceededError is the error of a command for which a prefix has no room.
type ExceededError struct {
	Subject           Subject
	Resource          Resource
	Used, Growth, Max int64
}

// Error names the prefix and the limit, and says what to do.
func (e *ExceededError) Error() string {
	return fmt.Sprintf("%v: %v holds %d of at most %d %s, and the request would add %d; nothing was written: "+
		`delete keys of this prefix, or raise its limit with "keelson quota set"`,
		ErrExceeded, e.Subject, e.Used, e.Max, e.Resource, e.Growth)
}

// Unwrap returns ErrExceeded.
func (e *ExceededError) Unwrap() error { return ErrExceeded }

// Validate returns an error if a request is invalid regardless of the state. Only valid requests may enter the log.
func Validate(r *keelsonpb.SetQuotaRequest) error {
	changes := cmp.Or(r.MaxBytes, r.MaxKeys, r.MaxReads, r.MaxWrites) != nil || r.ReportOnly != nil
	switch {
	case (len(r.Prefix) == 0) == (r.User == ""):
		return errors.New("a quota is for either a prefix or a user, and neither can be empty")
	case len(r.Prefix)+len(r.User) > MaxNameBytes:
		return fmt.Errorf("the prefix or user of a quota can have at most %d bytes", MaxNameBytes)
	case min(r.GetMaxBytes(), r.GetMaxKeys(), r.GetMaxReads(), r.GetMaxWrites()) < 0:
		return errors.New("a limit cannot be negative")
	case r.User != "" && max(r.GetMaxBytes(), r.GetMaxKeys()) > 0:
		return errors.New("keys have no owner, so a user can only have limits on reads and writes; " +
			"limit the bytes and keys of the user's prefix")
	case r.Remove && changes:
		return errors.New("a request cannot both remove and change a quota")
	case !r.Remove && !changes:
		return errors.New("no limit is given: name bytes, keys, reads or writes")
	}
	return nil
}
