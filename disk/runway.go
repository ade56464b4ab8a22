package disk

import "github.com/cockroachdb/pebble/v2/vfs"

const (
	// logSuffix is how the names of Pebble's logs end.
	logSuffix = ".log"
	// runwayBytes is how many zeros are put behind the end of a log at a time.
	runwayBytes = 128 << 10
	// smallSync is up to how many bytes a sync is worth them: they are written twice.
	smallSync = runwayBytes / 8
)

// runway is a new log with zeros behind its end. The sync of a file that has grown also writes its length, which takes half as long
// again; so it grows seldom. To its readers it is like a log that has taken over the file of an older one.
type runway struct {
	vfs.File

	// The log ends at end, did so at synced when it was last synced, and the file has length bytes if that is more.
	end, synced, length int64
}

// Write implements vfs.File.
func (r *runway) Write(p []byte) (int, error) {
	n, err := r.File.Write(p)
	r.end += int64(n)
	return n, err
}

// SyncData implements vfs.File.
func (r *runway) SyncData() error {
	if r.end > r.length && r.end-r.synced <= smallSync {
		if _, err := r.WriteAt(make([]byte, runwayBytes), r.end); err != nil {
			return err
		}
		r.length = r.end + runwayBytes
	}
	r.synced = r.end
	return r.File.SyncData()
}
