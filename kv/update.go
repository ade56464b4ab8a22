package kv

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/kv/counter"
)

// Updater is a Store whose keys have homes and moments at which they end. Its Put and Delete know
// [IfAbsent], [IfPresent] and [WithTTL]. While the members see each other these verbs are atomic
// over the whole cluster.
type Updater interface {
	// Incr adds to the number at a key, of which an absent one has 0; adding 0 writes nothing. The
	// key ends when it would have; one that had no end gets that of WithTTL. Errors: ErrNotNumber;
	// ErrConflict for siblings that nobody has decided; and those of Put.
	Incr(ctx context.Context, table, key string, by int64, opts ...WriteOption) (Counted, error)
	// Expire lets a key end after a time from now. Errors: ErrNotFound, ErrBadTTL and those of Put.
	Expire(ctx context.Context, table, key string, ttl time.Duration, opts ...WriteOption) (Written, error)
	// Persist lets a key stay for good. Errors: ErrNotFound and those of Put.
	Persist(ctx context.Context, table, key string, opts ...WriteOption) (Written, error)
}

// Counted is the outcome of Incr.
type Counted struct {
	Written

	// Number is the count after it.
	Number int64
}

// UpdateFunc returns the next value of a key, given what is there: see [Entry.Exists]. It may be
// called again, and must not change the entry's bytes. [ErrDeleteKey] and [ErrLeaveKey] are
// decisions; any other error ends the update and is returned as it is.
type UpdateFunc func(Entry) ([]byte, error)

// What an UpdateFunc returns in place of a value. Neither comes back as an error.
var (
	// ErrDeleteKey deletes the key.
	ErrDeleteKey = errors.New("delete this key")
	// ErrLeaveKey writes nothing.
	ErrLeaveKey = errors.New("leave this key as it is")
)

// Exists says whether readers see a value at the key.
func (e Entry) Exists() bool { return len(e.Siblings) > 0 && !e.Deleted }

// Number reads the value as a decimal number, or as the lines of a counter. Without a value it is
// 0. The error is ErrNotNumber.
func (e Entry) Number() (n int64, err error) {
	c, err := counter.Parse(e.Value, 0)
	if err == nil {
		n, err = c.Number()
	}
	if err != nil {
		return 0, fmt.Errorf("key %.64q: %w: %w", e.Key, ErrNotNumber, err)
	}
	return n, nil
}
