package history

// Going back and restoring are ordinary edits, which a later replay must nevertheless recognize. Their write IDs end with a
// checksum that says what they are, so an entry needs no field for that.

import (
	"encoding/binary"
	"fmt"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/internal/model/jsonplace"
)

// mark is the seed of such a checksum. The numbers are part of the format.
type mark uint64

const (
	// wentBack is the write of GoBack.
	wentBack mark = iota + 1
	// restoredByReplay has a value that was computed from the history. Its ID also has a hash of its place.
	restoredByReplay
	// restoredFromReport has the value or the change of one report.
	restoredFromReport
)

// placeOffset and checksumOffset are positions in an ID.
const placeOffset, checksumOffset = 8, 12

// newID returns the ID that follows from some values.
func (m mark) newID(place jsonplace.Place, of ...string) (id ID) {
	binary.BigEndian.PutUint64(id[:], xxh3.HashString(fmt.Sprintf("%q%s", of, place.Name())))
	binary.BigEndian.PutUint32(id[placeOffset:], hashOfPlace(place))
	binary.BigEndian.PutUint32(id[checksumOffset:], m.checksumOf(id))
	return id
}

func (m mark) isOn(id ID) bool {
	return binary.BigEndian.Uint32(id[checksumOffset:]) == m.checksumOf(id)
}

func (m mark) checksumOf(id ID) uint32 { return uint32(xxh3.HashSeed(id[:checksumOffset], uint64(m))) }

func hashOfPlace(place jsonplace.Place) uint32 { return uint32(xxh3.HashString(place.Name())) }

func (id ID) isRestore() bool { return restoredByReplay.isOn(id) || restoredFromReport.isOn(id) }

func (id ID) isMarked() bool { return wentBack.isOn(id) || id.isRestore() }

func (id ID) isReplayOf(place jsonplace.Place) bool {
	return restoredByReplay.isOn(id) && binary.BigEndian.Uint32(id[placeOffset:]) == hashOfPlace(place)
}
