package disk

import (
	"bytes"
	"cmp"
	"fmt"
	"math"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// The values of a queue, see [Options], are much, seldom read and soon removed. So they are written once, into files of their own, which
// merges leave alone and the system does not keep in memory.

const (
	// queueValueBytes is from which size on a value of the queue lies apart from its key.
	queueValueBytes = 1 << 10
	// queueSuffix is how the names of the files end that have such values.
	queueSuffix = ".blob"
)

// keepApart tells Pebble of a queue.
func keepApart(queue Span, o *pebble.Options) {
	o.FormatMajorVersion = pebble.FormatValueSeparation
	o.Experimental.ValueSeparationPolicy = func() pebble.ValueSeparationPolicy {
		// A queue is removed from its beginning, so its files go as a whole: none has to be written again.
		return pebble.ValueSeparationPolicy{Enabled: true, MinimumSize: queueValueBytes, MaxBlobReferenceDepth: math.MaxInt32, TargetGarbageRatio: 1}
	}
	// The first files of all keys are of the queue's, or soon merged. Each costs several syncs, and the queue is not worth compressing.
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

func (s *Store) isQueued(key []byte) bool {
	return bytes.Compare(key, s.queue.From) >= 0 && bytes.Compare(key, s.queue.To) < 0
}

// getQueued is Get by way of valueAt.
func (s *Store) getQueued(key []byte) ([]byte, error) {
	view := s.View()
	defer view.Close()
	found, missing := []byte(nil), ErrNotFound
	err := view.Walk(key, after(key), false, func(_, value []byte) bool {
		found, missing = bytes.Clone(value), nil
		return false
	})
	return found, cmp.Or(err, missing)
}

// valueAt returns the value at which an iterator stands. Pebble panics where it means to report that the file of a value is
// missing, or damaged at its end; it holds no lock then.
func valueAt(keys *pebble.Iterator) (value []byte, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: the file of a value cannot be opened: %v", pebble.ErrCorruption, p)
		}
	}()
	return keys.ValueAndErr()
}

// queueFile is a file with values of a queue that is being written.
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
