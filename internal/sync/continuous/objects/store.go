// Package objects stores files under names with slashes, in a folder or an S3 bucket.
package objects

import (
	"context"
	"errors"
	"io"
	"iter"
	"time"
)

// MaxBytes bounds a file.
const MaxBytes = 32 << 20

// ErrArchived means that the store has moved a file to a storage class from which it cannot be read, such as Glacier.
var ErrArchived = errors.New("the file is archived")

// Store is safe for concurrent use. A listing has every file whose Write has returned before it began.
type Store interface {
	// Write stores a whole file durably, in place of any that has the name. After an error, the file may exist.
	Write(ctx context.Context, name string, data []byte) error
	// Read and Stat fail with fs.ErrNotExist if there is no such file. Read may also fail with ErrArchived.
	Read(ctx context.Context, name string) ([]byte, error)
	Stat(ctx context.Context, name string) (Info, error)
	// List yields the files and folders directly in a folder, in any order. The folder is "" or ends in a slash.
	List(ctx context.Context, folder string) iter.Seq2[Info, error]
	// Walk yields the files whose names begin with a prefix, in any order and at any depth.
	Walk(ctx context.Context, prefix string) iter.Seq2[Info, error]
	// Remove succeeds if there is no such file.
	Remove(ctx context.Context, name string) error
	// String returns the location, without secrets.
	String() string
}

// Versioned is a Store that may keep the files that were removed or replaced.
type Versioned interface {
	// KeptVersions returns advice for the operator if such files stay forever, and otherwise "". It looks for them in some folders.
	KeptVersions(ctx context.Context, folders ...string) (string, error)
}

// Info describes a file, or a folder if its Name ends in a slash.
type Info struct {
	Name string
	Size int64
	// Modified is by the clock of the store.
	Modified time.Time
	// IsArchived says that Read fails with ErrArchived, or will soon. Not every listing shows that.
	IsArchived bool
}

// ReadBounded reads a file up to MaxBytes. A larger one is damaged, and fails its checksum.
func ReadBounded(from io.Reader) ([]byte, error) { return io.ReadAll(io.LimitReader(from, MaxBytes)) }
