package disk

import (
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
	return &turnFile{File: file, done: fs.memory.AwaitTurn(fs.usage.jobBytes())}, nil
}

// turnFile is a file whose writer has the turn.
type turnFile struct {
	vfs.File

	done func()
}

// Close ends the turn.
func (f *turnFile) Close() error {
	f.done()
	return f.File.Close()
}
