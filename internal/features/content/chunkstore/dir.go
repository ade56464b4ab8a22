package chunkstore

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/kvnode/kvnode/internal/base/durable"
	"github.com/kvnode/kvnode/internal/base/format/dirlayout"
	"github.com/kvnode/kvnode/internal/model/ref"
)

const (
	formatFile   = "FORMAT"
	formatPrefix = "kvnode chunks "
	format       = formatPrefix + "1"
	tempSuffix   = ".tmp"
	// idPrefix and the text of the marker name a file in the directory.
	idPrefix = "id-"
)

// Dir keeps chunks in a directory, in the format "kvnode chunks 1":
//
//	FORMAT            the name of the format, and a newline
//	id-ABC…XYZ        an empty file that identifies the directory; earlier releases wrote none
//	ab/abcd…ef        the bytes of a chunk, named by its SHA-256 in lower-case hexadecimal
//	ab/abcd…ef.tmp    an unfinished write, which the next start deletes
//
// Other files are ignored.
//
// The directory may be a mount point. While nothing is mounted, that looks like a new directory, or has
// what an earlier release wrote into it. So a marker file lies beside it, on the parent's disk, and has
// the random ID of the directory in use.
type Dir struct {
	Path string
	// ReserveBytes is the free space that chunks leave on the disk, so that tables keep working.
	ReserveBytes uint64
}

var _ Files = Dir{}

// Check implements [Files]. A directory that has been removed is not a mount point, and is created again.
func (d Dir) Check() error {
	id, err := os.ReadFile(d.markerPath())
	if err != nil {
		return ignoreAbsence(err)
	}
	if _, err := os.Stat(d.idPath(strings.TrimSpace(string(id)))); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if _, err := os.Lstat(d.Path); err != nil {
		return ignoreAbsence(err)
	}
	return fmt.Errorf("%w: %s is not the directory that this node has used: mount that, or remove %s to use this one instead",
		ErrNotMounted, d.Path, d.markerPath())
}

// MayHaveChunks reports whether the directory has chunks, or cannot be examined now.
func (d Dir) MayHaveChunks() bool {
	hasChunks, err := d.hasChunks()
	return hasChunks || err != nil || d.Check() != nil
}

func (d Dir) hasChunks() (bool, error) {
	for i := range 256 {
		if files, err := os.ReadDir(d.folderOf(byte(i))); len(files) > 0 || ignoreAbsence(err) != nil {
			return len(files) > 0, err
		}
	}
	return false, nil
}

func ignoreAbsence(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (d Dir) formatPath() string { return filepath.Join(d.Path, formatFile) }

func (d Dir) idPath(id string) string { return filepath.Join(d.Path, idPrefix+id) }

func (d Dir) markerPath() string { return dirlayout.Marker(d.Path) }

func (d Dir) folderOf(first byte) string { return filepath.Dir(d.pathOf(ref.Hash{first})) }

// List implements [Files]. It creates the directory if necessary.
func (d Dir) List(visit func(ref.Hash, int)) error {
	if err := d.checkFormat(); err != nil {
		return err
	}
	for i := range 256 {
		if err := d.listFolder(d.folderOf(byte(i)), visit); ignoreAbsence(err) != nil {
			return err
		}
	}
	_ = durable.SyncFolder(d.Path) // see listFolder
	return nil
}

// checkFormat refuses a directory of another format. A format file that is missing or damaged is
// written again: no chunk is trusted without its hash anyway.
func (d Dir) checkFormat() error {
	text, err := os.ReadFile(d.formatPath())
	switch found := strings.TrimSpace(string(text)); {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return err
	case found == format:
		_ = d.mark() // on a full disk, reads must still work
		return nil
	case strings.HasPrefix(found, formatPrefix):
		return fmt.Errorf("%s has the format %.40q, and this program reads %q: start the release that wrote it", d.Path, found, format)
	}
	_ = d.create() // as above
	return nil
}

// create writes the format file and the marker. Calls may overlap.
func (d Dir) create() error {
	if _, err := os.Lstat(d.Path); errors.Is(err, fs.ErrNotExist) {
		_ = os.Remove(d.markerPath()) // or a crash below would leave what looks like a mount point
	}
	if err := durable.MakeFolder(d.Path); err != nil {
		return err
	}
	if err := durable.WriteFile(d.formatPath(), []byte(format+"\n")); err != nil {
		return err
	}
	return d.mark()
}

// mark gives the directory an ID and then writes the marker, unless that exists. If calls overlap, the
// directory gets several IDs, any of which will do.
func (d Dir) mark() error {
	if _, err := os.Lstat(d.markerPath()); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	id := rand.Text()
	err := cmp.Or(os.WriteFile(d.idPath(id), nil, 0o600), durable.SyncFolder(d.Path))
	if err == nil {
		err = durable.WriteFile(d.markerPath(), []byte(id+"\n"))
	}
	if err != nil {
		_ = os.Remove(d.idPath(id)) // it does no harm
		return err
	}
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
		} else {
			visit(h, d.Size(h))
		}
	}
	// The last process may have been killed between a rename and its sync. The error is ignored so
	// that a disk that has become read-only can still be read.
	_ = durable.SyncFolder(folder)
	return nil
}

func (d Dir) pathOf(h ref.Hash) string {
	name := h.String()
	return filepath.Join(d.Path, name[:2], name)
}

// Read implements [Files].
func (d Dir) Read(h ref.Hash) ([]byte, error) { return os.ReadFile(d.pathOf(h)) }

// Size implements [Files]. A file that is longer than any chunk counts as one byte longer.
func (d Dir) Size(h ref.Hash) int {
	info, err := os.Stat(d.pathOf(h))
	if err != nil || info.IsDir() {
		return 0
	}
	return int(min(info.Size(), ref.ChunkBytes+1))
}

// Free implements [Files].
func (d Dir) Free() int64 {
	free, isKnown := freeBytes(d.Path)
	if !isKnown {
		return Unlimited
	}
	return int64(min(free, Unlimited)) - int64(min(d.ReserveBytes, Unlimited))
}

// Write implements [Files]. It may use the reserve to replace a file of the same size.
func (d Dir) Write(h ref.Hash, data []byte) error {
	if growth := len(data) - d.Size(h); growth > 0 && d.Free() < int64(growth) {
		return ErrFull
	}
	if info, err := os.Lstat(d.pathOf(h)); err == nil && info.IsDir() {
		_ = os.Remove(d.pathOf(h)) // otherwise the rename fails
	}
	_, err := os.Stat(d.formatPath())
	if errors.Is(err, fs.ErrNotExist) {
		err = d.create()
	}
	if err == nil {
		err = writeDurably(d.pathOf(h), data)
	}
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return ErrFull
	}
	return err
}

// Remove implements [Files]. It does not sync: a chunk that comes back is collected again.
func (d Dir) Remove(h ref.Hash) error { return ignoreAbsence(os.Remove(d.pathOf(h))) }

// writeDurably replaces a file atomically. Calls for one path must not overlap.
func writeDurably(path string, data []byte) error {
	if err := durable.MakeFolder(filepath.Dir(path)); err != nil {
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
	return durable.SyncFolder(filepath.Dir(path))
}
