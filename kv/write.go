package kv

import (
	"context"
	"errors"
	"time"
)

// WriteOption changes one write.
type WriteOption func(*WriteOptions)

// WriteOptions are what the options of one write say together.
type WriteOptions struct {
	// Context is the token of WithContext or IfUnchanged, empty for none.
	Context string
	// Unchanged says that the token came from IfUnchanged.
	Unchanged bool
	// Ack is the level of WithAck, empty for the table's.
	Ack AckLevel
	// Exists is what IfPresent or IfAbsent asks for, nil for neither.
	Exists *bool
	// TTL is the time of WithTTL, nil for the table's.
	TTL *time.Duration
}

// WithContext makes the write replace only what the read that returned the token has seen; versions
// unseen by it stay as siblings. Only for writes of one key.
func WithContext(token string) WriteOption {
	return func(o *WriteOptions) { o.Context = token }
}

// IfUnchanged makes the write conditional: ErrConflict unless the key is as the read saw it that
// returned the token. Several tokens, separated by spaces, ask for one of them to hold. Only for
// writes of one key.
func IfUnchanged(token string) WriteOption {
	return func(o *WriteOptions) { o.Context, o.Unchanged = token, true }
}

// IfAbsent makes the write conditional: ErrConflict when readers see a value at the key. Only for
// writes of one key, at an [Updater].
func IfAbsent() WriteOption {
	return func(o *WriteOptions) { o.Exists = new(false) }
}

// IfPresent is the opposite of IfAbsent.
func IfPresent() WriteOption {
	return func(o *WriteOptions) { o.Exists = new(true) }
}

// WithTTL lets what is written end after a time from MinTTL to MaxTTL, or stay [Forever], whatever
// the table says. Only at an [Updater].
func WithTTL(ttl time.Duration) WriteOption {
	return func(o *WriteOptions) { o.TTL = &ttl }
}

// WithAck overrides the table's acknowledgement level.
func WithAck(level AckLevel) WriteOption {
	return func(o *WriteOptions) { o.Ack = level }
}

// GatherOptions applies options, the later ones over the earlier ones.
func GatherOptions(opts ...WriteOption) WriteOptions {
	if len(opts) == 0 {
		return WriteOptions{} // without an allocation
	}
	return gather(opts)
}

func gather[Options any, Option ~func(*Options)](opts []Option) Options {
	var o Options
	for _, opt := range opts {
		opt(&o)
	}
	return o
}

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
