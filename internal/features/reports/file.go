package reports

// The file has the text of header, and then a sequence of rows in CBOR. A later row replaces an earlier one as in a merge.

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"sync"

	"github.com/fxamacker/cbor/v2"

	"github.com/kvnode/kvnode/internal/base/durable"
)

const (
	header = "kvnode reports 1\n"
	// spareBytes is how much a small file may grow before it is rewritten.
	spareBytes = 1 << 20
)

var errFormat = errors.New("it is damaged, or from a later release")

// file is the copy of a Store on disk.
type file struct {
	path    string
	onError func(error)

	mu sync.Mutex // guards what follows
	// written is the number of the last change that the file has, and erasures the store's count at the last rewrite.
	written  int64
	erasures int
	size     int64
	// needsRewrite is set while the file may end with a part of a row.
	needsRewrite, needsSync, hasFailed bool
}

// load keeps the rows before any damage. A crash can leave a part of the last one.
func (f *file) load(s *Store) {
	if f.path == "" {
		return
	}
	data, err := os.ReadFile(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	rest, hasHeader := bytes.CutPrefix(data, []byte(header))
	if err == nil && !hasHeader {
		err = errFormat
	}
	f.report("read", err)
	var rows []Row
	for err == nil && len(rest) > 0 {
		var r Row
		if rest, err = cbor.UnmarshalFirst(rest, &r); err == nil {
			rows = append(rows, r)
		}
	}
	s.Add(rows...)
	f.written = s.Version()
	f.erasures = s.erasures()
	f.size = int64(len(data))
	f.needsRewrite = err != nil
}

// Flush returns once the operating system has all rows, which then survive a crash of the process.
func (s *Store) Flush() { s.file.save(s, false) }

// Sync makes all rows survive a loss of power.
func (s *Store) Sync() { s.file.save(s, true) }

func (f *file) save(s *Store, mustSync bool) {
	if f.path == "" {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	var err error
	version, erasures := s.Version(), s.erasures()
	hasObsolete := erasures != f.erasures || f.size > 2*s.Bytes()+spareBytes || f.size > int64(len(header)) && s.Bytes() == 0
	switch hasNews := version != f.written; {
	case f.needsRewrite, f.size == 0 && hasNews, f.size > 0 && hasObsolete:
		err = f.rewrite(s.after(0, math.MaxInt64))
	case hasNews, mustSync && f.needsSync:
		err = f.append(s.after(f.written, math.MaxInt64), mustSync)
	}
	f.written = version
	f.erasures = erasures
	f.needsRewrite = err != nil
	f.report("write", err)
}

func (f *file) rewrite(rows []numberedRow) error {
	data := appendRows([]byte(header), rows)
	if err := durable.MakeFolder(filepath.Dir(f.path)); err != nil {
		return err
	}
	f.size = int64(len(data))
	f.needsSync = false
	return durable.WriteFile(f.path, data)
}

func (f *file) append(rows []numberedRow, mustSync bool) error {
	out, err := os.OpenFile(f.path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	n, err := out.Write(appendRows(nil, rows))
	f.size += int64(n)
	f.needsSync = !mustSync
	if err == nil && mustSync {
		err = out.Sync()
	}
	return errors.Join(err, out.Close())
}

func appendRows(b []byte, rows []numberedRow) []byte {
	for _, r := range rows {
		if r.Report != nil && r.Report.IsInMemory {
			continue
		}
		encoded, _ := cbor.Marshal(r.Row) // all its types have an encoding
		b = append(b, encoded...)
	}
	return b
}

// report tells of the first of successive failures.
func (f *file) report(step string, err error) {
	if err != nil && !f.hasFailed && f.onError != nil {
		f.onError(fmt.Errorf("%s %s: %w", step, f.path, err))
	}
	f.hasFailed = err != nil
}
