package engine

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/backend"
)

// Put writes values and returns what they replaced. Several keys are written together: all are refused or all are applied here; at other nodes they
// may appear one after the other. Without a context a put replaces everything that this node knows of the key. A condition is decided at the home of its
// key, and so is every write of a table with kv.HomeOrder, where a batch may end with a kv.RefusedKeysError.
//
// Errors: ErrNoTable, ErrBadKey, ErrValueTooLarge, ErrBadContext, ErrBadTTL, ErrOldMembers, ErrConflict, ErrTooManySiblings, ErrNoQuorum, ErrNotReady and ErrOverloaded leave
// everything as it was; ErrNotAcknowledged does not. The values are copied.
func (e *Engine) Put(ctx context.Context, table string, kvs []KV, opts ...WriteOption) (Written, error) {
	ws := slices.Grow(make([]replica.Write, 0, 1), len(kvs)) // one needs no allocation
	for _, given := range kvs {
		w, err := writeOf(given)
		if err != nil {
			return Written{}, err
		}
		ws = append(ws, w)
	}
	return e.write(ctx, table, ws, kvs, GatherOptions(opts...))
}

// Delete removes keys and returns what was there; an absent key is no error. Options and errors are those of Put.
func (e *Engine) Delete(ctx context.Context, table string, keys []string, opts ...WriteOption) (Written, error) {
	ws := make([]replica.Write, len(keys))
	for i, key := range keys {
		ws[i] = replica.Write{Key: key, Delete: true}
	}
	return e.write(ctx, table, ws, nil, GatherOptions(opts...))
}

// write writes ws, which are made of kvs unless they are deletes.
func (e *Engine) write(ctx context.Context, name string, ws []replica.Write, kvs []KV, o WriteOptions) (Written, error) {
	t, err := e.writable(ctx, name, ws, o)
	if err != nil {
		return Written{}, err
	}
	if err := e.core.applyTTL(t, ws, kvs, o); err != nil {
		return Written{}, err
	}
	if t.options.Deletes != VisibleDeletes {
		if err := withoutDeletes(ws); err != nil {
			return Written{}, err
		}
	}
	op := operationFor(t, o)
	if isPlain(kvs) {
		op = op.withTTL(ttlOf(t, o))
	}
	switch {
	case o.Exists != nil:
		return e.writeIfExists(ctx, t, ws[0], op, *o.Exists)
	case o.Unchanged, t.options.Order == kv.HomeOrder && strings.TrimSpace(o.Context) != "":
		ws[0].If, err = e.core.readCondition(t, ws[0].Key, o.Context)
	case o.Context != "":
		var seen replica.Precondition
		seen, err = e.core.readContext(t, ws[0].Key, o.Context)
		ws[0].Context, ws[0].Over, ws[0].Read = seen.Context, seen.Over, seen.Standing
	}
	if err != nil {
		return Written{}, err
	}
	return e.writeTo(ctx, t, ws, op)
}

// writable finds the table for writes that are valid.
func (e *Engine) writable(ctx context.Context, name string, ws []replica.Write, o WriteOptions) (*table, error) {
	if err := validWrites(ws, o); err != nil {
		return nil, err
	}
	return e.readable(ctx, name)
}

// writeTo applies writes and waits for their acknowledgements.
func (e *Engine) writeTo(ctx context.Context, t *table, ws []replica.Write, op operation) (Written, error) {
	level := op.Level
	if err := e.core.admitWrites(t, ws, level); err != nil {
		return Written{}, err
	}
	if e.core.store.needsHome(t, ws, op) {
		return e.writeAtHome(ctx, t, ws, op)
	}
	done, err := e.applyConditional(ctx, t, ws)
	if err != nil {
		return Written{}, err
	}
	if len(ws) > 1 || len(done[0].Previous) > 1 {
		e.wakeLoop() // to describe them may take long
	}
	out := e.describe(ctx, t, ws, done)
	e.announce(t, ws, done)
	out.Acked, err = e.awaitAcks(ctx, t, ws, done, level)
	return out, err
}

func validWrites(ws []replica.Write, o WriteOptions) error {
	switch {
	case len(ws) == 0:
		return fmt.Errorf("%w: nothing to write", ErrBadKey)
	case len(ws) > MaxBatch:
		return &backend.BatchTooLargeError{Size: len(ws), Limit: MaxBatch, Unit: "keys"}
	case len(ws) > 1 && sizeOf(ws) > MaxBatchBytes:
		return &backend.BatchTooLargeError{Size: sizeOf(ws), Limit: MaxBatchBytes, Unit: "bytes"}
	}
	if err := validOptions(o, len(ws)); err != nil {
		return err
	}
	if len(ws) == 1 {
		return validKey(ws[0].Key)
	}
	seen := make(map[string]struct{}, len(ws))
	for _, w := range ws {
		if err := validKey(w.Key); err != nil {
			return err
		}
		if _, twice := seen[w.Key]; twice {
			return fmt.Errorf("%w: key %.64q is there twice", ErrBadKey, w.Key)
		}
		seen[w.Key] = struct{}{}
	}
	return nil
}

func validOptions(o WriteOptions, keys int) error {
	switch {
	case o.Context != "" && keys > 1:
		return fmt.Errorf("%w: a context belongs to one key", ErrBadContext)
	case o.Exists != nil && (keys > 1 || o.Context != ""):
		return fmt.Errorf("%w: whether a key exists is asked of one key, and without a context", ErrBadContext)
	case o.Unchanged && strings.TrimSpace(o.Context) == "":
		return fmt.Errorf("%w: the condition has no token", ErrBadContext)
	case o.Ack != "" && !validAck(o.Ack):
		return errBadAck(o.Ack)
	case o.TTL != nil && !validTTL(*o.TTL):
		return fmt.Errorf("%w, not %v", kv.ErrBadTTL, *o.TTL)
	}
	return nil
}

// reachable refuses a write that cannot be acknowledged at its level, before anything is applied.
func (en *env) reachable(t *table, level AckLevel) error {
	v := en.published.Load()
	switch {
	case t.options.Storage == OnDisk:
		return v.reachableOnDisk(t, level)
	case t.options.Local:
		return nil
	}
	switch level {
	case AckOne:
		if !slices.ContainsFunc(v.peers, func(p peerView) bool { return p.awaited }) {
			return fmt.Errorf("%w: ack level one needs another node, and none is connected: start one, or use --ack local", ErrNoQuorum)
		}
	case AckQuorum:
		if have, need := v.knownConnected(), quorum(len(v.known)); have < need {
			return v.errTooFew("members", v.known, have)
		}
	case AckLocal, AckAll:
	}
	return nil
}

// applyBounded applies writes once there is room for them in the queue to the other nodes, and no settlement is in their way.
func (e *Engine) applyBounded(ctx context.Context, t *table, ws []replica.Write) (done []replica.Written, err error) {
	for {
		var first *settlement
		err = e.withRoom(ctx, t, ws, func(parts []*partition) (err error) {
			if first = e.settling.before(t.name, ws); first != nil {
				return errBusy
			}
			done, err = e.core.applyLocked(t, ws, parts)
			return err
		})
		if first == nil {
			return done, err
		}
		if err := first.await(ctx); err != nil {
			return nil, err
		}
	}
}

// withRoom takes that room, and runs apply under the locks of all partitions concerned.
func (e *Engine) withRoom(ctx context.Context, t *table, ws []replica.Write, apply func([]*partition) error) (err error) {
	size, parts := 0, t.partitionsOf(ws)
	if !t.options.Local {
		size = sizeOf(ws)
		if err := e.awaitRoom(ctx, size); err != nil {
			return err
		}
	}
	updateAll(parts, func() { err = apply(parts) })
	if err != nil {
		e.core.store.backlog.release(size)
	}
	return err
}

// applyNowLocked is applyBounded for the step, which cannot wait.
func (en *env) applyNowLocked(t *table, ws []replica.Write, parts []*partition) ([]replica.Written, error) {
	if t.options.Local {
		return en.applyLocked(t, ws, parts)
	}
	if en.store.backlog.reserve(sizeOf(ws)) != nil {
		return nil, en.store.backlog.refuse()
	}
	done, err := en.applyLocked(t, ws, parts)
	if err != nil {
		en.store.backlog.release(sizeOf(ws))
	}
	return done, err
}

// sizeOf counts the bytes of the keys and values.
func sizeOf(ws []replica.Write) int {
	n := 0
	for _, w := range ws {
		n += writeSize(w)
	}
	return n
}

func writeSize(w replica.Write) int { return len(w.Key) + len(w.Value) + forkBytes(w.Fork) }

// applyLocked writes all or nothing.
func (en *env) applyLocked(t *table, ws []replica.Write, parts []*partition) ([]replica.Written, error) {
	if err := en.checkWritableLocked(parts); err != nil {
		return nil, err
	}
	en.prepareWrites(t, ws)
	for i := range ws {
		if len(ws) == 1 && ws[i].Context == nil && ws[i].If == nil && ws[i].Fork == nil {
			break // it replaces all, which is never refused
		}
		if err := t.partition(ws[i].Key).rep.Check(ws[i]); err != nil {
			return nil, refusal(ws[i].Key, err)
		}
	}
	done := make([]replica.Written, len(ws))
	for i, w := range ws {
		var err error
		if done[i], err = t.partition(w.Key).rep.Write(w); err != nil {
			return nil, refusal(w.Key, err) // cannot happen after Check
		}
	}
	en.queue(t, ws, parts)
	return done, nil
}

// prepareWrites tells writes the time, and what their table and the members expect of them.
func (en *env) prepareWrites(t *table, ws []replica.Write) {
	now, origin := en.stamp(), en.store.understands(releaseTwo)
	alone := t.options.Local || en.published.Load().isOnlyMember()
	for i := range ws {
		ws[i].Alone = alone && !ws[i].Delete
		if ws[i].Origin = origin; ws[i].If != nil {
			ws[i].Time = en.time()
		}
		ws[i].Now, ws[i].Visible = now, t.options.Deletes == VisibleDeletes
	}
}

// checkWritableLocked refuses writes that come when this incarnation is over, or about to be.
func (en *env) checkWritableLocked(parts []*partition) error {
	if parts[0].rep.Self() != en.cfg.Actor {
		return ErrClosed // a later incarnation has taken the replicas over
	}
	if slices.ContainsFunc(parts, func(p *partition) bool { return p.isMoved }) {
		return fmt.Errorf("%w: the table is being merged with another one of its name", ErrNotReady)
	}
	if en.frozen.Load() {
		return ErrClosed // it goes down; a peer may have been asked whether it has all that is here
	}
	return nil
}

// queue leaves what was written to be sent. The partitions are locked.
func (en *env) queue(t *table, ws []replica.Write, parts []*partition) {
	if t.options.Local {
		for _, p := range parts {
			dropReplicationState(p.rep)
		}
		return
	}
	for _, w := range ws {
		t.partition(w.Key).backlogBytes += writeSize(w)
	}
	for _, p := range parts {
		en.store.markToSend(p)
	}
}

func refusal(key string, err error) error {
	switch {
	case errors.Is(err, replica.ErrContextAhead):
		return fmt.Errorf("%w (it names mutations of this node that were never made)", ErrBadContext)
	case errors.Is(err, ErrConflict):
		return fmt.Errorf("key %.64q: %w: read it again", key, err)
	}
	return fmt.Errorf("key %.64q: %w", key, err)
}

// announce tells the step of conflicts that began or ended.
func (e *Engine) announce(t *table, ws []replica.Write, done []replica.Written) {
	noticeConflicts(ws, done, func(key string) { e.post(conflictNoticed{t: t, key: key}) })
}

// noticeConflicts names the keys at which writes may have begun or ended a conflict.
func noticeConflicts(ws []replica.Write, done []replica.Written, notice func(key string)) {
	for i, w := range ws {
		if !done[i].New {
			continue
		}
		if w.Context != nil || w.If != nil || w.Fork != nil || len(done[i].Previous) > 1 {
			notice(w.Key)
		}
	}
}

// describe turns the outcome into entries and tokens.
func (e *Engine) describe(ctx context.Context, t *table, ws []replica.Write, done []replica.Written) Written {
	out := Written{Previous: make([]Entry, len(ws)), Contexts: make([]string, len(ws))}
	for i, d := range done {
		if d.Context == nil {
			continue // its home has not written it
		}
		d.Previous = e.core.unexpired(d.Previous)
		out.Previous[i] = e.entry(ctx, t, ws[i].Key, canonical(d.Previous))
		out.Contexts[i] = e.core.token(t, ws[i].Key, d.Context, d.Versions)
		if len(d.Previous) > 1 {
			if out.Replaced == nil { // most writes meet no siblings
				out.Replaced = make([]int, len(ws))
			}
			out.Replaced[i] = replacedBy(ws[i], d)
		}
	}
	return out
}

// replacedBy counts the versions that the write has replaced: those that its context covers, all without one.
func replacedBy(w replica.Write, d replica.Written) (n int) {
	for _, v := range d.Previous {
		if d.New && (w.Context == nil || w.Context.Covers(v.Dot)) {
			n++
		}
	}
	return n
}

// awaitAcks has the writes sent, and waits until enough members have applied them.
func (e *Engine) awaitAcks(ctx context.Context, t *table, ws []replica.Write, done []replica.Written, level AckLevel) (int, error) {
	isAlone := t.options.Local || len(e.core.published.Load().peers) == 0
	// Who waits for the step finds a conflict in the journal afterwards.
	isEnough := level == AckLocal || t.options.Local || level == AckAll && isAlone && !slices.ContainsFunc(done, metSiblings)
	if !isEnough || t.options.Storage == OnDisk || t.parts[0].isPersistent() {
		return e.awaitWaiter(ctx, newWaiter(t, ws, done, level, e.core.cfg.AckTimeout))
	}
	if !isAlone { // else the next tick is early enough to clear up
		e.wakeLoop()
	}
	return 1, nil
}

func metSiblings(d replica.Written) bool { return len(d.Previous) > 1 || len(d.Versions) > 1 }

func (e *Engine) awaitWaiter(ctx context.Context, w *waiter) (int, error) {
	type result struct {
		acked int
		err   error
	}
	over := make(chan result, 1)
	w.done = func(acked int, err error) { over <- result{acked, err} }
	e.writers.Add(1)
	defer e.writers.Add(-1)
	e.post(await{w})
	select {
	case r := <-over:
		return r.acked, r.err
	case <-ctx.Done():
		return 1, fmt.Errorf("%w: %w", ErrNotAcknowledged, ctx.Err())
	case <-e.ctx.Done():
		return 1, fmt.Errorf("%w: %w", ErrNotAcknowledged, ErrClosed)
	}
}

// Set is Put for one key, for callers that need neither what it replaces nor a token. Options and
// errors are those of Put. The value is copied.
func (e *Engine) Set(ctx context.Context, table, key string, value []byte, opts ...WriteOption) error {
	if err := checkValue(key, value); err != nil {
		return err
	}
	o, ws, kvs := GatherOptions(opts...), []replica.Write{{Key: key, Value: value}}, []KV{{Key: key, Value: value}}
	t, err := e.writable(ctx, table, ws, o)
	if err != nil {
		return err
	}
	if o.Context != "" || o.Exists != nil || t.options.Order == kv.HomeOrder {
		_, err := e.Put(ctx, table, kvs, opts...)
		return err
	}
	if err := e.core.applyTTL(t, ws, kvs, o); err != nil {
		return err
	}
	return e.set(ctx, t, ws, operationFor(t, o).Level)
}

// set is writeTo for one write that replaces all that is known of its key.
func (e *Engine) set(ctx context.Context, t *table, ws []replica.Write, level AckLevel) error {
	var done replica.Done
	err := e.core.admitWrites(t, ws, level)
	if err == nil {
		err = e.withRoom(ctx, t, ws, func(parts []*partition) (err error) {
			done, err = e.core.setLocked(t, ws, parts)
			return err
		})
	}
	if err != nil {
		return err
	}
	if done.New && done.NumPrevious > 1 {
		e.post(conflictNoticed{t: t, key: ws[0].Key})
	}
	_, err = e.awaitAcks(ctx, t, ws, []replica.Written{{Dot: done.Dot}}, level)
	return err
}

func (en *env) setLocked(t *table, ws []replica.Write, parts []*partition) (replica.Done, error) {
	if err := en.checkWritableLocked(parts); err != nil {
		return replica.Done{}, err
	}
	en.prepareWrites(t, ws)
	done, err := parts[0].rep.Set(ws[0])
	if err != nil {
		return done, refusal(ws[0].Key, err)
	}
	en.queue(t, ws, parts)
	return done, nil
}

// writeOf is the write of what Put was given. It copies the values of siblings; the replica copies a single one.
func writeOf(kv KV) (replica.Write, error) {
	w := replica.Write{Key: kv.Key, Value: kv.Value, Ends: instantAt(kv.Expires)}
	switch {
	case len(kv.Siblings) == 0:
		return w, checkValue(kv.Key, kv.Value)
	case len(kv.Siblings) == 1 && !kv.Siblings[0].Deleted:
		return writeOf(KV{Key: kv.Key, Value: kv.Siblings[0].Value, Expires: kv.Siblings[0].Expires})
	}
	w.Value, w.Fork = nil, &replica.Fork{New: kv.New}
	for _, s := range kv.Siblings {
		if err := checkValue(kv.Key, s.Value); err != nil {
			return w, err
		}
		w.Fork.Siblings = append(w.Fork.Siblings, givenVersion(s))
	}
	if replica.IsAbsent(w.Fork.Siblings) {
		return w, fmt.Errorf("%w: all siblings of key %.64q are deletes", ErrBadSiblings, kv.Key)
	}
	if kv.Base == nil {
		return w, nil
	}
	base := givenVersion(*kv.Base)
	base.Ends, w.Fork.Base = replica.Instant{}, &base
	return w, checkValue(kv.Key, base.Value)
}

func givenVersion(v Version) replica.Version {
	if v.Deleted {
		return replica.Version{Deleted: true}
	}
	return replica.Version{Value: slices.Clone(v.Value), Ends: instantAt(v.Expires)}
}

func checkValue(key string, value []byte) error {
	if len(value) > MaxValueBytes {
		return fmt.Errorf("%w; key %.64q has %d bytes", ErrValueTooLarge, key, len(value))
	}
	return nil
}

// withoutDeletes refuses siblings that a table which hides deletes would not show. A base may be one: handlers can do without.
func withoutDeletes(ws []replica.Write) error {
	for _, w := range ws {
		if w.Fork == nil {
			continue
		}
		if slices.ContainsFunc(w.Fork.Siblings, func(v replica.Version) bool { return v.Deleted }) {
			return fmt.Errorf("%w: one of key %.64q is a delete, and the table hides deletes: create it with visible ones ('kvnode table create --deletes visible')",
				ErrBadSiblings, w.Key)
		}
		hideBase(w.Fork)
	}
	return nil
}

// hideBase leaves a base out that is a delete.
func hideBase(f *replica.Fork) {
	if f.Base != nil && f.Base.Deleted {
		f.Base = nil
	}
}

// forkBytes counts the values of a fork.
func forkBytes(f *replica.Fork) int {
	if f == nil {
		return 0
	}
	n := 0
	for _, v := range f.Siblings {
		n += len(v.Value)
	}
	if f.Base != nil {
		n += len(f.Base.Value)
	}
	return n
}

// siblingsHash identifies siblings, given in canonical order, by their dots.
func siblingsHash(versions []replica.Version) string {
	b := make([]byte, 0, stackBufferBytes)
	for _, v := range versions {
		actor := v.Dot.Actor.Bytes()
		b = binary.BigEndian.AppendUint64(append(b, actor[:]...), v.Dot.Counter)
	}
	sum := hash128(b)
	return hex.EncodeToString(sum[:8])
}
