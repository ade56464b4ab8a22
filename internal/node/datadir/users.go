package datadir

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/kvnode/kvnode/internal/base/durable"
)

// usersFile says that the directory has been served with users. One forgotten flag would otherwise open all of its data to
// every account of the machine.
const usersFile = "users.required"

// RequireUsers writes the file that CheckOpenAccess looks for. It must follow Open.
func (d *Dir) RequireUsers() error {
	if d.storePath == "" {
		return nil
	}
	if err := durable.WriteFile(filepath.Join(d.cfg.Path, usersFile), nil); err != nil { // an empty file also fits on a full disk
		return fmt.Errorf("%w: %w", ErrUnwritable, err)
	}
	return nil
}

// CheckOpenAccess returns an error if the directory must not be served without users.
func (d *Dir) CheckOpenAccess() error {
	path := filepath.Join(d.cfg.Path, usersFile)
	if _, err := os.Lstat(path); d.cfg.Path != "" && err == nil {
		return fmt.Errorf("this data directory has been served with users: add --users (Config.UsersFile), or --insecure (Config.Insecure) "+
			"to let anyone in without a login; to turn logins off permanently, remove %s", path)
	}
	return nil
}
