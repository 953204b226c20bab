package kubeobject

import (
	"slices"
	"time"
)

// maxManagerSkew is how far the time in an entry of managedFields may be from that of the write that brought it.
const maxManagerSkew = time.Minute

// managed is an entry of metadata.managedFields without its fields, which also change when another manager takes one over.
type managed struct {
	manager, operation, subresource string
	seconds                         int64 // 0 for the subresource scale
}

// Manager returns the field manager, such as kubectl-edit, that changed an object at a time. It returns "" unless exactly one
// entry of metadata.managedFields is new and of that time; a value that was restored has only older ones.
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
			all = append(all, managed{string(p[1].bytes), string(p[2].bytes), string(p[8].bytes), int64(d.parts(p[4].bytes)[1].integer)})
		}
	}
	return all
}
