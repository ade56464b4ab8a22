package disk

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/wal"
)

// Pebble replays its WAL up to the first invalid chunk and ignores the rest. That is right for a
// write torn by a crash, but after a flipped bit it would silently drop synced data. Pebble does
// look for evidence of later syncs, but not in the same 32 KiB block, and its evidence misses most
// of the space that large batches fill.
//
// So each sync also writes a sync marker, which records how far the previous sync reached, and
// checkLog looks for markers beyond the readable end. Close writes a marker for the last sync.
// After a kill the last sync has none, so corruption in its data is reported as a torn write.

// syncMarker returns the WAL entry which says that all changes below a sequence number are synced.
func syncMarker(synced uint64) []byte { return binary.BigEndian.AppendUint64(nil, synced) }

// A WAL chunk begins with a checksum, its length, its type, the log number and the synced offset,
// and does not cross a block boundary; see Pebble's package record. wholeKind to lastKind are the
// chunk types of this WAL format.
const (
	logBlock = 32 << 10
	logHead  = 19

	wholeKind = 9
	lastKind  = 12
)

// checkLog inspects the end of the newest WAL. Its first result describes a torn write, if there is
// one, and is not a failure. The second is a *Damage if synced data is missing.
func checkLog(files vfs.FS, dir string) (cut, err error) {
	logs, err := wal.Scan(wal.Dir{FS: files, Dirname: filepath.Join(dir, dataFolder)})
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil || len(logs) == 0:
		return nil, err
	}
	newest := logs[len(logs)-1]
	_, name := newest.SegmentLocation(0)
	text, err := readFile(files, name)
	if err != nil {
		return nil, err
	}
	read, err := readLog(newest)
	if err != nil {
		return nil, err
	}
	end := read.end
	l := rawLog{text: text, number: uint32(newest.Num)}
	switch {
	case l.isSyncedBeyond(end, read.next):
		return nil, &Damage{Dir: dir, Err: fmt.Errorf("log %s cannot be read from byte %d on, but was synced beyond it", name, end)}
	case l.chunkStartsAt(end):
		return fmt.Errorf("log %s ends within a commit, at byte %d", name, end), nil
	default:
		return nil, nil
	}
}

// logRead describes the readable part of a WAL.
type logRead struct {
	// first is the sequence number of the first change, and next the one after the last. Both are 0
	// if there are no changes.
	first, next uint64
	// end is the offset at which the readable part ends.
	end int
}

// readLog reads a WAL as Pebble does. It ignores invalid bytes that end it: the caller inspects
// those, and Pebble reports the corruption that it detects itself.
func readLog(log wal.LogicalLog) (read logRead, _ error) {
	records := log.OpenForRead()
	defer func() { _ = records.Close() }()
	head := make([]byte, batchrepr.HeaderLen)
	for {
		changes, at, err := records.NextRecord()
		if err == nil {
			_, err = io.ReadFull(changes, head)
		}
		if isTransient(err) {
			return read, err
		}
		if err != nil {
			read.end = int(at.Physical)
			if left := logBlock - read.end%logBlock; left < logHead {
				read.end += left
			}
			return read, nil
		}
		h, _ := batchrepr.ReadHeader(head)
		if read.first == 0 {
			read.first = uint64(h.SeqNum)
		}
		read.next = uint64(h.SeqNum) + uint64(h.Count)
	}
}

// rawLog is the contents of a WAL file.
type rawLog struct {
	text   []byte
	number uint32
}

// chunkStartsAt reports whether a chunk of this WAL, valid or not, starts at an offset. Past the
// end of a WAL there are zeros, or chunks of an older WAL whose file was recycled.
func (l rawLog) chunkStartsAt(at int) bool {
	const numberAt, numberEnd = 7, 11
	if at+numberEnd > len(l.text) {
		return len(bytes.TrimLeft(l.text[min(at, len(l.text)):], "\x00")) > 0
	}
	kind := l.text[at+6]
	return kind >= wholeKind && kind <= lastKind && binary.LittleEndian.Uint32(l.text[at+numberAt:]) == l.number
}

// isSyncedBeyond reports whether the WAL was synced past its readable part, which ends at the given
// offset and sequence number. The evidence is a valid chunk further on that records a later synced
// offset, or holds a later sync marker.
func (l rawLog) isSyncedBeyond(end int, next uint64) bool {
	for at := end + 1; at+logHead <= len(l.text); at++ {
		if !l.chunkStartsAt(at) {
			continue
		}
		body, err := l.body(at)
		if err != nil {
			continue
		}
		if binary.LittleEndian.Uint64(l.text[at+11:]) > uint64(end) || next > 0 && readSyncMarker(body) > next {
			return true
		}
	}
	return false
}

// body returns the payload of the chunk at an offset, if the chunk is valid.
func (l rawLog) body(at int) ([]byte, error) {
	end := at + logHead + int(binary.LittleEndian.Uint16(l.text[at+4:]))
	if end > min(len(l.text), (at/logBlock+1)*logBlock) {
		return nil, errors.New("too long")
	}
	if binary.LittleEndian.Uint32(l.text[at:]) != checksum(l.text[at+6:end]) {
		return nil, errors.New("wrong checksum")
	}
	return l.text[at+logHead : end], nil
}

// checksum is Pebble's masked CRC-32C.
func checksum(b []byte) uint32 {
	sum := crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli))
	return (sum>>15 | sum<<17) + 0xa282ead8
}

// readSyncMarker returns the sequence number in a sync marker, or 0 if body is not one.
func readSyncMarker(body []byte) uint64 {
	changes := batchrepr.Read(body)
	kind, text, _, ok, err := changes.Next()
	if !ok || err != nil || kind != pebble.InternalKeyKindLogData || len(text) != 8 {
		return 0
	}
	return binary.BigEndian.Uint64(text)
}

const (
	// logSuffix is the extension of Pebble's WAL files.
	logSuffix = ".log"
	// preallocBytes is how many zeros are appended to a WAL at a time.
	preallocBytes = 128 << 10
	// smallSync is the most bytes in one sync for which padding pays off. The bytes that land in
	// the padding are written twice, first as zeros.
	smallSync = preallocBytes / 8
	// syncsAfterLarge is how many small syncs after a large one get no new padding. The edit of a large
	// document is followed by the removal of its record, and then by the next edit, which would fill the padding.
	syncsAfterLarge = 8
)

// preallocatedWAL is a new WAL file that is padded with zeros ahead of the writes. Syncing a file
// that has grown also writes its length, which takes 50% longer, so the file grows in large steps.
// To a reader it looks like a recycled WAL file.
type preallocatedWAL struct {
	vfs.File

	// end is the end of the data, synced its value at the last sync, and length the padded file
	// size.
	end, synced, length int64
	// numUnpadded is the number of further small syncs that get no new padding.
	numUnpadded int
}

// Write implements vfs.File.
func (r *preallocatedWAL) Write(p []byte) (int, error) {
	n, err := r.File.Write(p)
	r.end += int64(n)
	return n, err
}

// SyncData implements vfs.File.
func (r *preallocatedWAL) SyncData() error {
	switch {
	case r.end-r.synced > smallSync:
		r.numUnpadded = syncsAfterLarge
	case r.numUnpadded > 0:
		r.numUnpadded--
	case r.end > r.length:
		if err := r.pad(); err != nil {
			return err
		}
	}
	r.synced = r.end
	return r.File.SyncData()
}

// pad appends the zeros page by page. Linux may cache one large write as a unit, all of which each later
// commit would make dirty.
func (r *preallocatedWAL) pad() error {
	const pageBytes = 4 << 10
	zeros := make([]byte, pageBytes)
	for r.length = r.end; r.length < r.end+preallocBytes; r.length += pageBytes {
		if _, err := r.WriteAt(zeros, r.length); err != nil {
			return err
		}
	}
	return nil
}
