package disk

import (
	"encoding/binary"
	"errors"
	"fmt"
	"runtime/debug"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// When a block fails its checksum, Pebble searches for the flipped bit: it tries 300,000 of them,
// and checksums the whole block for each. A block is as large as the value in it, so a corrupt
// value of a megabyte would delay every start by a minute. Large blocks are therefore verified
// here, and reported to Pebble as a read error.

const (
	// smallBlock is the read size from which checksums are verified here. Pebble's reads of
	// anything but blocks are smaller.
	smallBlock = 1 << 10
	// blockSum is the length of the checksum at the end of a block.
	blockSum = 4
	// tableSuffix is the extension of sstables. They consist of blocks, as do blob files.
	tableSuffix = ".sst"
)

// Open opens a file for reading.
func (g *failStopFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	if strings.HasSuffix(name, blobSuffix) {
		return g.openBlob(name)
	}
	f, err := g.openReadOnly(name, o...)
	if err != nil || !strings.HasSuffix(name, tableSuffix) {
		return f, err
	}
	return tableFile{f, name}, nil
}

// tableFile verifies the blocks of a file, which Pebble reads one at a time.
type tableFile struct {
	vfs.File

	name string
}

// ReadAt implements vfs.File.
func (f tableFile) ReadAt(b []byte, at int64) (int, error) {
	n, err := f.File.ReadAt(b, at)
	if err != nil || n != len(b) || n < smallBlock {
		return n, err
	}
	if !isValidBlock(b) {
		return n, fmt.Errorf("%w: %s has a checksum mismatch in the %d bytes at offset %d", pebble.ErrCorruption, f.name, n, at)
	}
	return n, nil
}

func isValidBlock(b []byte) bool {
	end := len(b) - blockSum
	return end >= 0 && checksum(b[:end]) == binary.LittleEndian.Uint32(b[end:])
}

// Pebble 2.1 panics when it reports corruption in a blob file, and in a compaction that would kill the
// process. So every read of such a file is verified here, and fails with an error that Pebble does not know.
var errBlobDamaged = errors.New("a file of values is corrupt or missing")

// blobFooter is the length of a blob file's footer, which starts with the checksum of its rest.
const blobFooter = 38

func isCorruption(err error) bool {
	return pebble.IsCorruptionError(err) || errors.Is(err, errBlobDamaged)
}

// openBlob leaves the system's read-ahead on, since a scan reads each blob file from its start to its end.
func (g *failStopFS) openBlob(name string) (_ vfs.File, err error) {
	f := blobFile{name: name, fs: g}
	if f.File, err = g.openReadOnly(name); err != nil {
		return nil, f.explain(err)
	}
	info, err := f.Stat()
	if err == nil && info.Size() < blobFooter {
		err = errors.New("it is too short")
	}
	if err != nil {
		return nil, errors.Join(f.explain(err), f.Close())
	}
	f.footerAt = info.Size() - blobFooter
	return f, nil
}

// blobFile verifies the blocks and the footer of a blob file.
type blobFile struct {
	vfs.File

	fs       *failStopFS
	name     string
	footerAt int64
}

// ReadAt implements vfs.File.
func (f blobFile) ReadAt(b []byte, at int64) (int, error) {
	n, err := f.File.ReadAt(b, at)
	if err == nil && !f.isValid(b, at) {
		err = fmt.Errorf("checksum mismatch in the %d bytes at offset %d", n, at)
	}
	err = f.explain(err)
	hasLostBlock := err != nil && at != f.footerAt
	if hasLostBlock && isInBlobRewrite() {
		// A rewrite panics after any such error, because it has not released its buffers. So it ends like a failed write.
		f.fs.stop(err)
		select {}
	}
	return n, err
}

// isInBlobRewrite reports whether the calling goroutine rewrites a blob file. Only its stack tells, because
// Pebble shares open files among all readers.
func isInBlobRewrite() bool { return strings.Contains(string(debug.Stack()), "runBlobFileRewrite") }

func (f blobFile) isValid(b []byte, at int64) bool {
	if at == f.footerAt {
		return checksum(b[blockSum:]) == binary.LittleEndian.Uint32(b)
	}
	return isValidBlock(b)
}

// explain reports damage. It does not wrap the cause, because Pebble takes a missing file for corruption too.
func (f blobFile) explain(err error) error {
	if err == nil || isTransient(err) {
		return err
	}
	err = fmt.Errorf("%w: %s: %s", errBlobDamaged, f.name, err.Error())
	f.fs.onBlobDamage(err)
	return err
}
