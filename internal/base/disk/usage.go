package disk

import (
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

// jobCopies is how often a flush or a compaction has a value in memory: as it was read, as the current
// value, in the block that is being built, finished, and compressed.
const jobCopies = 5

// usage estimates the memory of a store beyond its cache and memtables. It is safe for concurrent use.
type usage struct {
	// batchBytes is the size of the commits in progress.
	batchBytes atomic.Int64
	// numJobs counts the running flushes and compactions. largestValue is the largest that has been
	// written since the store was opened.
	numJobs, largestValue atomic.Int64
}

func (u *usage) bytes() int64 {
	return u.batchBytes.Load() + u.numJobs.Load()*u.jobBytes()
}

// jobBytes returns the memory of one flush or compaction.
func (u *usage) jobBytes() int64 {
	return jobCopies * u.largestValue.Load()
}

func (u *usage) noteValue(bytes int) {
	for old := u.largestValue.Load(); int64(bytes) > old && !u.largestValue.CompareAndSwap(old, int64(bytes)); {
		old = u.largestValue.Load()
	}
}

func (u *usage) listen(l *pebble.EventListener) {
	l.FlushBegin = func(pebble.FlushInfo) { u.numJobs.Add(1) }
	l.FlushEnd = func(pebble.FlushInfo) { u.numJobs.Add(-1) }
	l.BlobFileRewriteBegin = func(pebble.BlobFileRewriteInfo) { u.numJobs.Add(1) }
	l.BlobFileRewriteEnd = func(pebble.BlobFileRewriteInfo) { u.numJobs.Add(-1) }
	l.CompactionBegin = func(pebble.CompactionInfo) { u.numJobs.Add(1) }
	l.CompactionEnd = func(pebble.CompactionInfo) { u.numJobs.Add(-1) }
}
