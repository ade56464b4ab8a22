//go:build !linux

package shell

import (
	"errors"
	"os"
)

// createUnnamed is only supported on Linux.
func createUnnamed(string) (file *os.File, link func(name string) error, err error) {
	return nil, nil, errors.ErrUnsupported
}
