package httpwire

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"

	"github.com/kvnode/kvnode/kv"
)

// isGzip reports whether raw starts with the gzip magic number (RFC 1952), which no WebAssembly
// module does.
func isGzip(raw []byte) bool { return bytes.HasPrefix(raw, []byte{0x1f, 0x8b}) }

// UnpackModule decompresses a module that is compressed with gzip, and returns any other input
// unchanged. It returns kv.ErrModuleTooLarge if the result would exceed kv.MaxModuleBytes, and
// kv.ErrBadModule if the data is corrupt.
func UnpackModule(raw []byte) ([]byte, error) {
	return UnpackModuleWithin(raw, func(int) error { return nil })
}

// UnpackModuleWithin is like UnpackModule, but calls the function hold to reserve memory for the result.
// It decompresses twice, first only to measure, because the size that gzip declares may be wrong.
func UnpackModuleWithin(raw []byte, hold func(size int) error) ([]byte, error) {
	if !isGzip(raw) {
		return raw, nil
	}
	packed, err := gzip.NewReader(bytes.NewReader(raw))
	if err != nil {
		return nil, fmt.Errorf("%w: unpack: %w", kv.ErrBadModule, err)
	}
	size, err := io.Copy(io.Discard, io.LimitReader(packed, kv.MaxModuleBytes+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w: unpack: %w", kv.ErrBadModule, err)
	case size > kv.MaxModuleBytes:
		return nil, fmt.Errorf("%w (this one has more when it is unpacked)", kv.ErrModuleTooLarge)
	}
	if err := hold(int(size)); err != nil {
		return nil, err
	}
	module := make([]byte, size)
	err = packed.Reset(bytes.NewReader(raw))
	if err == nil {
		_, err = io.ReadFull(packed, module)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: unpack: %w", kv.ErrBadModule, err)
	}
	return module, nil
}
