package engine

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/counter"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

var _ kv.Updater = (*Engine)(nil)

// errUnavailable refuses an update of siblings that the handler cannot resolve yet. The update
// would discard all but one of them.
var errUnavailable = reword.As("the key has siblings that its handler cannot resolve right now: nothing was written, try again", kv.ErrNotReady)

// unavailablePause is the delay before such an update is retried. Retries stop after AckTimeout.
const unavailablePause = 100 * time.Millisecond

// Update replaces the value of a key with the result of fn, which runs on the caller's goroutine.
// While the members can reach each other, no other update, increment or conditional write of the
// key intervenes, whichever node receives it: such calls wait for fn, but for at most a second. If
// the key has changed by the time fn returns, fn runs again. The key keeps its expiry time unless
// WithTTL is given.
//
// In a table with [kv.SiteScope] this holds within each site. A version from another site that arrives
// while fn runs remains as a sibling.
//
// In a table that is three-way or has the handler json-merge, a key with unresolved siblings is
// ErrConflict, and fn is not called, unless [kv.AllowUnresolved] is given. In other tables fn gets
// the siblings, and its result replaces them all.
//
// The other errors are those of fn and of Put. After ErrNotAcknowledged the value may have been written.
func (e *Engine) Update(ctx context.Context, table, key string, fn kv.UpdateFunc, opts ...kv.WriteOption) (kv.Written, error) {
	o := kv.GatherOptions(opts...)
	t, err := e.updatable(ctx, table, key, o, "an update")
	if err != nil {
		return kv.Written{}, err
	}
	if t.hasTypedValues() {
		fn = redis.StoringStrings(fn)
	}
	return e.update(ctx, t, key, operationFor(t, o), func(there kv.Entry) (replica.Write, error) {
		if there.State == kv.Unavailable {
			return replica.Write{}, errUnavailable
		}
		if err := e.shared.store.checkResolved(t, there, o); err != nil {
			return replica.Write{}, err
		}
		value, err := fn(there)
		switch {
		case errors.Is(err, kv.ErrDeleteKey):
			return replica.Write{Delete: true}, nil
		case err != nil:
			return replica.Write{}, err
		}
		w, err := writeOf(kv.KV{Key: key, Value: slices.Clone(value), Expires: there.Expires})
		if o.TTL != nil || !there.Exists() {
			w.Ends = e.shared.expiryAfter(ttlOf(t, o))
		}
		return e.shared.checkRevision(ctx, t, there, w, err)
	})
}

// UpdateAll calls Update, one key at a time, for each key of the table that this node has and that
// still exists when it is reached. It is not a transaction: updates made before an error remain. It
// returns the number of keys for which fn returned a value or a delete.
func (e *Engine) UpdateAll(ctx context.Context, table string, fn kv.UpdateFunc, opts ...kv.WriteOption) (updated int, err error) {
	t, err := e.unowned(ctx, table)
	if err != nil {
		return 0, err
	}
	return backend.UpdateAll(t.allKeys(), fn, func(key string, fn kv.UpdateFunc) (kv.Written, error) {
		return e.Update(ctx, table, key, fn, opts...)
	})
}

// updatable validates the arguments of a verb that needs the key's home node, and returns the
// table.
func (e *Engine) updatable(ctx context.Context, name, key string, o kv.WriteOptions, op string) (*table, error) {
	if o.Context != "" || o.Exists != nil {
		return nil, fmt.Errorf("%w: %s takes no context or condition", kv.ErrBadContext, op)
	}
	return e.writable(ctx, name, []replica.Write{{Key: key}}, o)
}

// revision computes the write for a key from its current entry. It returns kv.ErrLeaveKey to write
// nothing.
type revision func(there kv.Entry) (replica.Write, error)

// update runs a read-modify-write cycle against the key's home node, and retries it on conflict.
func (e *Engine) update(ctx context.Context, t *table, key string, op operation, revise revision) (kv.Written, error) {
	return e.updateRead(ctx, t, key, op, func(read *updateRead) (replica.Write, error) { return revise(read.entry) })
}

// readRevision is a revision that also gets the versions. It returns errKeyChanged to get them again.
type readRevision func(*updateRead) (replica.Write, error)

// updateRead is update for a readRevision.
func (e *Engine) updateRead(ctx context.Context, t *table, key string, op operation, revise readRevision) (kv.Written, error) {
	for waited := time.Duration(0); ctx.Err() == nil; {
		out, again, err := e.tryUpdate(ctx, e.shared.store.current(t), key, op, revise)
		switch {
		case errors.Is(err, kv.ErrLeaveKey):
			return out, nil
		case errors.Is(err, errUnavailable) && waited < e.shared.cfg.AckTimeout:
			waited += unavailablePause
			wait.Sleep(ctx, unavailablePause)
		case !again:
			return out, err
		}
	}
	return kv.Written{}, fmt.Errorf("update: %w", ctx.Err())
}

// tryUpdate is one attempt: it acquires the key's lease, which also fetches the home's versions,
// calls revise, and writes on condition that the versions are unchanged. The result again tells the
// caller to retry, because the key was busy or has changed.
func (e *Engine) tryUpdate(ctx context.Context, t *table, key string, op operation, revise readRevision) (out kv.Written, again bool, err error) {
	isEnded := false
	turn := newForwardedCall(t, operation{Kind: opAcquireLease}, replica.Write{Key: key})
	defer func() {
		if !isEnded {
			e.post(cancelCall{turn})
		}
	}()
	if err := e.forward(ctx, turn); err != nil {
		return out, false, err
	}
	if err := turn.lastAnswer.err; err != nil {
		return out, errors.Is(err, errBusy), err
	}
	op.Lease = turn.lastRequest.number
	read := e.readForUpdate(ctx, t, key, turn.lastAnswer.time)
	w, err := revise(&read)
	if err != nil {
		return out, errors.Is(err, errKeyChanged), err
	}
	w.Key, w.If = key, read.unchanged
	request := op.request(ctx, t)
	if err := e.checkUpdate(ctx, request, &read.entry, &w); err != nil {
		return out, false, err
	}
	if request.holderOf(key) != nil {
		op.TTL = 0 // the home would replace the record's expiry time with the table's default
	}
	if t.isPerSite() {
		if t.isWhole() {
			read.entry.Value = e.storedResult(ctx, t, read.stored, &read.entry)
		}
		e.shared.recordRead(t, &w, read.stored, read.entry)
	}
	out, err = e.writeTo(ctx, t, []replica.Write{w}, op)
	isEnded = err == nil
	return out, errors.Is(err, kv.ErrConflict), err
}

// updateRead is what one attempt at an update has read.
type updateRead struct {
	entry     kv.Entry
	stored    []replica.Version
	unchanged []replica.Precondition
}

// readForUpdate reads a key as of now. With two homes, a version often overtakes its records, so they are
// fetched at once instead of waiting for the next attempt.
func (e *Engine) readForUpdate(ctx context.Context, t *table, key string, now replica.Instant) (r updateRead) {
	isComplete := func() bool {
		stored, seen := t.partition(key).read(key)
		versions, unchanged := t.stateOf(stored, seen, now)
		r = updateRead{entry: e.entry(ctx, t, key, versions), stored: stored, unchanged: unchanged}
		return !lacksRecords(&r.entry)
	}
	if !isComplete() && t.isPerSite() {
		e.fetchRecords(ctx, t, key, isComplete)
	}
	return r
}

// writeIfExists writes a key if it has a visible value (o.Exists is true), or if it has none
// (o.Exists is false).
func (e *Engine) writeIfExists(ctx context.Context, t *table, w replica.Write, op operation, o kv.WriteOptions) (kv.Written, error) {
	return e.update(ctx, t, w.Key, op, func(there kv.Entry) (replica.Write, error) {
		if err := checkExists(there, *o.Exists); err != nil {
			return w, err
		}
		return w, e.shared.store.checkResolved(t, there, o)
	})
}

func checkExists(there kv.Entry, wanted bool) error {
	switch {
	case there.Exists() == wanted:
		return nil
	case wanted:
		return fmt.Errorf("%w: the key does not exist", kv.ErrConflict)
	}
	return fmt.Errorf("%w: the key exists", kv.ErrConflict)
}

// counterHandler names the built-in handler whose tables store values in the format of package
// counter.
const counterHandler = "counter"

// errHasSiblings is a home node's answer when it would have to run a handler to learn the key's
// number.
var errHasSiblings = errors.New("the key has siblings")

// Incr adds to the number at a key, at its home node, and returns the sum; see [kv.Updater]. If the
// table's handler is the built-in counter, the value has the format of package counter, and in other
// tables it is a decimal number. Increments on both sides of a network split add up, unless the table has
// a plugin of the user's or a rule for the whole value, which then decides. Where they could not, and for an idempotency
// key, the error is kv.ErrUnsupported.
func (e *Engine) Incr(ctx context.Context, table, key string, by int64, opts ...kv.WriteOption) (kv.Counted, error) {
	o := kv.GatherOptions(opts...)
	t, err := e.updatable(ctx, table, key, o, "counting")
	if err != nil {
		return kv.Counted{}, err
	}
	op := operationFor(t, o).withTTL(ttlOf(t, o))
	if err := cmp.Or(e.shared.store.checkCountable(t), checkRemoteLevel(t, op.Level), refuseIdempotencyKey(ctx, "an increment")); err != nil {
		return kv.Counted{}, err
	}
	op.Kind, op.By, op.SetsExpiry = opIncr, by, o.TTL != nil
	if t.schema != nil || t.hasAnyCheck() {
		return e.incrChecked(ctx, t, key, op)
	}
	r := newForwardedCall(t, op, replica.Write{Key: key})
	if err := e.forward(ctx, r); err != nil {
		return kv.Counted{}, err
	}
	if errors.Is(r.lastAnswer.err, errHasSiblings) && t.hasTypedValues() {
		if _, err := e.rewriteRedis(ctx, t, key, operation{Level: kv.AckLocal}, nil); err != nil {
			return kv.Counted{}, err
		}
		return e.Incr(ctx, table, key, by, opts...)
	}
	if errors.Is(r.lastAnswer.err, errHasSiblings) {
		return e.incrResolved(ctx, t, key, op)
	}
	written, err := e.outcome(ctx, t, r)
	return kv.Counted{Written: written, Number: r.lastAnswer.count}, err
}

// incrResolved increments a key with siblings, as an update of the value that the handler or the
// policy resolves them to. The update says what it adds, for its counts; see write_increments.go.
func (e *Engine) incrResolved(ctx context.Context, t *table, key string, op operation) (out kv.Counted, err error) {
	out.Written, err = e.update(ctx, t, key, operation{Level: op.Level, By: op.By}, func(there kv.Entry) (next replica.Write, err error) {
		if there.State == kv.Unavailable {
			return next, errUnavailable
		}
		if !isDecided(there) {
			return next, fmt.Errorf("key %.64q: %w: it has %d unresolved versions: put the right number",
				key, kv.ErrConflict, len(there.Siblings))
		}
		next = replica.Write{Ends: op.expiryAfterIncr(e.shared.expiryAfter(cmp.Or(op.TTL, kv.Forever)), instantAt(there.Expires), there.Exists())}
		if !there.Exists() {
			there.Value = []byte("0")
		}
		if next.Value, out.Number, err = addDecimal(there.Value, op.By); err == nil && op.By == 0 {
			return next, kv.ErrLeaveKey
		}
		return e.shared.checkRevision(ctx, t, there, next, notNumber(key, err))
	})
	return out, err
}

// isDecided reports whether the entry's value accounts for all of its siblings.
func isDecided(e kv.Entry) bool { return e.State == kv.Single || e.State == kv.Resolved }

// isCounter reports whether the table uses the counter handler, or will once the handler's record
// arrives. Until then it relies on the table's handler option, except in a table named "counter".
// That option defaults to the table's name, so there it does not show that the user asked for the
// handler.
func (s *store) isCounter(t *table) bool {
	if rec, ok := s.handler(t); ok {
		return rec.Plugin == counterHandler
	}
	return t.options.Handler == counterHandler && t.name != counterHandler
}

// mergesCountersAtHome reports whether the home merges the siblings of a key that it increments, which
// it can if that takes no handler. With two homes, a hot key has siblings again before the requester could
// merge them.
func (s *store) mergesCountersAtHome(t *table) bool {
	if !t.hasTypedValues() {
		return s.isCounter(t)
	}
	_, hasHandler := s.handler(t)
	return t.isPerSite() && !hasHandler
}

// countLocked computes the sum for an increment request, and stores it in the request's write.
// mergesHere is the result of mergesCountersAtHome.
func (en *env) countLocked(t *table, r *request, mergesHere bool, now replica.Instant) (sum int64, err error) {
	if t.hasTypedValues() {
		return en.countRedisLocked(t, r, mergesHere, now)
	}
	w := &r.ws[0]
	rep := t.partition(w.Key).rep
	versions := t.visible(replica.Canonical(t.expiryRule().Unexpired(rep.Get(w.Key), now)))
	if !t.isThreeWay() {
		versions = collapse(versions)
	} else if t.options.Deletes != kv.VisibleDeletes && rep.AreValuesReplaced(w.Key, rep.Get(w.Key)) {
		versions = nil
	}
	w.Ends = r.expiryAfterIncr(w.Ends, t.expiryRule().ExpiryOf(versions), len(versions) > 0)
	switch {
	case mergesHere:
		w.Value, sum, err = en.shared.addLine(rep, summedVersion(versions), r.By)
	case len(versions) > 1: // the requester merges them, since the table may have a handler
		return 0, errHasSiblings
	case len(versions) == 0:
		w.Value, sum, err = addDecimal([]byte("0"), r.By)
	default:
		w.Value, sum, err = addDecimal(versions[0].Value, r.By)
	}
	return sum, notNumber(w.Key, err)
}

// expiryAfterIncr returns the expiry time of a key after an increment: either the given one, or
// there, which is the key's current one. An increment never extends an existing expiry time.
func (op operation) expiryAfterIncr(given, there replica.Instant, exists bool) replica.Instant {
	if !exists || op.SetsExpiry && there.IsNever() {
		return given
	}
	return there
}

func addDecimal(value []byte, by int64) (next []byte, sum int64, err error) {
	n, ok := counter.Plain(value)
	switch {
	case !ok && bytes.HasPrefix(value, []byte("@")):
		return nil, 0, fmt.Errorf("%.32q may be the lines of a counter, and the table's handler is not %s", value, counterHandler)
	case !ok:
		return nil, 0, fmt.Errorf("%.32q is not a 64-bit integer", value)
	}
	if sum, err = tablerules.Add(n, by); err != nil {
		return nil, 0, err
	}
	return strconv.AppendInt(nil, sum, 10), sum, nil
}

// maxCounterBytes bounds the size of a counter, since the step parses it under the partition's
// lock.
const maxCounterBytes = 256 << 10

// addLine merges the versions of a counter, and adds the increment to this incarnation's totals in
// it. A counter has one line of totals for each writer; see package counter.
func (sh *sharedState) addLine(rep *replica.Replica, versions []replica.Version, by int64) (next []byte, sum int64, err error) {
	var all []counter.Counter
	room := maxCounterBytes
	for _, v := range versions {
		if room -= len(v.Value); room < 0 {
			return nil, 0, fmt.Errorf("its lines have more than %d KiB", maxCounterBytes>>10)
		}
		c, err := counter.Parse(v.Value, uint64(v.Stamp))
		if err != nil {
			return nil, 0, err
		}
		all = append(all, c)
	}
	c := counter.Merge(all)
	if err := c.Add(sh.cfg.Actor.Origin(), uint64(sh.stamp()), by); err != nil {
		return nil, 0, err
	}
	c.Fold(func(origin uint64) bool { return sh.hasCounted(rep, origin) })
	sum, err = c.Number()
	return c.Bytes(), sum, err
}

// hasCounted reports whether an incarnation is dead and rep has all of its increments, so that its
// totals in a counter can be folded into those of the other dead incarnations.
func (sh *sharedState) hasCounted(rep *replica.Replica, origin uint64) bool {
	v := sh.published.Load()
	return origin != sh.cfg.Actor.Origin() &&
		!slices.ContainsFunc(v.known, func(m catalogue.Member) bool { return m.Actor.Origin() == origin }) &&
		!slices.ContainsFunc(rep.Actors(), func(a clock.Actor) bool { return a.Origin() == origin && !rep.IsClosed(a) })
}

func notNumber(key string, why error) error {
	if why == nil {
		return nil
	}
	return fmt.Errorf("key %.64q: %w: %w", key, kv.ErrNotNumber, why)
}

// checkResolved refuses a read-modify-write that would discard siblings which the handler has not
// resolved, if the table promises to keep every edit. Other tables allow it, because their programs
// may merge the siblings inside the update.
func (s *store) checkResolved(t *table, there kv.Entry, o kv.WriteOptions) error {
	switch {
	case o.AllowUnresolved, !tablerules.IsUnresolved(there), !s.keepsEveryEdit(s.current(t)):
		return nil
	case there.State == kv.Unavailable:
		return errUnavailable
	}
	return tablerules.RefuseUnresolved(there)
}

// keepsEveryEdit reports whether the table's users rely on its handler to keep the edits of all
// siblings.
func (s *store) keepsEveryEdit(t *table) bool {
	rec, ok := s.handler(t)
	return t.isThreeWay() || ok && rec.Plugin == tablerules.JSONMergeHandler
}
