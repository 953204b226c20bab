package diskspace

// Level describes how scarce disk space is.
type Level int32

// The levels, in ascending order.
const (
	// Ample means that there is enough space, or that the system does not report it.
	Ample Level = iota
	// Short means that less than ShortBelow is free. The member removes optional files.
	Short
	// Full means that less than FullBelow is free, or that a write has found no space.
	Full
)

// The thresholds on large volumes (bytes). On small volumes, each is a fraction of the size instead.
const (
	// MaxShortBytes is the largest result of ShortBelow.
	MaxShortBytes = 1 << 30
	// maxFullBytes leaves room for the writes that are under way, and for a compaction of the storage engine.
	maxFullBytes = 256 << 20
	// maxReserveBytes is enough to flush the memtables of the storage engine, and to start.
	maxReserveBytes = 32 << 20
)

// ShortBelow returns the free space below which a volume of this size is Short (bytes).
func ShortBelow(total int64) int64 { return min(total/4, MaxShortBytes) }

// FullBelow returns the free space below which a volume of this size is Full (bytes).
func FullBelow(total int64) int64 { return min(total/8, maxFullBytes) }

// reserveBytes returns the size of the reserve on a volume of this size.
func reserveBytes(total int64) int64 { return min(total/16, maxReserveBytes) }

// leaveAbove returns the free space at which a volume leaves the level that it entered below threshold. The margin
// keeps the level from flapping as files are written and removed.
func leaveAbove(threshold int64) int64 { return threshold + threshold/4 }

// levelOf returns the level of a volume whose previous level was before.
func levelOf(free, total int64, before Level) Level {
	short, full := ShortBelow(total), FullBelow(total)
	switch {
	case free < full, before == Full && free < leaveAbove(full):
		return Full
	case free < short, before >= Short && free < leaveAbove(short):
		return Short
	}
	return Ample
}
