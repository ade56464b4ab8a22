//go:build !linux

package plugins

import "errors"

func moveCodeToFile([]byte, string) error { return errors.ErrUnsupported }
