package disk

import (
	"bytes"
	"fmt"
	"math"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// The values of a queue (see [Options]) are bulky, rarely read and soon deleted. They are therefore
// written once to separate blob files, which compactions do not rewrite and which are kept out of
// the page cache.

// queueValueBytes is the size from which a queue's value goes into a blob file.
const queueValueBytes = 1 << 10

// separateValues configures Pebble's value separation for a queue.
func separateValues(queue Span, o *pebble.Options) {
	o.FormatMajorVersion = pebble.FormatValueSeparation
	o.Experimental.ValueSeparationPolicy = func() pebble.ValueSeparationPolicy {
		// A queue is deleted from the front, so its blob files become garbage whole and need no
		// rewriting.
		return pebble.ValueSeparationPolicy{Enabled: true, MinimumSize: queueValueBytes, MaxBlobReferenceDepth: math.MaxInt32, TargetGarbageRatio: 1}
	}
	// Level 0 files hold the queue's data or are soon compacted. Make them large, since each costs
	// several syncs, and do not compress them.
	o.TargetFileSizes[0] = int64(o.MemTableSize)
	o.Levels[0].Compression = func() *sstable.CompressionProfile { return sstable.NoCompression }
	o.Levels[1].Compression = func() *sstable.CompressionProfile { return sstable.SnappyCompression }
	inPlace := pebble.SpanPolicy{ValueStoragePolicy: pebble.ValueStorageLowReadLatency}
	o.Experimental.SpanPolicyFunc = func(first []byte) (_ pebble.SpanPolicy, end []byte, _ error) {
		switch {
		case bytes.Compare(first, queue.From) < 0:
			return inPlace, queue.From, nil
		case bytes.Compare(first, queue.To) < 0:
			return pebble.SpanPolicy{}, queue.To, nil
		default:
			return inPlace, nil, nil
		}
	}
}

func (s *Store) mayBeInBlob(key []byte) bool {
	isQueued := bytes.Compare(key, s.queue.From) >= 0 && bytes.Compare(key, s.queue.To) < 0
	return isQueued || s.blobs.isChecked.Load()
}

// valueAt returns an iterator's current value. Pebble panics, with no lock held, if the value's
// blob file was missing at the start; valueAt turns that into an error.
func valueAt(keys *pebble.Iterator) (value []byte, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: the file of a value cannot be opened: %v", pebble.ErrCorruption, p)
		}
	}()
	return keys.ValueAndErr()
}

// queueFile is a blob file being written. It evicts its data from the page cache.
type queueFile struct{ vfs.File }

// SyncTo implements vfs.File.
func (f queueFile) SyncTo(length int64) (bool, error) {
	defer uncache(f.File, length)
	return f.File.SyncTo(length)
}

// Close implements vfs.File.
func (f queueFile) Close() error {
	uncache(f.File, 0)
	return f.File.Close()
}
