package disk

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

// Large values in blob files; see Options.SeparateValues.
//
// A flush writes each large value to a blob file, and compactions then copy only a reference to it. A file is
// deleted once nothing refers to it. Until then, its overwritten and deleted values are garbage, which Pebble
// removes by rewriting the files with the largest share of it. That is cheaper the more garbage is tolerated, so a
// busy store tolerates much. The reclaimer starts a sweep when space matters more. A sweep rewrites files for as
// long as each frees 1/garbageShare of its size.

const (
	// blobSuffix is the extension of blob files.
	blobSuffix = ".blob"
	// blobValueBytes is the size from which a value is separated. Each takes a read of its own in a scan.
	blobValueBytes = 8 << 10
	// maxBlobDepth is the number of blob files between which a scan may have to alternate. Beyond it, a
	// compaction copies the values. It is well below the 1,000 files that Pebble keeps open.
	maxBlobDepth = 256
	// maxBlobGarbage is the share of garbage that is tolerated outside of a sweep.
	maxBlobGarbage = 1.0 / 3
)

// blobPolicy decides when Pebble rewrites blob files. It is safe for concurrent use.
type blobPolicy struct {
	// isChecked is set once all blob files are known to exist, and isDamaged once one was unreadable.
	isChecked, isDamaged atomic.Bool
	isSweeping           atomic.Bool
	// freedBytes is the garbage that rewrites have removed since the sweeper last looked.
	freedBytes atomic.Uint64
}

func (b *blobPolicy) configure(o *pebble.Options, fail func(error)) {
	o.FormatMajorVersion = pebble.FormatValueSeparation
	o.Experimental.ValueSeparationPolicy = b.current
	countJob := o.EventListener.BlobFileRewriteEnd
	o.EventListener.BlobFileRewriteEnd = func(i pebble.BlobFileRewriteInfo) {
		countJob(i)
		b.noteRewrite(i, fail)
	}
}

// current returns the policy for the next flush or compaction.
func (b *blobPolicy) current() pebble.ValueSeparationPolicy {
	p := pebble.ValueSeparationPolicy{Enabled: true, MinimumSize: blobValueBytes, MaxBlobReferenceDepth: maxBlobDepth, TargetGarbageRatio: maxBlobGarbage}
	mayRead := b.isChecked.Load() && !b.isDamaged.Load()
	switch {
	case !mayRead:
		p.MaxBlobReferenceDepth, p.TargetGarbageRatio = math.MaxInt32, 1
	case b.isSweeping.Load():
		p.TargetGarbageRatio = 0
	}
	return p
}

func (b *blobPolicy) noteRewrite(i pebble.BlobFileRewriteInfo, fail func(error)) {
	switch {
	case errors.Is(i.Err, pebble.ErrCancelledCompaction): // the whole file has become garbage meanwhile
	case i.Err != nil:
		// Pebble would retry without a pause, and leave a file open each time.
		fail(fmt.Errorf("rewrite a file of values: %w", i.Err))
	default:
		freed := i.Input.ValueSize - i.Output.ValueSize
		b.freedBytes.Add(freed)
		if freed < i.Input.ValueSize/garbageShare {
			b.isSweeping.Store(false)
		}
	}
}

// checkBlobs reports the blob files that were missing when Pebble opened. Pebble checks only its sstables, and a
// compaction that needs such a file panics without asking the file system.
func (s *Store) checkBlobs(db *pebble.DB) {
	version := db.DebugCurrentVersion() // nothing else lists the files
	pin, _ := db.NewIter(nil)           // keeps them from being deleted, and fails only for invalid options
	defer func() { _ = pin.Close() }()
	if version != db.DebugCurrentVersion() { // a compaction has just finished
		s.checkBlobs(db)
		return
	}
	for blob := range version.BlobFiles.All() {
		name := filepath.Join(s.dir, dataFolder, blob.Physical.FileNum.String()+blobSuffix)
		if _, err := s.files.Stat(name); err != nil && !isTransient(err) {
			s.files.onBlobDamage(fmt.Errorf("%w: %w", errBlobDamaged, err))
		}
	}
	s.blobs.isChecked.Store(true)
}

// sweeper is the part of the reclaimer that starts sweeps.
type sweeper struct {
	policy *blobPolicy
	// hasWritten is set by each commit of a large value. numIdle counts the checks since the last one.
	hasWritten atomic.Bool
	numIdle    int
	// hasDeletedRange is set by a commit such as the drop of a table. numUrgent is the number of further checks
	// that therefore sweep even a busy store. They outlast the wait for the compaction that makes the garbage.
	hasDeletedRange atomic.Bool
	numUrgent       int
	// oldGarbage is what is left of the garbage with which the last sweep began.
	oldGarbage uint64
}

// maybeStart is called at each check, and reports whether it has started a sweep. That takes new garbage, and a
// store that is idle, is short of space, or has just deleted a range.
func (w *sweeper) maybeStart(db *pebble.DB, free uint64) bool {
	w.oldGarbage -= min(w.oldGarbage, w.policy.freedBytes.Swap(0))
	w.numIdle++
	if w.hasWritten.Swap(false) {
		w.numIdle = 0
	}
	w.numUrgent = max(w.numUrgent-1, 0)
	if w.hasDeletedRange.Swap(false) {
		w.numUrgent = 2 * maxPostponed
	}
	isWanted := w.numIdle >= maxPostponed || w.numUrgent > 0 || free < 2*DefaultReserve
	if !isWanted {
		w.policy.isSweeping.Store(false)
		w.oldGarbage = 0
		return false
	}
	files := db.Metrics().BlobFiles
	garbage := files.ValueSize - files.ReferencedValueSize
	w.oldGarbage = min(w.oldGarbage, garbage)
	if garbage-w.oldGarbage < minGarbageBytes {
		return false
	}
	w.oldGarbage = garbage
	w.policy.isSweeping.Store(true)
	return true
}
