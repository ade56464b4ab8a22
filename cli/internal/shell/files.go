package shell

import (
	"context"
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

// ReadFile reads a file, stdin for "-".
func (sh *Shell) ReadFile(ctx context.Context, file string) ([]byte, error) {
	if file == "-" {
		return io.ReadAll(Interruptible(ctx, sh.Stdin))
	}
	return os.ReadFile(file)
}

// ReadModule reads a module, and unpacks it where it is packed.
func (sh *Shell) ReadModule(ctx context.Context, file string) ([]byte, error) {
	module, err := sh.ReadFile(ctx, file)
	if err == nil {
		module, err = rest.UnpackModule(module)
	}
	if err != nil {
		return nil, fmt.Errorf("read the module: %w", err)
	}
	return module, nil
}

// Interruptible reads r until ctx ends. Its goroutine ends with r, or else with the process: a terminal cannot be made to stop waiting.
func Interruptible(ctx context.Context, r io.Reader) io.Reader {
	out, in := io.Pipe()
	go func() {
		_, err := io.Copy(in, r)
		in.CloseWithError(err)
	}()
	context.AfterFunc(ctx, func() { in.CloseWithError(ctx.Err()) })
	return out
}

// FileExistsError refuses to write over a file.
type FileExistsError struct{ Name string }

func (e *FileExistsError) Error() string {
	return Quoted(e.Name) + " already exists: choose another name, or use --force"
}

// ExitCode implements cli.ExitCoder.
func (e *FileExistsError) ExitCode() int { return rest.ExitConflict }

// WriteFile makes a file out of what do writes, stdout for "-". The file has its name only once it is whole and on disc. One that is there is replaced with force alone.
func (sh *Shell) WriteFile(name string, force bool, do func(to io.Writer) error) error {
	if name == "-" {
		if IsTerminal(sh.Stdout) {
			return Usagef("refusing to write binary data to a terminal: give a file name, or redirect the output")
		}
		return do(sh.Stdout)
	}
	if there, err := os.Stat(name); err == nil && !there.Mode().IsRegular() {
		return Usagef("%s is not a regular file: use '-' for stdout, and redirect the output", Quoted(name))
	}
	if _, err := os.Lstat(name); err == nil && !force {
		return &FileExistsError{name}
	}
	hidden := filepath.Join(filepath.Dir(name), "."+filepath.Base(name)+"."+rand.Text()[:10])
	file, link, err := createUnnamed(filepath.Dir(name))
	if err != nil { // then a kill leaves the hidden file behind
		link = func(string) error { return nil }
		file, err = os.OpenFile(hidden, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600) //nolint:gosec // the user has named the file
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", Quoted(name), err)
	}
	if err = do(file); err == nil {
		err = errors.Join(file.Sync(), link(hidden))
	}
	if err = errors.Join(err, file.Close()); err == nil {
		err = publishFile(hidden, name, force)
	}
	if err != nil {
		return errors.Join(err, IgnoreNotExist(os.Remove(hidden)))
	}
	return nil
}

// publishFile lets a file appear under its name. Somebody may have made one of that name meanwhile.
func publishFile(file, name string, force bool) error {
	if !force {
		switch err := os.Link(file, name); {
		case errors.Is(err, fs.ErrExist):
			return &FileExistsError{name}
		case err == nil:
			return errors.Join(os.Remove(file), SyncDir(name))
		}
		if _, err := os.Lstat(name); err == nil { // a file system without links
			return &FileExistsError{name}
		}
	}
	if err := os.Rename(file, name); err != nil {
		return fmt.Errorf("write %s: %w", Quoted(name), err)
	}
	return SyncDir(name)
}

// SyncDir makes the name of a file last.
func SyncDir(name string) error {
	if runtime.GOOS == "windows" {
		return nil // it refuses to sync a folder
	}
	folder, err := os.Open(filepath.Dir(name))
	if err != nil {
		return fmt.Errorf("write %s: %w", Quoted(name), err)
	}
	return errors.Join(folder.Sync(), folder.Close())
}

func IgnoreNotExist(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// InheritAccess lets those read the next file who can read this one: root changes it, and a node reads it.
func InheritAccess(next *os.File, path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return Usagef("%s is not a regular file", Quoted(path))
	}
	if err := errors.Join(inheritOwner(next, info), next.Chmod(info.Mode().Perm())); err != nil {
		return fmt.Errorf("preserve the owner and mode of %s, which requires being its owner or root: %w", path, err)
	}
	return nil
}
