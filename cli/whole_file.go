package cli

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"

	"github.com/kvnode/kvnode/rest"
)

// fileExistsError refuses to write over a file.
type fileExistsError struct{ name string }

func (e *fileExistsError) Error() string {
	return quoted(e.name) + " is there already: take another name, or --force"
}

// ExitCode implements cli.ExitCoder.
func (e *fileExistsError) ExitCode() int { return rest.ExitConflict }

// writeFile makes a file out of what do writes, stdout for "-". The file has its name only once it is whole and on disc. One that is there is replaced with force alone.
func (sh *shell) writeFile(name string, force bool, do func(to io.Writer) error) error {
	if name == "-" {
		if isTerminal(sh.stdout) {
			return usagef("bytes are nothing for a terminal: give a file name, or pipe them into something")
		}
		return do(sh.stdout)
	}
	if there, err := os.Stat(name); err == nil && !there.Mode().IsRegular() {
		return usagef("%s is no file that can be replaced: use '-' for stdout, and pipe that there", quoted(name))
	}
	if _, err := os.Lstat(name); err == nil && !force {
		return &fileExistsError{name}
	}
	hidden := filepath.Join(filepath.Dir(name), "."+filepath.Base(name)+"."+rand.Text()[:10])
	file, link, err := createUnnamed(filepath.Dir(name))
	if err != nil { // then a kill leaves the hidden file behind
		link = func(string) error { return nil }
		file, err = os.OpenFile(hidden, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600) //nolint:gosec // the user has named the file
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", quoted(name), err)
	}
	if err = do(file); err == nil {
		err = errors.Join(file.Sync(), link(hidden))
	}
	if err = errors.Join(err, file.Close()); err == nil {
		err = publishFile(hidden, name, force)
	}
	if err != nil {
		return errors.Join(err, ignoreNotExist(os.Remove(hidden)))
	}
	return nil
}

// publishFile lets a file appear under its name. Somebody may have made one of that name meanwhile.
func publishFile(file, name string, force bool) error {
	if !force {
		switch err := os.Link(file, name); {
		case errors.Is(err, fs.ErrExist):
			return &fileExistsError{name}
		case err == nil:
			return errors.Join(os.Remove(file), syncDir(name))
		}
		if _, err := os.Lstat(name); err == nil { // a file system without links
			return &fileExistsError{name}
		}
	}
	if err := os.Rename(file, name); err != nil {
		return fmt.Errorf("write %s: %w", quoted(name), err)
	}
	return syncDir(name)
}

// syncDir makes the name of a file last.
func syncDir(name string) error {
	if runtime.GOOS == "windows" {
		return nil // it refuses to sync a folder
	}
	folder, err := os.Open(filepath.Dir(name))
	if err != nil {
		return fmt.Errorf("write %s: %w", quoted(name), err)
	}
	return errors.Join(folder.Sync(), folder.Close())
}

func ignoreNotExist(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
