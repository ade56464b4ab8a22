package store

// Each downloaded handler is a file whose name is its SHA-256. The cluster has them all, so a damaged one is deleted.

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/kvnode/kvnode/internal/base/durable"
)

const modulesFolder = "plugins"

// HasModule reports whether the module with a SHA-256, in hex, is stored.
func (d *Dir) HasModule(sha string) bool {
	_, err := hex.DecodeString(sha) // it comes from the network, and becomes part of a path
	if err != nil || len(sha) != 2*sha256.Size {
		return false
	}
	_, err = os.Stat(d.modulePath(sha))
	return err == nil
}

// Module returns a stored module, or nil if there is none.
func (d *Dir) Module(sha string) ([]byte, error) {
	if !d.HasModule(sha) {
		return nil, nil
	}
	path := d.modulePath(sha)
	module, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if sum := sha256.Sum256(module); hex.EncodeToString(sum[:]) != sha {
		return nil, errors.Join(fmt.Errorf("%s is damaged, and will be downloaded again", path), os.Remove(path))
	}
	return module, nil
}

// SaveModule stores a module whose SHA-256 the caller has checked, and deletes those that are not in use.
func (d *Dir) SaveModule(sha string, module []byte, inUse []string) error {
	folder := filepath.Join(d.cfg.Path, modulesFolder)
	if err := durable.MakeFolder(folder); err != nil {
		return err
	}
	files, err := os.ReadDir(folder)
	if err != nil {
		return err
	}
	for _, f := range files {
		if !slices.Contains(inUse, f.Name()) {
			_ = os.Remove(d.modulePath(f.Name())) // the next download tries again
		}
	}
	return durable.WriteFile(d.modulePath(sha), module)
}

func (d *Dir) modulePath(sha string) string { return filepath.Join(d.cfg.Path, modulesFolder, sha) }
