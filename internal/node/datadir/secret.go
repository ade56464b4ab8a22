package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/kvnode/kvnode/internal/base/durable"
)

// secretFile has the cluster secret of a node that has users and was given none.
const secretFile = "cluster.secret"

// SecretPath returns the path of the node's own cluster secret, or "" if it has stored none.
func (d *Dir) SecretPath() string {
	if d.cfg.Path == "" {
		return ""
	}
	path := filepath.Join(d.cfg.Path, secretFile)
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	return path
}

// SaveSecret writes the file that SecretPath names. The node must have a data directory.
func (d *Dir) SaveSecret(secret string) error {
	if err := durable.WriteFile(filepath.Join(d.cfg.Path, secretFile), []byte(secret+"\n")); err != nil {
		return fmt.Errorf("%w: %w", ErrUnwritable, err)
	}
	return nil
}
