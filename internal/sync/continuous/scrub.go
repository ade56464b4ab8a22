package continuous

// A check lists the files of the latest generation, and finds those that are missing or archived without reading any.
// It reads those that are new, or whose size or time has changed. It also reads a share of the others, so that a bit which
// flips unnoticed by the store is found too. That share is a range of the hashes of their names, which moves on with each
// check. It begins anywhere, so that a follower which is restarted every day does not always read the same files.

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/zeebo/xxh3"
	"golang.org/x/time/rate"

	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/internal/sync/continuous/objects"
)

const (
	// readBytesPerSecond bounds all reading back. A file counts as at least minFileBytes, since each request has its price.
	readBytesPerSecond = 16 << 20
	minFileBytes       = 64 << 10
	// rereadBytes is how much of the unchanged files a check reads. It reads more if all would take longer than rereadPeriod.
	rereadBytes  = 10 << 20
	rereadPeriod = 30 * 24 * time.Hour
)

// scrubber reads back what the latest state needs. It is not safe for concurrent use.
type scrubber struct {
	from    Destination
	bad     *badChunks
	limiter *rate.Limiter

	// generation is the one whose files are known. files has those that have been read, apart from the chunks.
	generation generation
	files      map[string]*knownFile
	// chunks has the elements of those of usesFolder, one after another.
	chunks spool
	// chunksSince is the time, by the store's clock, from which a modified chunk has not been read.
	chunksSince time.Time

	// The unchanged files are read if their hash is less than width after cursor.
	cursor, width uint64
	// lastEnded is when the last complete check has ended, and lastBytes the counted size of all its files.
	lastEnded time.Time
	lastBytes int64

	// These are of the running check.
	listed    map[string]objects.Info
	numListed int
	numBytes  int64
}

// knownFile is a file that was intact when it was listed like this.
type knownFile struct {
	size     int64
	modified time.Time
	// An entry has its predecessor's ID, and the other files of its increment.
	previous string
	parts    []string
}

func newScrubber(from Destination, bad *badChunks) *scrubber {
	return &scrubber{from: from, bad: bad, limiter: rate.NewLimiter(readBytesPerSecond, objects.MaxBytes), cursor: rand.Uint64()}
}

func (s *scrubber) reset(g generation) {
	s.chunks.close()
	s.generation, s.files, s.chunks = g, map[string]*knownFile{}, spool{}
}

// check returns a FileError if the state at an intact end cannot be restored.
func (s *scrubber) check(ctx context.Context, end logEnd) (numListed int, _ error) {
	g := end.last.Generation
	if isOther := g.First != s.generation.First || g.Began != s.generation.Began; isOther {
		s.reset(g)
	}
	s.width = s.nextWidth()
	s.listed, s.numListed, s.numBytes = map[string]objects.Info{}, 0, 0
	defer func() { s.listed = nil }()
	if err := s.resume(ctx, end.last); err != nil {
		return 0, err
	}
	if err := s.checkFiles(ctx, end.last); err != nil {
		return 0, err
	}
	if err := s.checkChunks(ctx, end.last); err != nil {
		return 0, err
	}
	s.cursor += s.width
	s.lastEnded, s.lastBytes = time.Now(), s.numBytes
	return s.numListed, s.renewMarkers(ctx, end)
}

// progress is what the checks have found out about the chunks. Entries carry it, so that a restart does not lose it.
type progress struct {
	// Since is scrubber.chunksSince, in Unix milliseconds. Bad has some of the badChunks while the state needs one of them.
	Since int64      `cbor:"1,keyasint,omitempty"`
	Bad   []ref.Hash `cbor:"2,keyasint,omitempty"`
}

// resume continues where the author of an entry was, in a follower's first check.
func (s *scrubber) resume(ctx context.Context, last *entry) error {
	if !s.chunksSince.IsZero() {
		return nil
	}
	for _, id := range last.Checked.Bad {
		s.bad.add(id)
	}
	if last.Checked.Since != 0 {
		s.chunksSince = time.UnixMilli(last.Checked.Since)
		return nil
	}
	// Nobody has checked yet. The chunks of the oldest full backup, which may be terabytes, are left to the rereading.
	first, err := s.from.earliestFile(ctx, last.Oldest)
	s.chunksSince = first.Modified
	return err
}

// progress follows a check that has returned err.
func (s *scrubber) progress(err error) (p progress) {
	if !s.chunksSince.IsZero() {
		p.Since = s.chunksSince.UnixMilli()
	}
	if err != nil {
		p.Bad = s.bad.some()
	}
	return p
}

// nextWidth returns the share of the unchanged files that a check reads, as a fraction of 2^64.
func (s *scrubber) nextWidth() uint64 {
	if s.lastEnded.IsZero() {
		return 0 // their size is not known yet
	}
	share := max(rereadBytes/float64(s.lastBytes), time.Since(s.lastEnded).Seconds()/rereadPeriod.Seconds())
	if share >= 1 {
		return math.MaxUint64
	}
	return uint64(share * (1 << 64))
}

func (s *scrubber) isTurnOf(name string) bool { return xxh3.HashString(name)-s.cursor < s.width }

// renewMarkers replaces a bad format file or last confirmation. No restore needs them, so they take no full backup.
func (s *scrubber) renewMarkers(ctx context.Context, end logEnd) error {
	if !end.isConfirmed() {
		return nil // the follower is about to write an entry
	}
	_, err := s.from.readConfirmation(ctx, end.number)
	if isFileError(err) {
		err = s.from.confirm(ctx, end.last)
	}
	if err != nil {
		return err
	}
	return s.from.renewFormat(ctx)
}

// checkFiles checks the entries that a state needs, their other files, and those of its full backup.
func (s *scrubber) checkFiles(ctx context.Context, last *entry) error {
	g := last.Generation
	if err := s.list(ctx, g.After+1, last.Number); err != nil {
		return err
	}
	for id, number := last.Changes.ID, last.Number; number > g.After; number-- {
		e, err := s.checkFile(ctx, s.nameOfEntry(id))
		if err != nil {
			return err
		}
		if err := s.checkAll(ctx, e.parts); err != nil {
			return err
		}
		id = e.previous
	}
	if g.Full == nil {
		return nil
	}
	return s.checkAll(ctx, g.Full.files())
}

// list finds at least the files of the entries between two numbers.
func (s *scrubber) list(ctx context.Context, from, to uint64) error {
	for thousand := from / entriesPerFolder; thousand <= to/entriesPerFolder; thousand++ {
		for _, folder := range []string{logFolder, dataFolder, usesFolder, erasuresFolder} {
			err := each(s.from.Store.Walk(ctx, fmt.Sprintf("%s%06d", folder, thousand)), func(file objects.Info) error {
				s.listed[file.Name] = file
				s.numListed++
				return nil
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *scrubber) nameOfEntry(id string) string {
	ofFormat1 := numberedName(logFolder, numberOf(id))
	if s.listed[entryName(id)].Name == "" && s.listed[ofFormat1].Name != "" {
		return ofFormat1
	}
	return entryName(id)
}

func (s *scrubber) checkAll(ctx context.Context, names []string) error {
	for _, name := range names {
		if _, err := s.checkFile(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

func (s *scrubber) checkFile(ctx context.Context, name string) (*knownFile, error) {
	file, isListed := s.listed[name]
	switch {
	case !isListed:
		return nil, &FileError{name, missing}
	case file.IsArchived:
		return nil, &FileError{name, archived}
	}
	s.numBytes += countedBytes(file)
	known := s.files[name]
	isUnchanged := known != nil && known.size == file.Size && known.modified.Equal(file.Modified)
	if isUnchanged && !s.isTurnOf(name) {
		return known, nil
	}
	read, err := s.readFile(ctx, file, known == nil)
	if err != nil {
		if known != nil {
			known.size = -1 // so that the next check reads it too
		}
		return nil, err
	}
	s.files[name] = read
	return read, nil
}

func (s *scrubber) readFile(ctx context.Context, file objects.Info, isNew bool) (*knownFile, error) {
	if err := s.throttle(ctx, file); err != nil {
		return nil, err
	}
	known := &knownFile{size: file.Size, modified: file.Modified}
	switch {
	case strings.HasPrefix(file.Name, logFolder):
		e, err := s.from.readEntry(ctx, file.Name)
		if err != nil {
			return nil, err
		}
		known.previous, known.parts = e.Previous, e.Changes.files()
		return known, nil
	case strings.HasPrefix(file.Name, usesFolder) && isNew:
		return known, s.addChunks(ctx, file.Name)
	}
	_, err := s.from.read(ctx, file.Name)
	return known, err
}

func countedBytes(file objects.Info) int64 {
	return min(max(file.Size, minFileBytes), objects.MaxBytes)
}

func (s *scrubber) throttle(ctx context.Context, file objects.Info) error {
	return s.limiter.WaitN(ctx, int(countedBytes(file)))
}
