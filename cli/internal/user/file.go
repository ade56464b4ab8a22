package user

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/durable"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/users/access"
)

// lockTimeout is how long to wait for another command's lock on the users file.
const lockTimeout = 10 * time.Second

func usersFileFlag() cli.Flag {
	return &cli.StringFlag{Name: "users", EnvVars: []string{"KVNODE_USERS"}, Usage: "the users `FILE`"}
}

func usersPath(c *cli.Context) (string, error) {
	if path := c.String("users"); path != "" {
		return path, nil
	}
	return "", shell.Usagef("name the users file with --users FILE or KVNODE_USERS")
}

// changeUsers replaces the users file atomically. The new content is written to FILE.lock, which is
// created exclusively and then renamed, so concurrent commands cannot lose each other's changes.
func changeUsers(c *cli.Context, mayCreate bool, change func(*access.File) error) error {
	path, err := usersPath(c)
	if err != nil {
		return err
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	next, err := createLock(c.Context, path+".lock")
	if err != nil {
		return fmt.Errorf("change users: %w", err)
	}
	if err = errors.Join(writeUsers(next, path, mayCreate, change), next.Close()); err == nil {
		err = os.Rename(next.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(next.Name()))
	}
	return durable.SyncFolder(filepath.Dir(path))
}

func createLock(ctx context.Context, path string) (file *os.File, _ error) {
	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	err := wait.Retry(ctx, func() (err error) {
		file, err = os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		return err
	}, func(err error) (time.Duration, bool) { return 10 * time.Millisecond, errors.Is(err, fs.ErrExist) })
	if errors.Is(err, fs.ErrExist) {
		return nil, fmt.Errorf("another 'kvnode user' command is running; if not, remove %s", path)
	}
	return file, err
}

func writeUsers(next *os.File, path string, mayCreate bool, change func(*access.File) error) error {
	f, err := access.ReadFile(path)
	switch {
	case err == nil:
		err = shell.InheritAccess(next, path)
	case mayCreate && errors.Is(err, fs.ErrNotExist):
		f, err = &access.File{}, nil
	}
	if err != nil {
		return err
	}
	if err := change(f); err != nil {
		return err
	}
	raw, err := f.Encode()
	if err != nil {
		return err
	}
	_, err = next.Write(raw)
	return errors.Join(err, next.Sync())
}

// readUsers returns the users file and its folder.
func readUsers(c *cli.Context) (f *access.File, dir string, _ error) {
	path, err := usersPath(c)
	if err != nil {
		return nil, "", err
	}
	f, err = access.ReadFile(path)
	return f, filepath.Dir(path), err
}
