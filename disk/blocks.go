package disk

import (
	"encoding/binary"
	"fmt"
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
	f, err := g.openReadOnly(name, o...)
	if err != nil || !strings.HasSuffix(name, tableSuffix) && !strings.HasSuffix(name, queueSuffix) {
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
	if data, sum := b[:n-blockSum], b[n-blockSum:]; checksum(data) != binary.LittleEndian.Uint32(sum) {
		return n, fmt.Errorf("%w: %s has a checksum mismatch in the %d bytes at offset %d", pebble.ErrCorruption, f.name, n, at)
	}
	return n, nil
}
