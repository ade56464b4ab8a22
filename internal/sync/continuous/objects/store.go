// Package objects stores immutable files under names with slashes, in a folder or an S3 bucket.
package objects

import (
	"context"
	"io"
	"iter"
	"time"
)

// MaxBytes bounds a file.
const MaxBytes = 32 << 20

// Store is safe for concurrent use.
type Store interface {
	// Create stores a whole file durably, or fails with fs.ErrExist. After another error, the file may exist.
	Create(ctx context.Context, name string, data []byte) error
	// Read and Stat fail with fs.ErrNotExist if there is no such file.
	Read(ctx context.Context, name string) ([]byte, error)
	Stat(ctx context.Context, name string) (Info, error)
	// List yields the files and folders directly in a folder, in any order. The folder is "" or ends in a slash.
	List(ctx context.Context, folder string) iter.Seq2[Info, error]
	// Remove succeeds if there is no such file.
	Remove(ctx context.Context, name string) error
	// String returns the location, without secrets.
	String() string
}

// Info describes a file, or a folder if its Name ends in a slash.
type Info struct {
	Name string
	// Modified is by the clock of the store.
	Modified time.Time
}

// ReadBounded reads a file up to MaxBytes. A larger one is damaged, and fails its checksum.
func ReadBounded(from io.Reader) ([]byte, error) { return io.ReadAll(io.LimitReader(from, MaxBytes)) }
