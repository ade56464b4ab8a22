package disk

import (
	"bufio"
	"errors"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kvnode/kvnode/internal/base/memlimit"
)

// turnFS makes the flushes and compactions of a node's stores write one sstable at a time while memory is
// short. With values of 8 MiB, each of them needs 40 MiB, and a full node of 512 MiB has room for only one.
// A job that waits has read its first value, so this saves three of its five copies. Commits may wait behind a
// flush, so the wait is bounded, and on a very slow disk the jobs overlap after all.
//
// They wait in the file system because Pebble's CompactionScheduler does not cover flushes, and its
// EventListener is called with the database's lock held. Pebble creates sstables without that lock, and a
// job closes one before it creates the next.
type turnFS struct {
	vfs.FS

	memory *memlimit.Limit
	usage  *usage
}

// blobRewrite is Pebble's category for the only job that writes a blob file without an sstable.
const blobRewrite = "pebble-blob-file-rewrite"

// Create waits for a turn if the file is a job's main output. The turn lasts until the file is closed.
func (fs turnFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := fs.FS.Create(name, category)
	takesTurn := filepath.Ext(name) == tableSuffix || category == blobRewrite
	if err != nil || !takesTurn {
		return file, err
	}
	return &turnFile{File: file, buffer: bufio.NewWriterSize(file, fileBufferBytes), done: fs.memory.AwaitTurn(fs.usage.jobBytes())}, nil
}

// fileBufferBytes is the size of the writes to an sstable. Pebble's own have 4 KiB, and take the kernel three times as
// long for the same bytes.
const fileBufferBytes = 128 << 10

// turnFile is a file whose writer has the turn.
type turnFile struct {
	vfs.File

	buffer *bufio.Writer
	done   func()
}

func (f *turnFile) Write(p []byte) (int, error) { return f.buffer.Write(p) }
func (f *turnFile) Sync() error                 { return f.afterFlush(f.File.Sync) }
func (f *turnFile) SyncData() error             { return f.afterFlush(f.File.SyncData) }

func (f *turnFile) SyncTo(length int64) (isFull bool, _ error) {
	if err := f.buffer.Flush(); err != nil {
		return false, err
	}
	return f.File.SyncTo(length)
}

func (f *turnFile) afterFlush(do func() error) error {
	if err := f.buffer.Flush(); err != nil {
		return err
	}
	return do()
}

// Close ends the turn.
func (f *turnFile) Close() error {
	f.done()
	return errors.Join(f.buffer.Flush(), f.File.Close())
}
