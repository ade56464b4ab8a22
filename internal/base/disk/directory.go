package disk

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Format versions, which cover Pebble's files and the layout of the directory. A store uses the
// lowest version that supports its options.
const (
	firstFormat = 1
	// blobFormat allows values in separate blob files.
	blobFormat   = 2
	latestFormat = blobFormat
)

const (
	markerText = "kvnode store, format %d\n"

	markerFile = "FORMAT"
	newMarker  = "FORMAT.new"
	lockFile   = "LOCK"
)

// claim creates a directory if necessary, locks it, and checks that it is a store of a known
// format. It returns the canonical path.
func claim(files vfs.FS, dir string, format int) (string, io.Closer, error) {
	if err := files.MkdirAll(dir, 0o700); err != nil {
		return dir, nil, fmt.Errorf("create the directory of the store: %w", err)
	}
	dir, err := locate(files, dir)
	if err != nil {
		return dir, nil, err
	}
	lock, err := lockDir(files, dir)
	if err != nil {
		return dir, nil, err
	}
	if err := checkFormat(files, dir, format); err != nil {
		return dir, nil, errors.Join(err, lock.Close())
	}
	return dir, lock, nil
}

// locate returns a directory's canonical path, which locks within one process need in order to
// conflict. It refuses a directory that contains files but is not a store.
func locate(files vfs.FS, dir string) (string, error) {
	if absolute, err := filepath.Abs(dir); err == nil {
		dir = absolute
	}
	if target, err := filepath.EvalSymlinks(dir); err == nil {
		dir = target
	}
	return dir, refuseForeign(files, dir)
}

func refuseForeign(files vfs.FS, dir string) error {
	names, err := files.List(dir)
	if err != nil {
		return fmt.Errorf("read the directory of the store: %w", err)
	}
	if slices.Contains(names, markerFile) {
		return nil
	}
	// A partly created store has no marker yet, and only these files.
	isForeign := func(name string) bool { return name != lockFile && name != newMarker }
	if i := slices.IndexFunc(names, isForeign); i >= 0 {
		return fmt.Errorf("%w: %s has %q but no file %s; give the store an empty directory", ErrForeign, dir, names[i], markerFile)
	}
	return nil
}

// lockDir locks the directory until the process ends, or the lock is closed.
func lockDir(files vfs.FS, dir string) (io.Closer, error) {
	lock, err := files.Lock(filepath.Join(dir, lockFile))
	var cannotOpen *fs.PathError
	switch {
	case err == nil:
		return lock, nil
	case errors.As(err, &cannotOpen), errors.Is(err, syscall.ENOLCK), errors.Is(err, syscall.ENOTSUP):
		return nil, fmt.Errorf("lock the directory of the store, which must be writable: %w", err)
	default:
		return nil, fmt.Errorf("%w: %s belongs to another node that is running", ErrInUse, dir)
	}
}

// checkFormat validates the format marker. It writes the marker if it is missing or lower than
// format.
func checkFormat(files vfs.FS, dir string, format int) error {
	name := filepath.Join(dir, markerFile)
	text, err := readFile(files, name)
	if errors.Is(err, fs.ErrNotExist) {
		return writeMarker(files, dir, format)
	}
	if err != nil {
		return fmt.Errorf("read the format of the store: %w", err)
	}
	var found int
	if _, err := fmt.Sscanf(string(text), markerText, &found); err != nil || found < 1 {
		return &Damage{Dir: dir, Err: fmt.Errorf("%s says %q, which is not a format marker", name, text)}
	}
	if found > latestFormat {
		return fmt.Errorf("%w: %s has format %d, and this release knows formats up to %d; start the release that wrote it, "+
			"or give this one an empty directory", ErrLater, dir, found, latestFormat)
	}
	if found < format { // before Pebble upgrades its files, so that older releases refuse them cleanly
		return writeMarker(files, dir, format)
	}
	return nil
}

func readFile(files vfs.FS, name string) ([]byte, error) {
	f, err := files.Open(name)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(f)
	return text, errors.Join(err, f.Close())
}

// writeMarker writes the format marker atomically, and makes it durable before any data is written.
func writeMarker(files vfs.FS, dir string, format int) error {
	temporary := filepath.Join(dir, newMarker)
	f, err := files.Create(temporary, vfs.WriteCategoryUnspecified)
	if err != nil {
		return fmt.Errorf("write the format of the store: %w", err)
	}
	_, err = fmt.Fprintf(f, markerText, format)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("write the format of the store: %w", err)
	}
	if err := files.Rename(temporary, filepath.Join(dir, markerFile)); err != nil {
		return fmt.Errorf("write the format of the store: %w", err)
	}
	// Ancestors may be new too. One that cannot be synced belongs to someone else, and already
	// existed.
	for up := filepath.Dir(dir); up != filepath.Dir(up); up = filepath.Dir(up) {
		_ = syncDir(files, filepath.Dir(up))
	}
	return errors.Join(syncDir(files, dir), syncDir(files, filepath.Dir(dir)))
}

// syncDir makes a directory's entries durable.
func syncDir(files vfs.FS, dir string) error {
	d, err := files.OpenDir(dir)
	if err != nil {
		return fmt.Errorf("sync %s: %w", dir, err)
	}
	if err := errors.Join(d.Sync(), d.Close()); err != nil {
		return fmt.Errorf("sync %s: %w", dir, err)
	}
	return nil
}

// SetAside renames a damaged store, so that Open creates a new one in its place. It returns the old
// store's new path, dir.aside-N. The store must not be open.
func SetAside(dir string) (moved string, err error) { return setAside(vfs.Default, dir) }

func setAside(files vfs.FS, dir string) (string, error) {
	dir, err := locate(files, dir)
	if err != nil {
		return "", err
	}
	lock, err := lockDir(files, dir)
	if err != nil {
		return "", err
	}
	defer func() { _ = lock.Close() }()
	for i := 1; ; i++ {
		moved := fmt.Sprintf("%s.aside-%d", dir, i)
		if _, err := files.Stat(moved); err == nil {
			continue
		} else if !errors.Is(err, fs.ErrNotExist) {
			return "", fmt.Errorf("set the store aside: %w", err)
		}
		if err := files.Rename(dir, moved); err != nil {
			return "", fmt.Errorf("set the store aside: %w", err)
		}
		return moved, syncDir(files, filepath.Dir(dir))
	}
}

// Rename durably moves a store that is not open to a new path on the same file system.
func Rename(dir, to string) error {
	if err := vfs.Default.Rename(dir, to); err != nil {
		return fmt.Errorf("rename the store: %w", err)
	}
	return syncDir(vfs.Default, filepath.Dir(to))
}
