package kv

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/caller"
)

// WriteOption configures one write.
type WriteOption func(*WriteOptions)

// WriteOptions holds the combined effect of a list of WriteOption values.
type WriteOptions struct {
	// Context is the argument of WithContext or IfUnchanged, or empty.
	Context string
	// Unchanged reports that Context came from IfUnchanged.
	Unchanged bool
	// Ack is the argument of WithAck. Empty means the table's level.
	Ack AckLevel
	// Exists is true for IfPresent, false for IfAbsent and nil for neither.
	Exists *bool
	// TTL is the argument of WithTTL. Nil means the table's default.
	TTL *time.Duration
	// Base is the argument of WithBase, or nil. Like AllowUnresolved, it is no part of the JSON by which a
	// strong table recognizes a retry.
	Base *[]byte `json:"-"`
	// AllowUnresolved reports that AllowUnresolved was given.
	AllowUnresolved bool `json:"-"`
	// ContentType is the argument of WithContentType.
	ContentType string `json:"-"`
	// Internal is set by [Save] and by the parts of a node. A store that wraps another must pass it on.
	Internal caller.WriteOptions `json:"-"`
}

// WithContext bases a write on an earlier read, given that read's Entry.Context. On an eventual
// table the write replaces only the versions that the read saw, and any others remain as siblings.
// On a strong table, or one with [HomeOrder], it is a condition like IfUnchanged. It applies only
// to writes of one key.
func WithContext(token string) WriteOption {
	return func(o *WriteOptions) { o.Context = token }
}

// IfUnchanged makes a write a compare-and-swap: it fails with ErrConflict unless the key is still
// as it was at the read that returned the context. Given several contexts separated by spaces, any
// one may match. It applies only to writes of one key.
//
// On an eventual table the key's home node evaluates the condition, so it is atomic only while the
// members are connected. Both sides of a network split may succeed, which creates a conflict.
func IfUnchanged(token string) WriteOption {
	return func(o *WriteOptions) { o.Context, o.Unchanged = token, true }
}

// IfAbsent makes a write fail with ErrConflict if readers see a value at the key. It is as atomic
// as [IfUnchanged], applies only to writes of one key, and needs an [Updater].
func IfAbsent() WriteOption {
	return func(o *WriteOptions) { o.Exists = new(false) }
}

// IfPresent is the opposite of [IfAbsent]: the write fails if the key is absent.
func IfPresent() WriteOption {
	return func(o *WriteOptions) { o.Exists = new(true) }
}

// AllowUnresolved lets an update, or a write with [IfPresent], replace siblings that the handler
// has not resolved. Without it, both fail with ErrConflict in a table that is three-way or has the
// handler json-merge. The caller must merge Entry.Siblings itself, because Entry.Value is then only
// the newest of them. It lets [Modify] do the same in any table.
func AllowUnresolved() WriteOption {
	return func(o *WriteOptions) { o.AllowUnresolved = true }
}

// WithTTL sets the time to live of the written keys, overriding the table's default. It is between
// MinTTL and MaxTTL, or [Forever] for no expiry. It needs an [Updater].
//
// A strong table measures the time by its log. Time for which all nodes are down counts only if they
// were stopped gracefully, on Linux, and without a reboot: otherwise only a wall clock could measure
// it, and a wrong one would expire a lock early. After a crash of all nodes, a key can live up to ten
// further seconds.
func WithTTL(ttl time.Duration) WriteOption {
	return func(o *WriteOptions) { o.TTL = &ttl }
}

// WithAck overrides the table's acknowledgement level.
//
// In an eventual table, every level but AckLocal also waits for the key's home node, unless that is
// far behind. AckAll skips a member that is still copying the data as it starts and, for a delete, one
// that has no memory left. A write that is not confirmed in time fails with ErrNotAcknowledged, and is
// not undone.
func WithAck(level AckLevel) WriteOption {
	return func(o *WriteOptions) { o.Ack = level }
}

// GatherOptions applies options in order, so later ones override earlier ones.
func GatherOptions(opts ...WriteOption) WriteOptions {
	if len(opts) == 0 {
		return WriteOptions{}
	}
	o, _ := spareOptions.Get().(*WriteOptions)
	if o == nil {
		o = new(WriteOptions)
	}
	for _, opt := range opts {
		opt(o)
	}
	gathered := *o
	*o = WriteOptions{}
	spareOptions.Put(o)
	return gathered
}

// spareOptions saves an allocation for each write, since whatever an option is applied to escapes to the heap.
var spareOptions sync.Pool //nolint:gochecknoglobals // it holds only zero values

func gather[Options any, Option ~func(*Options)](opts []Option) Options {
	var o Options
	for _, opt := range opts {
		opt(&o)
	}
	return o
}

// Updater is a Store with atomic updates and expiry. Its Put and Delete also honor [IfAbsent],
// [IfPresent] and [WithTTL].
//
// On a strong table these verbs are always atomic. On an eventual table each runs at the key's home
// node, so they are atomic across the cluster as long as the members are connected.
type Updater interface {
	// Incr adds to the integer at a key. An absent key counts as 0, and adding 0 writes nothing.
	// The key keeps its expiry time; a key without one gets that of WithTTL. Errors: ErrNotNumber,
	// ErrConflict if the key has unresolved siblings, and those of Put.
	Incr(ctx context.Context, table, key string, by int64, opts ...WriteOption) (Counted, error)
	// Expire sets a key's time to live. Errors: ErrNotFound, ErrBadTTL, ErrConflict for an
	// unresolved key of a three-way table, and those of Put.
	Expire(ctx context.Context, table, key string, ttl time.Duration, opts ...WriteOption) (Written, error)
	// Persist removes a key's expiry time. Its errors are those of Expire.
	Persist(ctx context.Context, table, key string, opts ...WriteOption) (Written, error)
}

// Remover is a Store that can remove one exact value from a key of a strong table.
type Remover interface {
	// Remove takes a value out of a key of a [Bag], and deletes the key if that was its last. On
	// any other strong table it deletes the key only if it has exactly this value. It is not an
	// error if the key lacks the value. It has the options and errors of Delete.
	Remove(ctx context.Context, table, key string, value []byte, opts ...WriteOption) (Removal, error)
}

// Removal is the result of Remove.
type Removal struct {
	Written

	// Removed reports that the key had the value.
	Removed bool
}

// Counted is the result of Incr.
type Counted struct {
	Written

	// Number is the value after the increment.
	Number int64
}

// UpdateFunc computes a key's next value from its current entry, which may be absent (see
// [Entry.Exists]). It may be called more than once for one update, and must not modify the entry's
// bytes. It can return [ErrDeleteKey] or [ErrLeaveKey] instead of a value. Any other error aborts
// the update and is returned unchanged.
type UpdateFunc func(Entry) ([]byte, error)

// Results that an UpdateFunc can return instead of a value. The update does not report them as
// errors.
var (
	// ErrDeleteKey deletes the key.
	ErrDeleteKey = errors.New("delete this key")
	// ErrLeaveKey leaves the key unchanged.
	ErrLeaveKey = errors.New("leave this key as it is")
)
