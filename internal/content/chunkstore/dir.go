package chunkstore

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"

	"github.com/kvnode/kvnode/internal/content/ref"
)

const (
	formatFile   = "FORMAT"
	formatPrefix = "kvnode chunks "
	format       = formatPrefix + "1"
	tempSuffix   = ".tmp"
)

// Dir keeps chunks in a directory, in the format "kvnode chunks 1":
//
//	FORMAT            the name of the format, and a newline
//	ab/abcd…ef        the bytes of a chunk, named by its SHA-256 in lower-case hexadecimal
//	ab/abcd…ef.tmp    an unfinished write, which the next start deletes
//
// Other files are ignored.
type Dir struct {
	Path string
	// ReserveBytes is the free space that chunks leave on the disk, so that tables keep working.
	ReserveBytes uint64
}

var _ Files = Dir{}

// List implements [Files]. It creates the directory if necessary.
func (d Dir) List(visit func(ref.Hash, int)) error {
	if err := d.checkFormat(); err != nil {
		return err
	}
	for i := range 256 {
		folder := filepath.Dir(d.pathOf(ref.Hash{byte(i)}))
		if err := d.listFolder(folder, visit); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	_ = syncDir(d.Path) // see listFolder
	return nil
}

// checkFormat refuses a directory of another format. A format file that is missing or damaged is
// written again: no chunk is trusted without its hash anyway.
func (d Dir) checkFormat() error {
	path := filepath.Join(d.Path, formatFile)
	text, err := os.ReadFile(path)
	switch found := strings.TrimSpace(string(text)); {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return err
	case found == format:
		return nil
	case strings.HasPrefix(found, formatPrefix):
		return fmt.Errorf("%s has the format %.40q, and this program reads %q: start the release that wrote it", d.Path, found, format)
	}
	_ = writeDurably(path, []byte(format+"\n")) // on a full disk, reads must still work
	return nil
}

func (d Dir) listFolder(folder string, visit func(ref.Hash, int)) error {
	files, err := os.ReadDir(folder)
	if err != nil {
		return err
	}
	for _, f := range files {
		name, isTemp := strings.CutSuffix(f.Name(), tempSuffix)
		h, ok := ref.ParseHash(name)
		if !ok || d.pathOf(h) != filepath.Join(folder, name) {
			continue
		}
		if isTemp {
			_ = os.Remove(d.pathOf(h) + tempSuffix) // the next start tries again
		} else if info, err := f.Info(); err == nil {
			visit(h, int(min(info.Size(), ref.ChunkBytes)))
		}
	}
	// The last process may have been killed between a rename and its sync. The error is ignored so
	// that a disk that has become read-only can still be read.
	_ = syncDir(folder)
	return nil
}

func (d Dir) pathOf(h ref.Hash) string {
	name := h.String()
	return filepath.Join(d.Path, name[:2], name)
}

// Read implements [Files].
func (d Dir) Read(h ref.Hash) ([]byte, error) { return os.ReadFile(d.pathOf(h)) }

// Exists implements [Files].
func (d Dir) Exists(h ref.Hash) bool {
	info, err := os.Stat(d.pathOf(h))
	return err == nil && !info.IsDir()
}

// Write implements [Files].
func (d Dir) Write(h ref.Hash, data []byte) error {
	if free, isKnown := freeBytes(d.Path); isKnown && free < d.ReserveBytes+uint64(len(data)) {
		return ErrFull
	}
	err := writeDurably(d.pathOf(h), data)
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return ErrFull
	}
	return err
}

// Remove implements [Files]. It does not sync: a chunk that comes back is collected again.
func (d Dir) Remove(h ref.Hash) error {
	if err := os.Remove(d.pathOf(h)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// writeDurably replaces a file atomically. Calls for one path must not overlap.
func writeDurably(path string, data []byte) error {
	if err := makeDir(filepath.Dir(path)); err != nil {
		return err
	}
	f, err := os.OpenFile(path+tempSuffix, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err = cmp.Or(err, f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		_ = os.Remove(f.Name()) // the next start tries again
		return err
	}
	return syncDir(filepath.Dir(path))
}

// makeDir creates a directory and its parents durably.
func makeDir(path string) error {
	parent := filepath.Dir(path)
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) || parent == path {
		return err
	}
	return cmp.Or(makeDir(parent), os.MkdirAll(path, 0o750), syncDir(parent))
}

func syncDir(path string) error {
	if runtime.GOOS == "windows" {
		return nil // it cannot sync a directory
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return cmp.Or(f.Sync(), f.Close())
}
