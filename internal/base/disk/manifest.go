package disk

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/record"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/wal"
)

// manifestState is what the readable part of Pebble's manifest says about the WALs.
type manifestState struct {
	// firstLog is the number of the oldest WAL that has not been fully flushed to sstables.
	firstLog uint64
	// last is the highest sequence number assigned when the manifest was written.
	last uint64
}

// checkManifest inspects the end of Pebble's manifest, its list of sstables. Pebble ignores an
// unreadable tail, because it assumes a torn write. After a real torn write, the data of the
// missing sstables is still in the WALs. If the WALs do not have it, the manifest is corrupt, and
// Pebble would silently drop those sstables, so checkManifest returns a *Damage.
func checkManifest(files vfs.FS, dir string) error {
	data := filepath.Join(dir, dataFolder)
	found, err := pebble.Peek(data, files)
	if isTransient(err) {
		return err
	}
	if found == nil {
		// There is no database yet, or Pebble will report the problem.
		return nil
	}
	if !found.Exists {
		return checkIsNew(files, dir)
	}
	state, isWhole, err := readManifest(files, found.ManifestFilename)
	if err != nil {
		return err
	}
	if isWhole {
		return checkHasLog(files, dir, found.ManifestFilename, state)
	}
	first, err := firstUnflushed(files, data, state)
	if err != nil || first > 0 && first <= max(state.last+1, firstSequence) {
		return err
	}
	return &Damage{Dir: dir, Err: fmt.Errorf("%s cannot be read to its end", found.ManifestFilename)}
}

// checkIsNew returns a *Damage if a store has data, but no marker file that names its manifest. Pebble
// would create an empty database, and delete the sstables.
func checkIsNew(files vfs.FS, dir string) error {
	names, err := files.List(filepath.Join(dir, dataFolder))
	for _, name := range names {
		if filepath.Ext(name) == tableSuffix {
			return &Damage{Dir: dir, Err: fmt.Errorf("it has the table %s, but no file marker.manifest.*", name)}
		}
	}
	return err
}

// checkHasLog returns a *Damage if the current WAL is gone, for example because a script has removed all files
// named *.log. Pebble would start without the latest commits.
//
// When Pebble opens, it writes a manifest, a WAL and a file of options, in this order and with rising numbers.
// So a WAL is certain to have existed only if the options are newer than the manifest.
func checkHasLog(files vfs.FS, dir, manifest string, state manifestState) error {
	data := filepath.Join(dir, dataFolder)
	names, err := files.List(data)
	if err != nil {
		return err
	}
	options := highestNumber("OPTIONS-%d", names...)
	hadLog := options > highestNumber("MANIFEST-%d", filepath.Base(manifest))
	if !hadLog || highestNumber("%d"+logSuffix, names...) >= state.firstLog {
		return nil
	}
	log := filepath.Join(data, fmt.Sprintf("%06d%s", state.firstLog, logSuffix))
	return &Damage{Dir: dir, Err: fmt.Errorf("the log with its latest commits is missing; to open it without them, create the empty file %s", log)}
}

// highestNumber returns the highest number in the names that have a format, or 0.
func highestNumber(format string, names ...string) (highest uint64) {
	for _, name := range names {
		var n uint64
		if _, err := fmt.Sscanf(name, format, &n); err == nil {
			highest = max(highest, n)
		}
	}
	return highest
}

// firstUnflushed returns the first sequence number in the WALs that a manifest still needs, or 0.
func firstUnflushed(files vfs.FS, data string, state manifestState) (uint64, error) {
	logs, err := wal.Scan(wal.Dir{FS: files, Dirname: data})
	if err != nil {
		return 0, err
	}
	for _, log := range logs {
		if uint64(log.Num) < state.firstLog {
			continue
		}
		if read, err := readLog(log); err != nil || read.first > 0 {
			return read.first, err
		}
	}
	return 0, nil
}

// firstSequence is the sequence number of a store's first change.
const firstSequence = 10

func readManifest(files vfs.FS, name string) (state manifestState, isWhole bool, err error) {
	f, err := files.Open(name)
	if err != nil {
		return state, false, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	edits := record.NewReader(f, 0)
	for {
		edit, err := edits.Next()
		var text []byte
		if err == nil {
			text, err = io.ReadAll(edit)
		}
		switch {
		case errors.Is(err, io.EOF):
			return state, true, nil
		case record.IsInvalidRecord(err):
			return state, false, nil
		case err != nil:
			return state, false, err
		}
		state.read(text)
	}
}

// read decodes the tagged fields at the start of a version edit, up to the last sequence number.
func (m *manifestState) read(text []byte) {
	number := func() uint64 {
		n, size := binary.Uvarint(text)
		text = text[max(size, 0):]
		return n
	}
	for len(text) > 0 {
		switch number() {
		case 1: // The comparator's name.
			text = text[min(number(), uint64(len(text))):]
		case 2:
			m.firstLog = number()
		case 3, 9, 106: // The next file number, the previous log number, or a removed backing table.
			number()
		case 105: // A created backing table and its size.
			number()
			number()
		case 4:
			m.last = number()
			return
		default:
			return
		}
	}
}
