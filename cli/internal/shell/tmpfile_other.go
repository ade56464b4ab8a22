//go:build !linux

package shell

import (
	"errors"
	"os"
)

// createUnnamed needs Linux.
func createUnnamed(string) (file *os.File, link func(name string) error, err error) {
	return nil, nil, errors.ErrUnsupported
}
