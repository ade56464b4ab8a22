package disk

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Pebble looks for the bit that has flipped in a block that it cannot read: it tries 300,000 of them, each with a sum over the whole block. A value makes its block as large
// as it is, and one of a megabyte would hold up a start for a minute, again and again. So large blocks are summed up here, and Pebble hears that they are damaged.

const (
	// smallBlock is how much Pebble may read that is not looked at here. What it reads besides blocks is smaller.
	smallBlock = 1 << 10
	// blockSum is the length of the sum at the end of a block.
	blockSum = 4
	// tableSuffix is how the names of the files end that have blocks, beside those of a queue.
	tableSuffix = ".sst"
)

// Open opens a file for reading.
func (g *gate) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	f, err := g.FS.Open(name, o...)
	if err != nil || !strings.HasSuffix(name, tableSuffix) && !strings.HasSuffix(name, queueSuffix) {
		return f, err
	}
	return tableFile{f, name}, nil
}

// tableFile is a file of blocks, which Pebble reads one at a time.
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
		return n, fmt.Errorf("%w: %s has another checksum than was written, in %d bytes from %d on", pebble.ErrCorruption, f.name, n, at)
	}
	return n, nil
}
