// Package dropped keeps the writes that a node had to discard because their table was dropped or replaced
// while it could not be reached.
//
// The engine adds them to a [Folder] without waiting for the disk. [Folder.Flush] writes one file for each
// table, which 'kvnode put TABLE --from FILE' reads (format.go). The node never deletes a file, and reports
// it as a problem until an operator does.
//
// A file appears whole or not at all, and is named after its contents. So a node that crashes before it has
// stored the drop, and learns of it again, neither loses the first file nor writes a second equal one.
package dropped

import (
	"bufio"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/kvnode/kvnode/internal/base/durable"
	"github.com/kvnode/kvnode/kv"
)

const (
	suffix = ".jsonl"
	// chunksSuffix ends the name of a file that lists chunks of a content table.
	chunksSuffix = ".chunks" + suffix
	// partialName is the file that is being written.
	partialName = "partial"
	// maxNamedFiles bounds the files that a problem lists.
	maxNamedFiles = 4
)

// Writes is what a node has to discard of one table.
type Writes struct {
	Table string
	// HasReferences is set for a content table.
	HasReferences bool
	// Entries may be empty, and is read again after a failure.
	Entries iter.Seq[kv.Entry]
}

// Folder holds the files. It is safe for concurrent use.
type Folder struct {
	alarm func(error)

	flushMu sync.Mutex // held during Flush; taken before mu

	mu sync.Mutex // guards what follows
	// path is empty until a temporary folder is needed.
	path    string
	waiting []Writes
	// failure is nil unless the last Flush has failed.
	failure error
}

// New returns a folder, which is created with its first file. If path is empty, that is a private folder in
// the system's temporary directory. alarm is told of each file, and when writing begins to fail.
func New(path string, alarm func(error)) *Folder { return &Folder{path: path, alarm: alarm} }

// Add leaves writes to the next Flush. It does not block.
func (f *Folder) Add(w Writes) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.waiting = append(f.waiting, w)
}

// Flush returns nil once everything that was added is on disk. What it cannot write stays in memory.
func (f *Folder) Flush() error {
	f.flushMu.Lock()
	defer f.flushMu.Unlock()
	for {
		_, waiting, _ := f.state()
		if len(waiting) == 0 {
			return nil
		}
		file, err := f.write(waiting[0])
		if err != nil {
			return f.fail(waiting[0].Table, err)
		}
		f.mu.Lock()
		f.waiting, f.failure = slices.Delete(f.waiting, 0, 1), nil
		f.mu.Unlock()
		if file != "" {
			f.alarm(errors.New(advice(file)))
		}
	}
}

func (f *Folder) state() (path string, waiting []Writes, failure error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.path, slices.Clone(f.waiting), f.failure
}

func (f *Folder) fail(table string, cause error) error {
	err := fmt.Errorf("table %s was dropped or replaced while this node was away, and the writes that it has to discard cannot be set aside: "+
		"free space, or fix the permissions, before you stop the node: %w", table, cause)
	f.mu.Lock()
	isNew := f.failure == nil
	f.failure = err
	f.mu.Unlock()
	if isNew {
		f.alarm(err)
	}
	return err
}

// write returns the path of the new file, or "" if there are no entries.
func (f *Folder) write(w Writes) (path string, _ error) {
	isEmpty := true
	for range w.Entries {
		isEmpty = false
		break
	}
	if isEmpty {
		return "", nil
	}
	dir, err := f.create()
	if err != nil {
		return "", err
	}
	partial := filepath.Join(dir, partialName)
	name, err := writeSynced(partial, w)
	if err != nil {
		_ = os.Remove(partial) // to free its space; the next attempt overwrites it anyway
		return "", err
	}
	path = filepath.Join(dir, name)
	if err := os.Rename(partial, path); err != nil {
		return "", err
	}
	return path, errors.Join(durable.SyncFolder(dir), durable.SyncFolder(filepath.Dir(dir)))
}

// create makes sure that the folder exists, and returns its path.
func (f *Folder) create() (string, error) {
	if path, _, _ := f.state(); path != "" {
		return path, os.MkdirAll(path, 0o700)
	}
	path, err := os.MkdirTemp("", "kvnode-dropped-")
	f.mu.Lock()
	defer f.mu.Unlock()
	f.path = path
	return path, err
}

// writeSynced writes a file, and returns the name that it is to have.
func writeSynced(path string, w Writes) (name string, err error) {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	hash := sha256.New()
	buffered := bufio.NewWriter(io.MultiWriter(file, hash))
	encoder, end := json.NewEncoder(buffered), suffix
	encoder.SetEscapeHTML(false)
	for e := range w.Entries {
		l := newLine(e, w.HasReferences)
		if l.hasChunks() {
			end = chunksSuffix
		}
		if err := encoder.Encode(l); err != nil {
			return "", err
		}
	}
	if err := buffered.Flush(); err != nil {
		return "", err
	}
	return fmt.Sprintf("%s-%.6x%s", w.Table, hash.Sum(nil), end), file.Sync()
}

// Problem names the files, and what cannot be written. It is empty if there is nothing of either.
func (f *Folder) Problem() string {
	var all []string
	if _, _, failure := f.state(); failure != nil {
		all = append(all, failure.Error())
	}
	files, _ := f.files() // an unreadable disk is reported elsewhere
	if more := len(files) - maxNamedFiles; more > 0 {
		files = append(files[:maxNamedFiles], fmt.Sprintf("and %d more", more))
	}
	if len(files) > 0 {
		all = append(all, advice(strings.Join(files, ", ")))
	}
	return strings.Join(all, "; ")
}

func advice(files string) string {
	return "a table was dropped or replaced while this node was away, and the writes that it had to discard are in " + files +
		": import what you need with 'kvnode put TABLE --from FILE', then remove the file"
}

// NeedsChunks reports whether a file refers to chunks of a content table, or may do so.
func (f *Folder) NeedsChunks() bool {
	_, waiting, _ := f.state()
	files, err := f.files()
	return err != nil || slices.ContainsFunc(waiting, func(w Writes) bool { return w.HasReferences }) ||
		slices.ContainsFunc(files, func(path string) bool { return strings.HasSuffix(path, chunksSuffix) })
}

func (f *Folder) files() (paths []string, _ error) {
	dir, _, _ := f.state()
	if dir == "" {
		return nil, nil
	}
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), suffix) {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths, err
}
