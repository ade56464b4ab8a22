package disk

import "github.com/cockroachdb/pebble/v2/vfs"

const (
	// logSuffix is the extension of Pebble's WAL files.
	logSuffix = ".log"
	// preallocBytes is how many zeros are appended to a WAL at a time.
	preallocBytes = 128 << 10
	// smallSync is the largest sync for which that pays off, since those bytes are written twice.
	smallSync = preallocBytes / 8
)

// preallocatedWAL is a new WAL file that is padded with zeros ahead of the writes. Syncing a file
// that has grown also writes its length, which takes 50% longer, so the file grows in large steps.
// To a reader it looks like a recycled WAL file.
type preallocatedWAL struct {
	vfs.File

	// end is the end of the data, synced its value at the last sync, and length the padded file
	// size.
	end, synced, length int64
}

// Write implements vfs.File.
func (r *preallocatedWAL) Write(p []byte) (int, error) {
	n, err := r.File.Write(p)
	r.end += int64(n)
	return n, err
}

// SyncData implements vfs.File.
func (r *preallocatedWAL) SyncData() error {
	if r.end > r.length && r.end-r.synced <= smallSync {
		if _, err := r.WriteAt(make([]byte, preallocBytes), r.end); err != nil {
			return err
		}
		r.length = r.end + preallocBytes
	}
	r.synced = r.end
	return r.File.SyncData()
}
