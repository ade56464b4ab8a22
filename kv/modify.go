package kv

// Modify is a read followed by a write with the context of that read. What makes it safe is how it
// treats the failures of the write:
//
//   - After ErrStaleContext it sends the write again with the base. If that is refused too, or after
//     ErrConflict or ErrErased, nothing was written, and it starts again from the read.
//   - After an error that leaves the outcome unknown, it only repeats that very write, marked with
//     CallOptions.Retry. Reading again could apply the caller's change to a value that already has it.

import (
	"cmp"
	"context"
	cryptorand "crypto/rand"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/base/wait"
)

const (
	// maxConflictingReads and maxStaleReads limit how often Modify calls its function. Conflicts are
	// normal at a busy key. A stale context is not, and a node takes a second to report it.
	maxConflictingReads = 100
	maxStaleReads       = 5
	// handlerTimeout is how long Modify waits for a key that is Unavailable.
	handlerTimeout = 3 * time.Second
	// repeatTimeout is how long Modify repeats a write whose outcome is unknown.
	repeatTimeout = 10 * time.Second
	// maxReadPause and maxRepeatPause cap the pauses before a new read and before a repetition.
	maxReadPause   = 100 * time.Millisecond
	maxRepeatPause = time.Second
)

// KeyStore is the part of a [Store] that [Modify] and [Save] use.
type KeyStore interface {
	Get(ctx context.Context, table, key string) (Entry, error)
	Put(ctx context.Context, table string, kvs []KV, opts ...WriteOption) (Written, error)
	Delete(ctx context.Context, table string, keys []string, opts ...WriteOption) (Written, error)
}

// Modify reads a key, and writes the result of fn with the context of that read. It is the way for a
// program to change a value in a table that merges: it works on both sides of a network split, and in a
// three-way table each call that succeeds counts exactly once. In a strong table, or one with
// [HomeOrder], the write is conditional, and fn runs again if the key has changed. For what a person has
// edited, use [Save]: fn would apply the person's text to a newer value than they have seen.
//
// To change JSON through a struct, build fn with [EditJSON], which keeps the members that the struct lacks.
//
// The key keeps its expiry time and its media type unless [WithTTL] or [WithContentType] is given. Modify
// also takes [WithAck] and [AllowUnresolved], but no context, condition or idempotency key. It cannot
// change a [Bag].
//
// It returns ErrConflict if the key has siblings that nothing has resolved, or keeps changing. A write
// whose outcome is unknown is repeated for ten seconds, and then reported as ErrNotAcknowledged. That
// edit may or may not count, so do not simply call Modify again. After any other error nothing was
// written.
func Modify(ctx context.Context, store KeyStore, table, key string, fn UpdateFunc, opts ...WriteOption) (Written, error) {
	m := modification{store: store, table: table, key: key, options: GatherOptions(opts...)}
	switch o := m.options; {
	case o.Context != "" || o.Unchanged || o.Exists != nil || o.Base != nil:
		return Written{}, reword.As("bad context: Modify reads the key itself, and takes no context, base or condition", ErrBadContext)
	case CallOptionsOf(ctx).IdempotencyKey != "":
		return Written{}, fmt.Errorf("%w: Modify chooses its own idempotency keys", ErrUnsupported)
	}
	for attempt := 1; ; attempt++ {
		written, maxReads, err := m.try(ctx, fn)
		if attempt >= maxReads || !pause(ctx, attempt, maxReadPause) {
			return written, err
		}
	}
}

// modification holds the arguments of Modify.
type modification struct {
	store      KeyStore
	table, key string
	options    WriteOptions
}

// try reads, calls fn and writes. If a new read may help, maxReads says how many to make in all. That
// tells a refusal of the write apart from an equal error of fn.
func (m modification) try(ctx context.Context, fn UpdateFunc) (_ Written, maxReads int, _ error) {
	e, err := m.read(ctx)
	if err != nil {
		return Written{}, 0, err
	}
	value, err := fn(e)
	isDelete := errors.Is(err, ErrDeleteKey)
	switch {
	case errors.Is(err, ErrLeaveKey), isDelete && len(e.Siblings) == 0:
		return Written{Previous: []Entry{e}, Contexts: []string{e.Context}}, 0, nil
	case err != nil && !isDelete:
		return Written{}, 0, err
	}
	w := edit{modification: m, read: e, value: value, isDelete: isDelete, id: cryptorand.Text()}
	written, err := w.apply(ctx)
	switch {
	case errors.Is(err, ErrConflict):
		maxReads = maxConflictingReads
	case isAny(err, ErrStaleContext, ErrErased):
		maxReads = maxStaleReads
	}
	return written, maxReads, err
}

// read returns an entry that fn may change, which may be that of an absent key.
func (m modification) read(ctx context.Context) (Entry, error) {
	deadline := time.Now().Add(handlerTimeout)
	for attempt := 1; ; attempt++ {
		e, err := m.store.Get(ctx, m.table, m.key)
		switch {
		case err != nil && !errors.Is(err, ErrNotFound):
			return Entry{}, err
		case len(e.Values) > 0:
			return Entry{}, fmt.Errorf("%w: %s is a bag, whose keys have several values: put or remove them one by one", ErrUnsupported, m.table)
		case e.State == Unavailable && time.Now().Before(deadline):
			if !pause(ctx, attempt, maxReadPause) {
				return Entry{}, context.Cause(ctx)
			}
		case e.State == Unavailable, isUnresolved(e) && !m.options.AllowUnresolved:
			return Entry{}, unresolvedError(e)
		default:
			e.Key = m.key
			return e, nil
		}
	}
}

func isUnresolved(e Entry) bool {
	return len(e.Siblings) > 1 && e.State != Single && e.State != Resolved
}

func unresolvedError(e Entry) error {
	cause := string(e.State)
	if e.Reason != "" {
		cause += fmt.Sprintf(": %.200q", e.Reason)
	}
	return reword.As(fmt.Sprintf("conflict: the key has %d unresolved versions (%s), so nothing was written: %s",
		len(e.Siblings), cause, reword.AdviceForUnresolved(string(e.State), e.Conflict)), ErrConflict)
}

// edit is the write of one result of fn, through all its attempts.
type edit struct {
	modification

	read     Entry
	value    []byte
	isDelete bool
	// id is the idempotency key.
	id        string
	sendsBase bool
}

// apply writes the edit. An error matches ErrConflict or ErrStaleContext only if no attempt can have
// been applied.
func (w *edit) apply(ctx context.Context) (Written, error) {
	for {
		if ctx.Err() != nil {
			return Written{}, context.Cause(ctx)
		}
		sent := time.Now()
		written, err := w.send(ctx, 0)
		switch {
		case mayHaveBeenApplied(err):
			return w.repeat(ctx, sent, err)
		case !w.addBase(err):
			return written, err
		}
	}
}

// repeat sends the edit again after an attempt whose outcome is unknown. It returns nil or
// ErrNotAcknowledged. That wraps no refusal, which would claim that nothing was written.
func (w *edit) repeat(ctx context.Context, firstSent time.Time, cause error) (Written, error) {
	const firstStep = 5 // the pauses begin at up to 32 ms
	deadline := time.Now().Add(repeatTimeout)
	for step := firstStep; pause(ctx, step, maxRepeatPause) && time.Now().Before(deadline); step++ {
		written, err := w.send(ctx, max(time.Since(firstSent), time.Nanosecond))
		if err == nil {
			return written, nil
		}
		if w.addBase(err); !mayHaveBeenApplied(err) && !isTransient(err) {
			cause = fmt.Errorf("%w; its repetition was refused: %w", cause, err)
			break
		}
	}
	return Written{}, unknownOutcome(ctx, cause)
}

// unknownOutcome returns the error of an edit that may count. It matches none of the refusals in cause.
func unknownOutcome(ctx context.Context, cause error) error {
	matches := []error{ErrNotAcknowledged}
	if ctx.Err() != nil {
		matches = append(matches, context.Cause(ctx))
	}
	return reword.As("not acknowledged: the edit may or may not have been applied: "+cause.Error(), matches...)
}

// addBase makes further attempts send the base if a refusal asks for it, and reports whether that is
// a change. An absent or unresolved key has no base.
func (w *edit) addBase(refusal error) bool {
	if w.sendsBase || !errors.Is(refusal, ErrStaleContext) || !w.read.Exists() || isUnresolved(w.read) {
		return false
	}
	w.sendsBase = true
	return true
}

// send makes one attempt.
func (w *edit) send(ctx context.Context, retry time.Duration) (Written, error) {
	call := CallOptionsOf(ctx)
	call.IdempotencyKey, call.Retry = w.id, retry
	ctx = WithCallOptions(ctx, call)
	opts := []WriteOption{WithAck(w.options.Ack), WithContext(w.read.Context)}
	if w.read.Context == "" { // a read replica has none for an absent key
		opts = append(opts, IfAbsent())
	}
	if w.sendsBase {
		opts = append(opts, WithBase(w.read.Value))
	}
	if w.isDelete {
		return w.store.Delete(ctx, w.table, []string{w.key}, opts...)
	}
	item := KV{Key: w.key, Value: w.value, ContentType: cmp.Or(w.options.ContentType, w.read.Content.MediaType())}
	switch {
	case w.read.Type.IsCollection():
		return Written{}, fmt.Errorf("%w: key %.64q is a %s, and would become a string: change it with a Redis client", ErrUnsupported, w.key, w.read.Type)
	case w.options.TTL != nil:
		opts = append(opts, WithTTL(*w.options.TTL))
	case w.read.Exists():
		item.Expires, item.Persistent = w.read.Expires, w.read.Persistent
	}
	return w.store.Put(ctx, w.table, []KV{item}, opts...)
}

// lostAnswer is implemented by the errors with which package rest reports that a request got no
// usable response.
type lostAnswer interface {
	error
	LostAnswer()
}

// mayHaveBeenApplied reports whether an error leaves the outcome of a write unknown.
func mayHaveBeenApplied(err error) bool {
	_, isLost := errors.AsType[lostAnswer](err)
	return isLost || isAny(err, ErrNotAcknowledged, ErrOutcomeUnknown, context.DeadlineExceeded, context.Canceled)
}

// isTransient reports whether a refused write may succeed later, or at another node.
func isTransient(err error) bool {
	return isAny(err, ErrStaleContext, ErrNotReady, ErrClosed, ErrNoQuorum, ErrOverloaded, ErrLocked)
}

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// pause waits for a random time whose bound doubles with each step, from 2 ms up to limit. It returns
// false if ctx is done first.
func pause(ctx context.Context, step int, limit time.Duration) bool {
	bound := min(time.Millisecond<<min(step, 20), limit)
	return wait.Sleep(ctx, bound/2+rand.N(bound/2))
}
