package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"
)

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
