package journal

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
)

// Erased entries leave the index at once. Maintain then rewrites the table's segments without the records whose
// ID is not in the index, which also removes superseded copies and the records of how a conflict ended.

// rewriteName is the file that is about to replace a segment.
const rewriteName = "rewrite.tmp"

// span is where a record is in its segment.
type span struct{ start, body, end int64 }

// Erase removes entries of a table, which may be none. The next Maintain leaves nothing in the table's files
// of any entry that has been removed.
func (l *Log) Erase(table string, ids []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range ids {
		if it := l.byID[id]; it != nil {
			l.unindexLocked(it)
		}
	}
	isGone := func(it *item) bool { return l.byID[it.ID] == nil }
	l.removeInMemoryLocked(isGone)
	l.removeSparesLocked(isGone)
	l.ended = slices.DeleteFunc(l.ended, isGone)
	for _, s := range l.segments {
		s.mayHaveErased = s.mayHaveErased || s.table == table
	}
}

// rewriteErased rewrites the segments that may have erased entries. It needs filesMu, and no open file.
func (l *Log) rewriteErased() {
	l.mu.Lock()
	var due []*segment
	for _, s := range l.segments {
		if s.mayHaveErased {
			due, s.mayHaveErased = append(due, s), false
		}
	}
	l.mu.Unlock()
	var failure error
	for _, s := range due {
		if err := l.rewrite(s); err != nil && !errors.Is(err, fs.ErrNotExist) {
			failure = fmt.Errorf("the conflict journal cannot remove erased values from %s: free space, or fix the permissions: %w", l.cfg.Dir, err)
			l.mu.Lock()
			s.mayHaveErased = true
			l.mu.Unlock()
		}
	}
	l.mu.Lock()
	isNew := l.eraseFailure == nil && failure != nil
	l.eraseFailure = failure
	l.mu.Unlock()
	if isNew {
		l.cfg.Report(failure)
	}
}

// rewrite replaces a segment's file by one that has only the records of indexed entries, if it has others.
func (l *Log) rewrite(s *segment) error {
	temp := filepath.Join(l.cfg.Dir, rewriteName)
	kept, hasOthers, err := l.copyIndexed(s, temp)
	if err == nil && hasOthers {
		err = l.replace(s, temp, kept)
	}
	if err != nil {
		_ = os.Remove(temp) // otherwise the next attempt overwrites it
	}
	return err
}

// copyIndexed writes the records of indexed entries to a new file, unless the segment has nothing else.
func (l *Log) copyIndexed(s *segment, path string) (kept []span, hasOthers bool, _ error) {
	from, err := os.Open(l.path(s))
	if err != nil {
		return nil, false, err
	}
	defer func() { _ = from.Close() }() // it was only read
	size := int64(len(fileHeader))
	_, err = readRecords(from, size, s.size, func(it *item, start int64) {
		if _, isIndexed := l.Find(it.ID); isIndexed {
			end := it.offset + it.sizes.total()
			kept, size = append(kept, span{start, it.offset, end}), size+end-start
		}
	})
	if err != nil || size == s.size {
		return nil, false, err
	}
	return kept, true, errors.Join(copySpans(path, from, kept), os.Chtimes(path, s.written, s.written))
}

func copySpans(path string, from io.ReaderAt, spans []span) error {
	to, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = to.WriteString(fileHeader)
	buffer := make([]byte, 64<<10)
	for i := 0; i < len(spans) && err == nil; i++ {
		// The struct hides ReadFrom, which would allocate a buffer for each record.
		_, err = io.CopyBuffer(struct{ io.Writer }{to}, io.NewSectionReader(from, spans[i].start, spans[i].end-spans[i].start), buffer)
	}
	return errors.Join(err, to.Sync(), to.Close())
}

// replace puts the new file in the segment's place, and tells the items their new offsets.
func (l *Log) replace(s *segment, path string, kept []span) error {
	offsets, size := make(map[int64]int64, len(kept)), int64(len(fileHeader))
	for _, sp := range kept {
		offsets[sp.body], size = size+sp.body-sp.start, size+sp.end-sp.start
	}
	l.offsetsMu.Lock()
	defer l.offsetsMu.Unlock()
	if err := os.Rename(path, l.path(s)); err != nil {
		return err
	}
	if runtime.GOOS != "windows" { // which cannot sync a folder
		l.markUnsynced(l.cfg.Dir)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s.size, s.indexBytes, s.owners = size, 0, nil
	s.items = slices.DeleteFunc(s.items, func(it *item) bool {
		offset, isKept := offsets[it.offset]
		if isKept {
			it.offset, s.indexBytes = offset, s.indexBytes+it.indexBytes()
			l.chargeLocked(s, it)
		} else {
			l.unindexLocked(it) // its head may have been damaged since it was indexed
		}
		return !isKept
	})
	if len(kept) == 0 {
		l.removeSegmentsLocked(func(other *segment) bool { return other == s })
	}
	return nil
}
