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

	"github.com/kvnode/kvnode/internal/base/durable"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/ownrules"
	"github.com/kvnode/kvnode/plugins/examples"
	"github.com/kvnode/kvnode/rest"
)

// ReadFile reads a file, or stdin for "-".
func (sh *Shell) ReadFile(ctx context.Context, file string) ([]byte, error) {
	if file == "-" {
		return io.ReadAll(Interruptible(ctx, sh.Stdin))
	}
	return os.ReadFile(file)
}

// ReadModule reads a WebAssembly module. If necessary, it decompresses it, and links json-merge into it.
func (sh *Shell) ReadModule(ctx context.Context, file string) ([]byte, error) {
	module, err := sh.ReadFile(ctx, file)
	if err == nil {
		module, err = httpwire.UnpackModule(module)
	}
	if err != nil {
		return nil, fmt.Errorf("read the module: %w", err)
	}
	return ownrules.Link(module, examples.JSONMerge()), nil
}

// Interruptible returns a reader of r that fails when ctx is done. A read from a terminal cannot be
// cancelled, so its goroutine runs until r ends or the process exits.
func Interruptible(ctx context.Context, r io.Reader) io.Reader {
	out, in := io.Pipe()
	go func() {
		_, err := io.Copy(in, r)
		in.CloseWithError(err)
	}()
	context.AfterFunc(ctx, func() { in.CloseWithError(ctx.Err()) })
	return out
}

// FileExistsError is the refusal to overwrite a file without --force.
type FileExistsError struct{ Name string }

func (e *FileExistsError) Error() string {
	return Quoted(e.Name) + " already exists: choose another name, or use --force"
}

// ExitCode implements cli.ExitCoder.
func (e *FileExistsError) ExitCode() int { return rest.ExitConflict }

// WriteFile atomically creates a file from what the callback writes. The name "-" means stdout. The
// file appears under its name only once it is complete and synced. An existing file is replaced
// only if force is set.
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
	if err != nil { // fall back to a hidden file, which a kill would leave behind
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

// publishFile gives a file its final name. Without force it uses a hard link, which fails if
// another process has created that name in the meantime.
func publishFile(file, name string, force bool) error {
	if !force {
		switch err := os.Link(file, name); {
		case errors.Is(err, fs.ErrExist):
			return &FileExistsError{name}
		case err == nil:
			return errors.Join(os.Remove(file), durable.SyncFolder(filepath.Dir(name)))
		}
		if _, err := os.Lstat(name); err == nil { // the file system has no hard links
			return &FileExistsError{name}
		}
	}
	if err := os.Rename(file, name); err != nil {
		return fmt.Errorf("write %s: %w", Quoted(name), err)
	}
	return durable.SyncFolder(filepath.Dir(name))
}

// IgnoreNotExist returns nil for fs.ErrNotExist, and any other error unchanged.
func IgnoreNotExist(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// InheritAccess copies the owner and mode of the file at path to its replacement, next. A node can
// then still read a file that root has replaced.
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
