package store

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"

	"github.com/kvnode/kvnode/internal/base/disk"
)

// A store whose write-ahead log was emptied, or cut off between two commits, looks intact. So each commit
// stores its number under countKey, and once it is durable, writes that number to countFile too.
//
// Invariant: the file's number <= the store's durable number, wherever a crash happens. So a file that is
// ahead proves a loss. One that is behind, torn, missing or of another store proves nothing. The file is
// never synced, which would double the cost of a commit.
const (
	countKey  = "1"
	countFile = "COMMITS"
)

var errShortened = errors.New("it has lost its latest changes")

// commitCount is the number of a store's last commit. Numbers only grow, and may have gaps.
type commitCount struct {
	// storeID is random. After a power cut, a file may show the blocks of one that was deleted.
	storeID, number uint64
}

// encode returns the ID, the number, and their CRC-32, all big-endian.
func (c commitCount) encode() []byte {
	b := binary.BigEndian.AppendUint64(nil, c.storeID)
	b = binary.BigEndian.AppendUint64(b, c.number)
	return binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b))
}

func decodeCount(b []byte) (_ commitCount, isValid bool) {
	if len(b) < 20 || binary.BigEndian.Uint32(b[16:]) != crc32.ChecksumIEEE(b[:16]) {
		return commitCount{}, false
	}
	return commitCount{storeID: binary.BigEndian.Uint64(b), number: binary.BigEndian.Uint64(b[8:])}, true
}

// loadCount returns the count of the store in a folder, or errShortened if the file is ahead of it.
func loadCount(s *disk.Store, folder string) (commitCount, error) {
	value, err := s.Get([]byte(countKey))
	if err != nil && !errors.Is(err, disk.ErrNotFound) {
		return commitCount{}, err
	}
	stored, isValid := decodeCount(value)
	if !isValid {
		var id [8]byte
		_, _ = rand.Read(id[:]) // never fails
		return commitCount{storeID: binary.BigEndian.Uint64(id[:])}, nil
	}
	text, _ := os.ReadFile(filepath.Join(folder, countFile))
	noted, isValid := decodeCount(text)
	isOfThisStore := isValid && noted.storeID == stored.storeID
	if isOfThisStore && noted.number > stored.number {
		return commitCount{}, fmt.Errorf("%w (its log ends at commit %d of %d)", errShortened, stored.number, noted.number)
	}
	return stored, nil
}

// note writes a durable count to the file, in place. If that fails, the file stays behind.
func (c commitCount) note(folder string) {
	f, err := os.OpenFile(filepath.Join(folder, countFile), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return
	}
	_, _ = f.Write(c.encode())
	_ = f.Close()
}
