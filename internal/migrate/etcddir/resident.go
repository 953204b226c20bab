package etcddir

const (
	// maxResidentBytes bounds the part of the mapped file that a scan keeps in the memory of this process.
	maxResidentBytes = 32 << 20
	// faultAroundBytes is how much Linux maps when one page is read.
	faultAroundBytes = 64 << 10
)

// residency estimates how much of the map a scan has made resident.
type residency struct {
	d     *Database
	next  int64 // offset after the last value
	bytes int64
}

// add counts a value, and releases the mapped pages once the estimate reaches maxResidentBytes. Values stay valid.
func (r *residency) add(value []byte) error {
	offset := r.d.offsetOf(value)
	gap := offset - r.next
	r.bytes += int64(len(value)) + min(max(gap, -gap), faultAroundBytes)
	r.next = offset + int64(len(value))
	if r.bytes < maxResidentBytes {
		return nil
	}
	r.bytes = 0
	return r.d.releasePages()
}
