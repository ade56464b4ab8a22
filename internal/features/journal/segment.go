package journal

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"time"
)

const (
	// segmentShare is the fraction of each bound that one segment may take, and so how much is freed at once.
	segmentShare = 16
	// plainShare is the fraction of MaxBytes that entries without overlaps may take.
	plainShare = 4
	// blockBytes is what a file takes at least.
	blockBytes = 4096
	// retryInterval is the pause after a write has failed.
	retryInterval = 5 * time.Second
	// nameFormat has a segment's number and its table's epoch.
	nameFormat = "%012d-%d.log"
)

var errLowSpace = errors.New("the disk is almost full")

// segment is one file. Log.mu guards it, and name, size and isOpen change only under Log.filesMu too.
type segment struct {
	name        string
	number      uint64
	table       string
	epoch       uint64
	hasOverlaps bool
	// isOpen is set while entries may be appended, and isMoved while name has an earlier epoch.
	isOpen, isMoved bool
	isDamaged       bool
	// mayHaveErased is set until the file has been searched for erased entries.
	mayHaveErased bool
	// isUseless is set if no record is intact. The table is then unknown, so no drop would delete the file.
	isUseless        bool
	created, written time.Time
	size, indexBytes int64
	items            []*item
	// owners has what the items take. Only the entries of reservedFor are appended, unless that is zero.
	owners      map[owner]usage
	reservedFor owner
}

// files is the state of writing.
type files struct {
	lastNumber uint64
	// file is that of the segment current, or nil.
	file    *os.File
	current *segment
	// unsynced has the paths that Sync must flush.
	unsynced map[string]struct{}
	// retryAt is zero unless the last write has failed.
	retryAt time.Time
}

// usage is what the segments take.
type usage struct{ bytes, plainBytes, indexBytes int64 }

func (l *Log) usageLocked() (u usage) {
	for _, s := range l.segments {
		size := (s.size + blockBytes - 1) / blockBytes * blockBytes
		if u.bytes, u.indexBytes = u.bytes+size, u.indexBytes+s.indexBytes; !s.hasOverlaps {
			u.plainBytes += size
		}
	}
	return u
}

func (l *Log) path(s *segment) string { return filepath.Join(l.cfg.Dir, s.name) }

// readSegments builds the index.
func (l *Log) readSegments() {
	_ = os.Remove(filepath.Join(l.cfg.Dir, rewriteName)) // only a crash leaves it
	entries, err := os.ReadDir(l.cfg.Dir)                // sorted by name, and so by number
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		l.reportDamage(nil, err)
	}
	for _, e := range entries {
		s := &segment{name: e.Name()}
		if _, err := fmt.Sscanf(s.name, "%d-%d.log", &s.number, &s.epoch); err != nil || s.name != s.wantedName() {
			continue
		}
		l.files.lastNumber = max(l.files.lastNumber, s.number)
		if err := l.readSegment(s); err != nil {
			s.hasOverlaps = s.hasOverlaps || s.table == "" // a file that cannot be read now is not the first to be evicted
			l.reportDamage(s, err)
		}
		l.segments = append(l.segments, s)
	}
}

func (s *segment) wantedName() string { return fmt.Sprintf(nameFormat, s.number, s.epoch) }

// readSegment indexes the entries of a file. One that a crash has cut short is not an error.
func (l *Log) readSegment(s *segment) error {
	s.written = l.cfg.Now() // a file that cannot be read now is not deleted for its age
	f, err := os.Open(l.path(s))
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // it was only read
	info, err := f.Stat()
	if err != nil {
		return err
	}
	s.size, s.written = info.Size(), info.ModTime()
	start := make([]byte, 2*len(fileHeader))
	if _, err := f.ReadAt(start, 0); ignoreEnd(err) != nil {
		return err
	}
	if isOfLaterRelease(start) {
		return errFormat
	}
	var offset int64
	if bytes.HasPrefix(start, []byte(fileHeader)) {
		offset = int64(len(fileHeader))
	}
	skipped, err := readRecords(f, offset, s.size, func(it *item, _ int64) { l.indexRead(s, it) })
	if s.isUseless = err == nil && s.table == ""; err == nil && skipped > 0 {
		return fmt.Errorf("%d bytes are damaged", skipped)
	}
	return err
}

// readRecords visits the records of a file from an offset on, and counts the damaged bytes between them.
func readRecords(f io.ReaderAt, offset, size int64, visit func(it *item, start int64)) (skipped int64, _ error) {
	r := bufio.NewReader(io.NewSectionReader(f, offset, size-offset))
	for offset < size {
		it, headBytes, err := readHead(r)
		if _, isOfFile := errors.AsType[*fs.PathError](err); isOfFile {
			return skipped, err // it may pass, so the bytes do not count as damaged
		}
		if err != nil {
			next, scanErr := nextHead(f, offset+1, size)
			if scanErr != nil || next == size && ignoreEnd(err) == nil {
				return skipped, scanErr
			}
			skipped, offset = skipped+next-offset, next
			r.Reset(io.NewSectionReader(f, offset, size-offset))
			continue
		}
		it.offset = offset + headBytes
		if offset = it.offset + it.sizes.total(); offset > size {
			break
		}
		visit(it, it.offset-headBytes)
		if skip := it.sizes.total(); skip <= int64(r.Buffered()) {
			_, _ = r.Discard(int(skip)) // it is buffered
		} else {
			r.Reset(io.NewSectionReader(f, offset, size-offset))
		}
	}
	return skipped, nil
}

// nextHead returns the first offset from the given one at which a head is intact, or else the file's size.
func nextHead(f io.ReaderAt, from, size int64) (int64, error) {
	const step = 256 << 10
	window := make([]byte, step+2*maxHeadBytes)
	for ; from < size; from += step {
		n, err := f.ReadAt(window, from)
		if ignoreEnd(err) != nil {
			return 0, err
		}
		for i := range min(n, step) {
			if !mayBeHead(window[i:n]) {
				continue
			}
			if _, _, err := readHead(bytes.NewReader(window[i:n])); err == nil {
				return from + int64(i), nil
			}
		}
	}
	return size, nil
}

func ignoreEnd(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil
	}
	return err
}

// indexRead applies a record of a segment that is being read. One without a body says only how a conflict
// ended.
func (l *Log) indexRead(s *segment, it *item) {
	if s.table == "" {
		s.table, s.hasOverlaps = it.Table, it.Rank > Plain
	}
	it.Table, it.Epoch = s.table, s.epoch
	switch known := l.byID[it.ID]; {
	case it.sizes.total() > 0:
		l.placeLocked(s, it)
	case known != nil:
		known.End = it.End
	}
}

// placeLocked indexes an item whose body is in a segment.
func (l *Log) placeLocked(s *segment, it *item) {
	it.segment, it.body = s, nil
	if l.byID[it.ID] == it || l.indexLocked(it) {
		s.items, s.indexBytes = append(s.items, it), s.indexBytes+it.indexBytes()
		l.chargeLocked(s, it)
	}
}

// reportDamage reports each segment once. s is nil for the folder.
func (l *Log) reportDamage(s *segment, err error) {
	where, isKnown := l.cfg.Dir, false
	if s != nil {
		l.mu.Lock()
		where, isKnown, s.isDamaged = l.path(s), s.isDamaged, true
		l.mu.Unlock()
	}
	if !isKnown {
		l.cfg.Report(fmt.Errorf("some entries of the conflict journal in %s cannot be read, and are skipped; other members may have them: %w", where, err))
	}
}

// readBody reads an entry's body, or only its summary.
func (l *Log) readBody(it *item, withValues bool) (_ []byte, ok bool) {
	body := make([]byte, it.sizes.Summary)
	if withValues {
		body = make([]byte, it.sizes.total())
	}
	l.mu.Lock()
	path := l.path(it.segment)
	l.mu.Unlock()
	f, err := os.Open(path)
	if err == nil {
		_, err = f.ReadAt(body, it.offset)
		err = errors.Join(err, f.Close())
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // otherwise it has just been evicted
		l.reportDamage(it.segment, err)
	}
	return body, err == nil
}

// writeEntry appends an item's body to a segment and indexes it, or reports false. It needs filesMu.
func (l *Log) writeEntry(it *item) bool {
	l.mu.Lock()
	h := it.Head
	l.mu.Unlock()
	head := encodeHead(h, it.sizes)
	s, offset := l.write(h, head, it.body)
	if s == nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if it.offset = offset + int64(len(head)); slices.Contains(l.segments, s) { // unless its table has just been dropped
		l.placeLocked(s, it)
	}
	if it.End != h.End {
		l.ended = append(l.ended, it)
	}
	return true
}

// write appends a record, and returns where. The segment is nil if it could not. It needs filesMu.
func (l *Log) write(h Head, head, body []byte) (_ *segment, offset int64) {
	now, size := l.cfg.Now(), int64(len(head)+len(body))
	if now.Before(l.files.retryAt) && l.files.retryAt.Sub(now) <= retryInterval {
		return nil, 0
	}
	if l.cfg.IsLow() {
		l.fail(errLowSpace)
		return nil, 0
	}
	s := l.segmentFor(h, size, now)
	if l.deleteObsolete(); s == nil {
		return nil, 0
	}
	if s.size == 0 {
		head = slices.Concat([]byte(fileHeader), head)
	}
	n, err := l.append(s, slices.Concat(head, body))
	l.mu.Lock()
	s.size, s.written, s.isOpen = s.size+int64(n), now, s.isOpen && err == nil
	l.failure = err
	if offset = s.size - size; s.size == 0 {
		l.removeSegmentsLocked(func(other *segment) bool { return other == s })
	}
	l.mu.Unlock()
	if err != nil {
		l.fail(err)
		return nil, 0
	}
	l.files.retryAt = time.Time{}
	return s, offset
}

func (l *Log) fail(err error) {
	if l.files.retryAt.IsZero() {
		l.cfg.Report(fmt.Errorf("the conflict journal keeps new entries in memory until it can write to %s: free space, or fix the permissions: %w", l.cfg.Dir, err))
	}
	l.files.retryAt = l.cfg.Now().Add(retryInterval)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failure = err
}

// segmentFor makes room for a record, and returns the segment for it, or nil if it does not fit.
func (l *Log) segmentFor(h Head, size int64, now time.Time) *segment {
	l.mu.Lock()
	defer l.mu.Unlock()
	hasOverlaps := h.Rank > Plain
	needed := usage{bytes: size + int64(len(fileHeader)) + blockBytes, indexBytes: itemBytes + int64(len(h.Key))}
	if !hasOverlaps {
		needed.plainBytes = needed.bytes
	}
	if !l.fits(needed) {
		return nil
	}
	reservedFor, segmentBytes := l.admitOwnerLocked(h, size)
	if !l.makeRoomLocked(needed) {
		return nil
	}
	for _, s := range slices.Backward(l.segments) {
		isSameKind := s.table == h.Table && s.epoch == h.Epoch && s.hasOverlaps == hasOverlaps && s.reservedFor == reservedFor
		if !s.isOpen || !isSameKind {
			continue
		}
		s.isOpen = s.size < segmentBytes && s.indexBytes < l.maxIndexBytes()/segmentShare && now.Sub(s.created) < l.cfg.MaxAge/segmentShare
		if s.isOpen {
			return s
		}
	}
	l.files.lastNumber++
	s := &segment{number: l.files.lastNumber, table: h.Table, epoch: h.Epoch, hasOverlaps: hasOverlaps, reservedFor: reservedFor, isOpen: true, created: now}
	s.name, l.segments = s.wantedName(), append(l.segments, s)
	return s
}

func (l *Log) fits(u usage) bool {
	return u.bytes <= l.cfg.MaxBytes && u.plainBytes <= l.cfg.MaxBytes/plainShare && u.indexBytes <= l.maxIndexBytes()
}

// makeRoomLocked evicts segments until more fits, first those without overlaps. It evicts those with
// overlaps only for other overlaps.
func (l *Log) makeRoomLocked(more usage) bool {
	for {
		u := l.usageLocked()
		if l.fits(usage{u.bytes + more.bytes, u.plainBytes + more.plainBytes, u.indexBytes + more.indexBytes}) {
			return true
		}
		victim := l.victimLocked()
		if victim.hasOverlaps && more.plainBytes > 0 {
			return false
		}
		l.evictSegmentsLocked(func(s *segment) bool { return s == victim })
	}
}

func compareWorth(a, b *segment) int {
	switch {
	case a.hasOverlaps == b.hasOverlaps:
		return a.written.Compare(b.written)
	case a.hasOverlaps:
		return 1
	}
	return -1
}

// removeSegmentsLocked takes segments out of the index. Their files are deleted later.
func (l *Log) removeSegmentsLocked(goes func(*segment) bool) {
	l.segments = slices.DeleteFunc(l.segments, func(s *segment) bool {
		if !goes(s) {
			return false
		}
		for _, it := range s.items {
			l.unindexLocked(it)
		}
		s.items, l.obsolete = nil, append(l.obsolete, s)
		return true
	})
}

// deleteObsolete deletes the files of removed segments. It needs filesMu.
func (l *Log) deleteObsolete() {
	l.mu.Lock()
	obsolete := l.obsolete
	l.obsolete = nil
	l.mu.Unlock()
	for _, s := range obsolete {
		if s == l.files.current {
			l.closeCurrent()
		}
		if err := os.Remove(l.path(s)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			l.fail(err)
		}
	}
}

// append writes to the end of a segment's file. It needs filesMu.
func (l *Log) append(s *segment, b []byte) (n int, err error) {
	flags := os.O_WRONLY | os.O_APPEND
	if s.size == 0 {
		if err := os.MkdirAll(l.cfg.Dir, 0o700); err != nil {
			return 0, err
		}
		flags |= os.O_CREATE | os.O_EXCL
	}
	if l.files.current != s {
		l.closeCurrent()
		if l.files.file, err = os.OpenFile(l.path(s), flags, 0o600); err != nil {
			return 0, err
		}
		l.files.current = s
	}
	n, err = l.files.file.Write(b)
	if s.hasOverlaps {
		l.markUnsynced(l.path(s))
	}
	if s.hasOverlaps && s.size == 0 && runtime.GOOS != "windows" { // which cannot sync a folder
		l.markUnsynced(l.cfg.Dir)
		l.markUnsynced(filepath.Dir(l.cfg.Dir))
	}
	return n, err
}

func (l *Log) markUnsynced(path string) {
	if l.files.unsynced == nil {
		l.files.unsynced = map[string]struct{}{}
	}
	l.files.unsynced[path] = struct{}{}
	l.hasUnsynced.Store(true)
}

func (l *Log) closeCurrent() {
	if l.files.current != nil {
		_ = l.files.file.Close() // Sync reports what could not be written
		// The system has dated the file by its own clock, which may be a year behind for some seconds.
		_ = os.Chtimes(l.files.file.Name(), time.Time{}, l.files.current.written)
		l.files.file, l.files.current = nil, nil
	}
}

// Sync returns when the entries with overlaps that are in files have reached the disk.
func (l *Log) Sync() {
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	if !l.hasUnsynced.Swap(false) {
		return
	}
	l.filesMu.Lock()
	paths := l.files.unsynced
	l.files.unsynced = nil
	l.filesMu.Unlock()
	for path := range paths {
		if err := syncPath(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			l.filesMu.Lock()
			l.fail(err)
			l.filesMu.Unlock()
		}
	}
}

func syncPath(path string) error {
	flags := os.O_RDONLY
	if runtime.GOOS == "windows" {
		flags = os.O_WRONLY
	}
	f, err := os.OpenFile(path, flags, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// Maintain writes what is waiting, deletes what is obsolete, and syncs. It should be called about once a
// second, and leaves no file open.
func (l *Log) Maintain() {
	l.filesMu.Lock()
	l.mu.Lock()
	oldest := l.cfg.Earliest(l.cfg.MaxAge).Add(-l.cfg.MaxAge)
	l.removeSegmentsLocked(func(s *segment) bool { return s.isUseless || l.isDroppedLocked(s) })
	l.evictSegmentsLocked(func(s *segment) bool { return s.written.Before(oldest) })
	l.makeRoomLocked(usage{})
	l.mu.Unlock()
	l.deleteObsolete()
	l.writeWaiting()
	l.writeEnds()
	l.closeCurrent()
	l.rewriteErased()
	l.deleteObsolete()
	l.renameMoved()
	l.filesMu.Unlock()
	l.Sync()
	l.reportEvictions()
}

// writeWaiting moves the entries that belong in files out of memory. It needs filesMu.
func (l *Log) writeWaiting() {
	if l.cfg.IsLow() {
		return
	}
	var waiting []*item
	l.mu.Lock()
	for _, it := range l.inMemory {
		if it.wantsFile && l.byID[it.ID] == it && it.sizes.total() < l.cfg.MaxBytes {
			waiting = append(waiting, it)
		}
	}
	l.mu.Unlock()
	if len(waiting) == 0 {
		return
	}
	for _, it := range waiting {
		if !l.writeEntry(it) && !l.files.retryAt.IsZero() {
			break
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.removeInMemoryLocked(func(it *item) bool { return it.segment != nil })
}

// writeEnds writes a record without a body for each conflict that has ended. It needs filesMu.
func (l *Log) writeEnds() {
	l.mu.Lock()
	var heads []Head
	for _, it := range l.ended {
		if l.byID[it.ID] == it {
			heads = append(heads, it.Head)
		}
	}
	l.ended = nil
	l.mu.Unlock()
	for _, h := range heads {
		l.write(h, encodeHead(h, sizes{}), nil) // if this fails, the conflict counts as overwritten after a restart
	}
}

// renameMoved gives the files of a table that has moved their new epoch. It needs filesMu.
func (l *Log) renameMoved() {
	l.mu.Lock()
	moved := map[*segment]string{}
	for _, s := range l.segments {
		if s.isMoved {
			moved[s], s.isMoved = s.wantedName(), false
		}
	}
	l.mu.Unlock()
	for s, name := range moved {
		if err := os.Rename(l.path(s), filepath.Join(l.cfg.Dir, name)); err != nil {
			l.fail(err)
			continue
		}
		l.mu.Lock()
		s.name = name
		l.mu.Unlock()
	}
}
