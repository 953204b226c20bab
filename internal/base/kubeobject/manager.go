package kubeobject

import (
	"slices"
	"time"
)

// maxManagerSkew is how far the timestamp of a managedFields entry may differ from the time of the write. It must allow
// for the API server's clock, but with a larger value a restored object's old entry could pass for a new one.
const maxManagerSkew = time.Minute

// managed is an entry of metadata.managedFields. It leaves out the set of owned fields, because that also changes when
// another manager takes a field over.
type managed struct {
	manager, operation, subresource string
	seconds                         int64 // 0 for the subresource scale
}

// Manager returns the field manager, such as kubectl-edit, that changed an object from before to after at the given
// time. It returns "" unless exactly one entry of metadata.managedFields is new and carries that time. A restored value
// therefore has no manager: its entries are older.
func Manager(before, after []byte, at time.Time) (manager string) {
	old := managedFields(before)
	for _, m := range managedFields(after) {
		recent := at.Sub(time.Unix(m.seconds, 0)).Abs() <= maxManagerSkew || m.seconds == 0 && len(old) > 0
		if !recent || slices.Contains(old, m) {
			continue
		}
		if manager != "" {
			return ""
		}
		manager = m.manager
	}
	return manager
}

func managedFields(value []byte) (all []managed) {
	if !Is(value) {
		return nil
	}
	const field = 17 // of ObjectMeta
	var d decoder
	object := d.parts(d.parts(value[len(magic):])[2].bytes)
	for _, f := range d.fields(object[1].bytes) {
		if f.number == field {
			p := d.parts(f.bytes)
			all = append(all, managed{
				manager:     string(p[1].bytes),
				operation:   string(p[2].bytes),
				subresource: string(p[8].bytes),
				seconds:     int64(d.parts(p[4].bytes)[1].integer),
			})
		}
	}
	return all
}
