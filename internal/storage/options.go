package storage

import (
	"log/slog"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keelson-db/keelson/internal/base/envelope"
	"github.com/keelson-db/keelson/internal/storage/diskspace"
)

const (
	// DefaultCacheBytes is the size of the cache for uncompressed blocks (bytes). Without cgo the cache is on
	// the Go heap, where garbage collection needs additional memory. It is small because the operating system
	// caches the files as well, and recent records are kept in memory by package mvcc.
	DefaultCacheBytes = 64 << 20
	// DefaultMemTableBytes is the size of one memtable (bytes). Larger memtables cause fewer but longer
	// flushes, need more memory, and leave more log entries to apply after a crash. Pebble keeps two of them all the
	// time, without cgo on the Go heap.
	DefaultMemTableBytes = 12 << 20
	// maxMemTables is the number of memtables at which commits are blocked (count).
	maxMemTables = 5
	// blockBytes is the target size of a table's block (bytes). It is larger than Pebble's default, because
	// most large reads are ranges and records have some hundred bytes.
	blockBytes = 8 << 10
	// filterBitsPerKey is the size of the bloom filters (bits per key). It gives about 1 % false positives.
	filterBitsPerKey = 10
	// l0Compaction is twice the number of L0 sublevels at which they are compacted into the level below. Each
	// flush of scattered keys adds one sublevel. A higher value rewrites the level below less often, which is
	// the largest part of the write amplification, but a read has to check more filters. The bytes that are compacted
	// at once are this number times half a memtable.
	l0Compaction = 16
	// l0StopWrites is the number of L0 sublevels at which commits are blocked.
	l0StopWrites = 40
	// maxCompactions is the maximum number of concurrent compactions.
	maxCompactions = 2
	// DefaultOpenFiles is the maximum number of open tables (count).
	DefaultOpenFiles = 1000
	// upperLevels is the number of levels, from the top, whose tables are soon written again.
	upperLevels = 5
	// minUpperReduction is by how much compression must reduce a block of these levels, or else it is stored uncompressed
	// (percent). Of records with random values, only the keys can be compressed: that is 10 % if the values have 256
	// bytes. It pays where a block is written more often than read. A start reads all blocks of the other levels, where
	// Pebble demands more.
	minUpperReduction = 5
)

// formatVersion is set explicitly, so that an update of Pebble does not change the format of existing
// directories.
const formatVersion = pebble.FormatValueSeparation

// Options are the settings of Open; zero sizes select the defaults.
type Options struct {
	// Memory is the disk of a simulation. The engine then uses neither Pebble nor FS and Dir.
	Memory *MemoryDisk
	// FS is the file system. An envelope.FS decides whether new files are encrypted, and has the keys.
	FS                        vfs.FS
	Dir                       string
	CacheBytes, MemTableBytes int64
	OpenFiles                 int
	ReadOnly                  bool
	// Space guards FS, or is nil. A write that waits for space does not count as a stalled disk.
	Space  *diskspace.Guard
	Logger *slog.Logger
}

func (o Options) withDefaults() Options {
	if o.FS != nil {
		o.FS = envelope.FSOf(o.FS)
	}
	if o.CacheBytes <= 0 {
		o.CacheBytes = DefaultCacheBytes
	}
	if o.MemTableBytes <= 0 {
		o.MemTableBytes = DefaultMemTableBytes
	}
	if o.OpenFiles <= 0 {
		o.OpenFiles = DefaultOpenFiles
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return o
}

// pebbleOptions converts the options. All levels except the lowest one have bloom filters. Most reads look up
// a record that exists, and the filters let them skip the levels above it. The lowest level has most of the
// keys, so its filters would be the largest, and it is rarely skipped.
func (o Options) pebbleOptions(e *Engine) *pebble.Options {
	p := &pebble.Options{
		FS:                          readTimingFS{tableCheckingFS{o.FS, e}, &e.slowReads},
		ReadOnly:                    o.ReadOnly,
		DisableWAL:                  true,
		FormatMajorVersion:          formatVersion,
		CacheSize:                   o.CacheBytes,
		MemTableSize:                uint64(o.MemTableBytes),
		MemTableStopWritesThreshold: maxMemTables,
		L0CompactionThreshold:       l0Compaction,
		L0StopWritesThreshold:       l0StopWrites,
		MaxOpenFiles:                o.OpenFiles,
		CompactionConcurrencyRange:  func() (int, int) { return 1, maxCompactions },
		Logger:                      pebbleLogger{e},
		EventListener:               e.eventListener(),
	}
	p.Experimental.SpanPolicyFunc = splitAtLarge
	upper := *sstable.FastestCompression
	upper.MinReductionPercent = minUpperReduction
	for i := range p.Levels {
		l := &p.Levels[i]
		l.BlockSize = blockBytes
		l.IndexBlockSize = 32 << 10
		l.FilterPolicy = bloom.FilterPolicy(filterBitsPerKey)
		l.Compression = func() *sstable.CompressionProfile { return sstable.FastestCompression }
		if i < upperLevels {
			l.Compression = func() *sstable.CompressionProfile { return &upper }
		}
	}
	p.Levels[len(p.Levels)-1].FilterPolicy = pebble.NoFilterPolicy
	return p
}
