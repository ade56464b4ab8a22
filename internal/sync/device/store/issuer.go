package store

// The issuer has a file of its own, because it is needed from the first read on. Version 0.1.0 ignores that
// file, whereas it would refuse another record in the queue.

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"

	"github.com/kvnode/kvnode/internal/base/durable"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
)

const (
	issuerFile  = "ISSUER"
	issuerBytes = 8
)

// loadIssuer returns the directory's issuer, and draws one if it has none. If that cannot be stored it returns
// zero, since a device must start on a full disk too.
func loadIssuer(cfg Config) (queue.Issuer, error) {
	folder := filepath.Join(cfg.Path, markerFolder)
	path := filepath.Join(folder, issuerFile)
	switch stored, err := os.ReadFile(path); {
	case err == nil && len(stored) == issuerBytes:
		return queue.Issuer(binary.BigEndian.Uint64(stored)), nil
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return 0, err
	}
	issuer := rand.Uint64() | 1
	if err := durable.WriteFile(path, binary.BigEndian.AppendUint64(nil, issuer)); err != nil {
		cfg.Logger.Warn("cannot store the device's issuer: a save whose request was lost stays unconfirmed", "error", err.Error())
		return 0, nil
	}
	return queue.Issuer(issuer), nil
}
