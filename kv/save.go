package kv

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/base/reword"
)

// Save writes value as an edit of the entry seen, however old that is. It is for a person's edit, such as
// a form that was open for an hour. The table's handler merges it with whatever others have written since.
// It never reads again. The table must be three-way, or the error is ErrUnsupported.
//
// Each call of this function is a new edit. The method Save of a node, a replica or a client also remembers its
// saves for ten minutes, up to about 4,000. The same value from the same entry then counts once, as on a double
// click. Each read gives another entry. Copies of an Entry are the same one, also after encoding, since they have
// its ReadID.
//
// Save is not an option of Modify, because programs rely on Modify to read again when its write cannot be
// applied, and to refuse an unresolved key. A person's edit cannot be computed again, so Save does neither.
//
// seen is the result of a read, even of an absent key, or of an earlier Save. It may have been stored as
// JSON. If it comes back from a browser, check its Key. Of an unresolved key, Save replaces only the sibling
// that seen shows. To take back a delete, save the deleted value with an Entry that has only the Key, and the
// Context that the delete has returned.
//
// The returned entry has the caller's own value. Pass it to the next Save of the same editor. Its Overlaps
// and Conflict describe the merge with other edits, as far as the node knows them. Its KeyDeleted says that
// the edit has lost against a delete. If value equals that of seen, nothing is written.
//
// The key keeps its expiry time unless [WithTTL] is given. Save also takes [WithAck].
//
// A write whose outcome is unknown is repeated for ten seconds, and then reported as an
// [*UnconfirmedSaveError]. To repeat it later, call Save with the same entry and value, and with the error's
// key as CallOptions.IdempotencyKey. A caller may also choose that key itself, from the first call on.
// ErrStaleContext means that no node that was tried has the version that was read, as on the other side of a
// network split.
func Save(ctx context.Context, store KeyStore, table string, seen Entry, value []byte, opts ...WriteOption) (Entry, error) {
	s := saving{store: store, table: table, seen: seen, value: value, options: GatherOptions(opts...)}
	if err := s.check(); err != nil {
		return Entry{}, err
	}
	if seen.Exists() && bytes.Equal(value, seen.Value) && s.options.TTL == nil {
		return seen, nil
	}
	s.sendsBase = seen.Context == caller.NoVersionContext
	s.identify(ctx)
	written, err := s.apply(ctx)
	if err != nil {
		return Entry{}, err
	}
	if acked := s.options.Internal.Acked; acked != nil {
		*acked = written.Acked
	}
	value = bytes.Clone(value) // it is the base of the next save
	saved := Entry{
		Key: seen.Key, Value: value, State: Single, Siblings: []Version{{Value: value}}, Pending: written.Pending,
		Conflict: written.Conflict, Overlaps: written.Overlaps, NumOverlaps: written.NumOverlaps, KeyDeleted: written.KeyDeleted,
	}
	if len(written.Contexts) > 0 {
		saved.Context = written.Contexts[0]
	}
	return saved, nil
}

// UnconfirmedSaveError reports a [Save] that may or may not count. It wraps ErrNotAcknowledged.
type UnconfirmedSaveError struct {
	// IdempotencyKey lets the caller repeat the save so that it counts once.
	IdempotencyKey string

	err error
}

// Error implements error.
func (e *UnconfirmedSaveError) Error() string {
	return fmt.Sprintf("%v; repeat the save with the idempotency key %s", e.err, e.IdempotencyKey)
}

// Unwrap returns an error that matches ErrNotAcknowledged, and the cause of the context if that has ended.
func (e *UnconfirmedSaveError) Unwrap() error { return e.err }

// saving is one call of Save, through all its attempts.
type saving struct {
	store   KeyStore
	table   string
	seen    Entry
	value   []byte
	options WriteOptions

	// id is the idempotency key. isNew is set if this call has made it.
	id    string
	isNew bool
	// firstSent is no later than the first attempt that may have been applied. It is zero if there is none, or
	// if only the caller knows.
	firstSent time.Time
	// unknown is the error of this call's first attempt whose outcome is unknown.
	unknown   error
	sendsBase bool
}

func (s *saving) check() error {
	switch o := s.options; {
	case o.Context != "" || o.Unchanged || o.Exists != nil || o.Base != nil:
		return reword.As("bad context: Save gets the context and the base from the entry, and takes no condition", ErrBadContext)
	case s.seen.Context == "" && s.seen.Exists():
		return reword.As("bad context: the entry has no context: pass the result of a read or of an earlier save, unchanged", ErrBadContext)
	}
	return nil
}

// keyAgeMargin allows for the clock of the machine that has made an idempotency key.
const keyAgeMargin = time.Minute

// identify takes the caller's idempotency key, or makes one.
func (s *saving) identify(ctx context.Context) {
	call, now := CallOptionsOf(ctx), time.Now()
	s.id = call.IdempotencyKey
	switch made, isOurs := caller.TimeOfSaveKey(s.id); {
	case s.id == "":
		s.id, s.isNew = caller.NewSaveKey(now), true
	case s.options.Internal.Save == caller.FirstSave: // package recentsaves has just made the key
		s.isNew = true
	case call.Retry > 0:
		s.firstSent = now.Add(-call.Retry)
	case isOurs && !made.After(now):
		s.firstSent = made.Add(-keyAgeMargin)
	}
}

// apply sends the write until it is acknowledged, is finally refused, or the time is up.
func (s *saving) apply(ctx context.Context) (Written, error) {
	const firstStep = 5 // the pauses begin at up to 32 ms
	if ctx.Err() != nil {
		return Written{}, context.Cause(ctx)
	}
	var deadline time.Time
	for step := firstStep; ; step++ {
		written, err := s.send(ctx)
		if err == nil {
			return written, nil
		}
		if errors.Is(err, ErrStaleContext) && !s.sendsBase && s.seen.Exists() {
			s.sendsBase = true
			continue
		}
		if deadline.IsZero() {
			deadline = time.Now().Add(repeatTimeout)
		}
		if !s.isWorthRepeating(err) || !pause(ctx, step, maxRepeatPause) || time.Now().After(deadline) {
			return Written{}, s.failure(ctx, err)
		}
	}
}

// isWorthRepeating reports whether to send the write again after an error. While no attempt is in doubt,
// the caller is told of a refusal at once. The exception is a version that may be on its way to the node.
func (s *saving) isWorthRepeating(err error) bool {
	if s.unknown == nil {
		return errors.Is(err, ErrStaleContext)
	}
	return mayHaveBeenApplied(err) || isTransient(err)
}

// failure returns the error of the call, given that of its last attempt.
func (s *saving) failure(ctx context.Context, last error) error {
	if s.unknown == nil {
		return last
	}
	cause := s.unknown
	if !mayHaveBeenApplied(last) {
		cause = fmt.Errorf("%w; its repetition was refused: %w", cause, last)
	}
	return &UnconfirmedSaveError{IdempotencyKey: s.id, err: unknownOutcome(ctx, cause)}
}

// send makes one attempt, and notes if its outcome is unknown.
func (s *saving) send(ctx context.Context) (Written, error) {
	call, kind, sent := CallOptionsOf(ctx), caller.AnySave, time.Now()
	call.IdempotencyKey, call.Retry, call.OmitPrevious = s.id, 0, true
	if !s.firstSent.IsZero() {
		call.Retry = max(sent.Sub(s.firstSent), time.Nanosecond)
	} else if s.isNew {
		kind = caller.FirstSave
	}
	ctx = WithCallOptions(ctx, call)
	written, err := s.store.Put(ctx, s.table, []KV{{Key: s.seen.Key, Value: s.value}}, s.writeOptions(kind)...)
	if s.unknown == nil && mayHaveBeenApplied(err) {
		s.unknown = err
		if s.isNew {
			s.firstSent = sent
		}
	}
	return written, err
}

func (s *saving) writeOptions(kind caller.Save) []WriteOption {
	opts := []WriteOption{WithAck(s.options.Ack), WithContext(s.seen.Context), func(o *WriteOptions) { o.Internal.Save = kind }}
	if s.seen.Context == "" {
		opts = append(opts, WithContext(caller.AbsentContext))
	}
	if s.sendsBase {
		opts = append(opts, WithBase(s.seen.Value))
	}
	if s.options.TTL != nil {
		opts = append(opts, WithTTL(*s.options.TTL))
	}
	return opts
}
