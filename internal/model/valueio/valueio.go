// Package valueio has what nodes, the HTTP server and clients share to stream values.
package valueio

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/kv"
)

// Errors that match kv.ErrValueTooLarge.
var (
	ErrTooLarge    = reword.As("value too large: a value of a content table has at most 64 GiB; store larger things in parts", kv.ErrValueTooLarge)
	ErrNeedsStream = reword.As("value too large: it has more than 8 MiB; stream it with OpenValue", kv.ErrValueTooLarge)
	ErrNeedsCopies = fmt.Errorf("%w, or use a table with --copies", kv.ErrValueTooLarge)
)

// Opened is an open value together with its entry, which has a Content.
type Opened struct {
	io.ReadSeekCloser

	Entry kv.Entry
}

// Content serves kv.ContentOf.
func (o Opened) Content() *kv.Content { return o.Entry.Content }

// NeedsContentTable refuses a feature for a table of another kind.
func NeedsContentTable(feature, table string) error {
	return fmt.Errorf("%w: %s is not a content table: %s needs a table with --copies", kv.ErrUnsupported, table, feature)
}

// FromBytes returns a reader of a value in memory.
func FromBytes(value []byte) io.ReadSeekCloser { return inMemory{bytes.NewReader(value)} }

type inMemory struct{ *bytes.Reader }

func (inMemory) Close() error { return nil }

// ReadHead reads up to limit bytes. If the value is longer, it returns a reader of all of it
// instead.
func ReadHead(from io.Reader, limit int) (short []byte, long io.Reader, err error) {
	head, err := io.ReadAll(io.LimitReader(from, int64(limit)+1))
	switch {
	case err != nil:
		return nil, nil, fmt.Errorf("read the value: %w", err)
	case len(head) > limit:
		return nil, io.MultiReader(bytes.NewReader(head), from), nil
	}
	return head, nil, nil
}

// ReadAll reads a value for a table that is not a content table.
func ReadAll(from io.Reader) ([]byte, error) {
	value, long, err := ReadHead(from, kv.MaxValueBytes)
	if long != nil {
		return nil, ErrNeedsCopies
	}
	return value, err
}

// Tables describes tables.
type Tables interface {
	Table(ctx context.Context, name string) (kv.TableInfo, error)
}

// PreferNoTable replaces kv.ErrValueTooLarge by kv.ErrNoTable if the table does not exist. The
// limit depends on the table, so the mistake is more likely in the name.
func PreferNoTable(ctx context.Context, store Tables, table string, err error) error {
	if errors.Is(err, kv.ErrValueTooLarge) {
		if _, missing := store.Table(ctx, table); errors.Is(missing, kv.ErrNoTable) {
			return missing
		}
	}
	return err
}

// ErrOmitted refuses to import an entry of a list, which would empty its key.
var ErrOmitted = errors.New("it has the hash of a value, but not the value: copy a content table with 'kvnode backup'")

// IsOmitted reports whether a value of a content table is represented only by its hash and size.
func IsOmitted(value []byte, c *kv.Content) bool { return len(value) == 0 && c != nil && c.Size > 0 }

// Condition reports whether a write may replace a value, which is nil for an absent key. The nil
// Condition is always true.
type Condition func(current *kv.Content) bool

// PlainTable is the eventual table behind the plain HTTP API, which identifies values by their
// content hashes. It checks no rights. A condition that is false is kv.ErrConflict.
type PlainTable interface {
	Name() string
	// Exists reports whether there is an eventual table of that name.
	Exists() bool
	Open(ctx context.Context, key string) (Opened, error)
	// Check evaluates a condition without writing.
	Check(ctx context.Context, key string, holds Condition) error
	Put(ctx context.Context, key string, value io.Reader, holds Condition) (existed bool, err error)
	Delete(ctx context.Context, key string, holds Condition) (existed bool, err error)
}
