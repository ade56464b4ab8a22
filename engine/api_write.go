package engine

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/kv"
)

// Put writes values and returns the entries that they replaced. A batch is applied atomically at
// this node, but other nodes may see its keys appear one by one. Without a causal context, a put
// replaces all versions of the key that this node knows. The values are copied.
//
// Conditional writes, and all writes to a table with kv.HomeOrder, are decided at the key's home
// node. A batch to such a table may succeed in part and return a kv.RefusedKeysError.
//
// These errors mean that nothing has changed: ErrNoTable, ErrBadKey, ErrValueTooLarge, kv.ErrInvalidValue,
// ErrBadContext, ErrBadTTL, ErrConflict, kv.ErrErased, ErrTooManySiblings, ErrNoQuorum,
// ErrNotReady and ErrOverloaded. After ErrNotAcknowledged the write may have been applied.
func (e *Engine) Put(ctx context.Context, table string, kvs []kv.KV, opts ...kv.WriteOption) (kv.Written, error) {
	ws := slices.Grow(make([]replica.Write, 0, 1), len(kvs)) // a single write stays on the stack
	for _, given := range kvs {
		w, err := writeOf(given)
		if err != nil {
			return kv.Written{}, err
		}
		ws = append(ws, w)
	}
	o := kv.GatherOptions(opts...)
	if len(ws) == 1 && o.Context != "" && o.Internal.IsSave() {
		if err := validWrites(ws, o); err != nil {
			return kv.Written{}, err
		}
		return e.putSave(ctx, table, ws, kvs, o)
	}
	if u, isUpload := uploadOf(ctx); isUpload && len(ws) == 1 {
		return e.putUpload(ctx, table, u, ws, kvs, o)
	}
	return e.write(ctx, table, ws, kvs, o)
}

// Delete removes keys and returns their previous entries. Deleting an absent key is not an error.
// Options and errors are those of Put.
func (e *Engine) Delete(ctx context.Context, table string, keys []string, opts ...kv.WriteOption) (kv.Written, error) {
	ws, o := make([]replica.Write, len(keys)), kv.GatherOptions(opts...)
	for i, key := range keys {
		ws[i] = replica.Write{Key: key, Delete: true, IsErasure: o.Internal.IsErasure}
	}
	return e.write(ctx, table, ws, nil, o)
}

// omitResult is for a caller that discards the contexts and previous entries. They take a third of a bulk delete's time.
func omitResult(o *kv.WriteOptions) { o.Internal.OmitsResult = true }

// write implements Put and Delete. For a put, kvs are the arguments from which ws were built.
func (e *Engine) write(ctx context.Context, name string, ws []replica.Write, kvs []kv.KV, o kv.WriteOptions) (kv.Written, error) {
	t, err := e.writable(ctx, name, ws, o)
	if err != nil {
		return kv.Written{}, err
	}
	e.shared.applyTTL(t, ws, kvs, o)
	if t.hasTypedValues() {
		err = storeAsStrings(ws, kvs)
	} else if t.options.Deletes != kv.VisibleDeletes {
		err = withoutDeletes(ws)
	}
	if err != nil {
		return kv.Written{}, err
	}
	op := operationFor(t, o).withRepair(ctx, t)
	if isPlain(kvs) {
		op = op.withTTL(ttlOf(t, o))
	}
	if err := e.shared.identify(ctx, t, ws, o); err != nil {
		return unknownOutcome(len(ws), err), err
	}
	if err := e.useContext(t, &ws[0], o); err != nil {
		return kv.Written{}, err
	}
	e.shared.identifyRecovery(t, &ws[0], o)
	if err := e.mergeCheckedImports(ctx, t, ws); err != nil {
		return kv.Written{}, err
	}
	var out kv.Written
	switch invalid := e.checkWrites(ctx, t, ws, o); {
	case mayMergeIntoValid(t, &ws[0], invalid):
		r := op.request(ctx, t)
		r.violation = invalid
		out, err = e.writeHere(ctx, r, ws)
	case invalid != nil:
		return unknownOutcome(len(ws), invalid), invalid
	case o.Exists != nil:
		return e.writeIfExists(ctx, t, ws[0], op, o)
	default:
		out, err = e.writeTo(ctx, t, ws, op)
	}
	if err != nil {
		err = refusalOfAttempt(t, ws, o, err)
	}
	return out, err
}

// useContext gives a write the context or the condition in its options, if any.
func (e *Engine) useContext(t *table, w *replica.Write, o kv.WriteOptions) (err error) {
	var seen replica.Precondition
	switch {
	case o.Unchanged, t.ordersAtHome() && strings.TrimSpace(o.Context) != "":
		w.If, err = e.shared.readCondition(t, w.Key, o.Context)
		if at := slices.IndexFunc(w.If, func(p replica.Precondition) bool { return p.Edit != nil && p.Edit.Read == merge.PartialRead }); at >= 0 {
			seen = w.If[at]
		}
	case o.Context != "":
		seen, err = e.shared.readContext(t, w.Key, o.Context)
		w.Context, w.Over, w.Read = seen.Context, seen.Over, seen.Standing
		w.IsPartial, w.BaseCreated = seen.IsPartial, creationOfBase(&seen)
	default:
		return nil
	}
	if err != nil {
		return err
	}
	return e.useRead(t, w, &seen, o.Base)
}

// writable validates the writes and returns their table.
func (e *Engine) writable(ctx context.Context, name string, ws []replica.Write, o kv.WriteOptions) (*table, error) {
	if err := validWrites(ws, o); err != nil {
		return nil, err
	}
	t, err := e.unowned(ctx, name)
	if err != nil {
		return nil, err
	}
	return t, e.shared.checkHandlerArrived(t)
}

// writeTo applies writes, locally or at their home nodes, and waits for their acknowledgements.
func (e *Engine) writeTo(ctx context.Context, t *table, ws []replica.Write, op operation) (kv.Written, error) {
	level := op.Level
	if t.needsHome(ws, op) {
		if err := e.shared.checkLevel(t, ws, level); err != nil { // a node that is cut off would wait for the home in vain
			return kv.Written{}, err
		}
		switch r := op.request(ctx, t); {
		case op.Lease != 0: // the write of an update has been checked
		case r.isChecked(), r.isOfHolder(ws):
			return e.updateChecked(ctx, t, ws, op)
		default:
			e.showToShadow(ctx, r, ws)
		}
		if t.isThreeWay() {
			return e.editAtHome(ctx, t, ws, op)
		}
		return e.writeAtHome(ctx, t, ws, op)
	}
	return e.writeHere(ctx, op.request(ctx, t), ws)
}

// writeHere is writeTo for writes that this node decides itself.
func (e *Engine) writeHere(ctx context.Context, r writeRequest, ws []replica.Write) (kv.Written, error) {
	t := r.table
	done, err := e.applyPrepared(ctx, r, ws)
	if err != nil {
		return unknownOutcome(len(ws), err), err
	}
	if len(ws) > 1 || len(done[0].Previous) > 1 {
		e.wakeLoop() // start sending now, since describe may be slow
	}
	var out kv.Written
	if !r.omitsResult {
		out = e.describe(ctx, t, ws, done)
	}
	e.announce(t, ws, done)
	out.Acked, err = e.awaitAcks(ctx, t, ws, done, r.level)
	return out, err
}

func validWrites(ws []replica.Write, o kv.WriteOptions) error {
	switch {
	case len(ws) == 0:
		return fmt.Errorf("%w: nothing to write", kv.ErrBadKey)
	case len(ws) > kv.MaxBatch:
		return &backend.BatchTooLargeError{Size: len(ws), Limit: kv.MaxBatch, Unit: "keys"}
	case len(ws) > 1 && sizeOf(ws) > kv.MaxBatchBytes:
		return &backend.BatchTooLargeError{Size: sizeOf(ws), Limit: kv.MaxBatchBytes, Unit: "bytes"}
	}
	if err := validOptions(o, len(ws)); err != nil {
		return err
	}
	if len(ws) == 1 {
		return tablerules.CheckKey(ws[0].Key)
	}
	seen := make(map[string]struct{}, len(ws))
	for _, w := range ws {
		if err := tablerules.CheckKey(w.Key); err != nil {
			return err
		}
		if _, twice := seen[w.Key]; twice {
			return fmt.Errorf("%w: key %.64q is given twice", kv.ErrBadKey, w.Key)
		}
		seen[w.Key] = struct{}{}
	}
	return nil
}

func validOptions(o kv.WriteOptions, keys int) error {
	switch {
	case o.Context != "" && keys > 1:
		return fmt.Errorf("%w: a context applies to only one key", kv.ErrBadContext)
	case o.Exists != nil && (keys > 1 || o.Context != ""):
		return fmt.Errorf("%w: a condition on existence needs exactly one key and no context", kv.ErrBadContext)
	case o.Unchanged && strings.TrimSpace(o.Context) == "":
		return fmt.Errorf("%w: the condition has no token", kv.ErrBadContext)
	}
	if err := tablerules.CheckAck(o.Ack); err != nil {
		return err
	}
	return tablerules.CheckTTL(o.TTL)
}

// announce notifies the step of keys at which a conflict may have begun or ended.
func (e *Engine) announce(t *table, ws []replica.Write, done []replica.Written) {
	e.keepDiscarded(t, ws, done)
	noticeConflicts(ws, done, func(key string) { e.post(conflictNoticed{t: t, key: key}) })
}

// noticeConflicts calls notice for each key at which the writes may have begun or ended a conflict.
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

// describe builds the client's result: the previous entries and the new causal contexts.
func (e *Engine) describe(ctx context.Context, t *table, ws []replica.Write, done []replica.Written) kv.Written {
	out := kv.Written{Previous: make([]kv.Entry, len(ws)), Contexts: make([]string, len(ws))}
	for i, d := range done {
		if d.Context == nil {
			continue // the home node did not apply this write
		}
		d.Previous = e.shared.unexpired(t, d.Previous)
		if len(d.Previous) < 2 || !t.isThreeWay() || !kv.CallOptionsOf(ctx).OmitPrevious { // a plan may be long
			out.Previous[i] = e.entry(ctx, t, ws[i].Key, canonical(d.Previous))
		}
		out.Contexts[i] = e.shared.tokenOfWrite(t, &ws[i], d)
		if len(d.Previous) > 1 {
			if out.Replaced == nil { // allocated lazily: siblings are rare
				out.Replaced = make([]int, len(ws))
			}
			out.Replaced[i] = replacedBy(ws[i], d)
		}
	}
	return out
}

// replacedBy counts the versions that a write replaced: those that its context covers, or all if it
// has none.
func replacedBy(w replica.Write, d replica.Written) (n int) {
	for _, v := range d.Previous {
		isKept := slices.ContainsFunc(d.Versions, func(kept replica.Version) bool { return kept.Dot == v.Dot })
		if d.New && !isKept && (w.Context == nil || w.Context.Covers(v.Dot)) {
			n++
		}
	}
	return n
}

// awaitAcks triggers sending, and waits until enough members have applied the writes. It returns
// the number of nodes that are known to have them, including this one.
func (e *Engine) awaitAcks(ctx context.Context, t *table, ws []replica.Write, done []replica.Written, level kv.AckLevel) (int, error) {
	if e.sendWithoutAcks(t, done, level) {
		return 1, nil
	}
	w := newWaiter(t, ws, done, level, e.shared.cfg.AckTimeout)
	w.followsProgress = true
	return e.awaitWaiter(ctx, w)
}

// sendWithoutAcks triggers sending if writes need no waiter, and reports whether that is so.
func (e *Engine) sendWithoutAcks(t *table, done []replica.Written, level kv.AckLevel) bool {
	isAlone := !t.isReplicated() || len(e.shared.published.Load().peers) == 0
	// A write that met siblings waits for the step even on a single node, so that the conflict is
	// in the journal when the call returns.
	hasNobodyToWaitFor := level == kv.AckAll && isAlone && !slices.ContainsFunc(done, metSiblings)
	isEnough := level == kv.AckLocal || !t.isReplicated() || hasNobodyToWaitFor
	waitsForDisk := t.options.Storage == kv.OnDisk || t.parts[0].isPersistent()
	if !isEnough || waitsForDisk {
		return false
	}
	if !isAlone { // without peers, the next tick empties the outbox
		e.wakeLoop()
	}
	return true
}

func metSiblings(d replica.Written) bool { return len(d.Previous) > 1 || len(d.Versions) > 1 }

// Set is a faster Put for one key, for callers that need neither the previous value nor a causal
// context. Options and errors are those of Put. The value is copied.
func (e *Engine) Set(ctx context.Context, table, key string, value []byte, opts ...kv.WriteOption) error {
	if err := checkValue(key, value); err != nil {
		return err
	}
	o, ws := kv.GatherOptions(opts...), []replica.Write{{Key: key, Value: value}}
	t, err := e.writable(ctx, table, ws, o)
	if err != nil {
		return err
	}
	call := kv.CallOptionsOf(ctx)
	dependsOnRead := o.Context != "" || o.Exists != nil
	mayBeRepeated := call.Retry > 0 || call.IdempotencyKey != "" && t.isThreeWay()
	needsCheck := t.schema != nil || t.hasAnyCheck() || e.shared.loader.maxValueFor(t, ws...) > 0
	if dependsOnRead || mayBeRepeated || t.ordersAtHome() || needsCheck {
		_, err := e.Put(ctx, table, []kv.KV{{Key: key, Value: value}}, opts...)
		return err
	}
	if ttl := ttlOf(t, o); ttl != kv.Forever {
		ws[0].Ends = e.shared.expiryAfter(ttl)
	}
	return e.set(ctx, t, ws, operationFor(t, o).Level)
}

// set is writeTo for a single write that replaces all known versions of its key.
func (e *Engine) set(ctx context.Context, t *table, ws []replica.Write, level kv.AckLevel) error {
	if t.hasSpilled() {
		e.awaitSpilling(ctx, 0)
		t.partition(ws[0].Key).use(ws[0].Key)
	}
	var brief [1]replica.Done
	if _, err := e.attempt(ctx, requestOf(ctx, t, level), ws, nil, brief[:]); err != nil {
		if errors.Is(err, merge.ErrNeedsResult) || errors.Is(err, merge.ErrMustWait) {
			_, err = e.writeTo(ctx, t, ws, operation{Level: level})
		}
		return err
	}
	done := brief[0]
	if done.New && done.NumPrevious > 1 {
		e.post(conflictNoticed{t: t, key: ws[0].Key})
	}
	_, err := e.awaitAcks(ctx, t, ws, []replica.Written{{Dot: done.Dot}}, level)
	return err
}

// writeOf converts an argument of Put. It copies the values of siblings; a single value is copied
// later, by the replica.
func writeOf(given kv.KV) (replica.Write, error) {
	w := replica.Write{Key: given.Key, Value: given.Value, Ends: instantAt(given.Expires)}
	switch {
	case len(given.Values) > 0:
		return w, tablerules.CheckOneValue(given)
	case len(given.Siblings) == 0:
		return w, checkValue(given.Key, given.Value)
	case slices.ContainsFunc(given.Siblings, func(v kv.Version) bool { return valueio.IsOmitted(v.Value, v.Content) }):
		return w, fmt.Errorf("%w: key %.64q: %w", kv.ErrBadSiblings, given.Key, valueio.ErrOmitted)
	case len(given.Siblings) == 1 && !given.Siblings[0].Deleted:
		return writeOf(kv.KV{Key: given.Key, Value: given.Siblings[0].Value, Expires: given.Siblings[0].Expires})
	}
	w.Value, w.Fork = nil, &replica.Fork{New: given.New}
	for _, s := range given.Siblings {
		if err := checkValue(given.Key, s.Value); err != nil {
			return w, err
		}
		w.Fork.Siblings = append(w.Fork.Siblings, givenVersion(s))
	}
	if replica.IsAbsent(w.Fork.Siblings) {
		return w, fmt.Errorf("%w: all siblings of key %.64q are deletes", kv.ErrBadSiblings, given.Key)
	}
	if given.Base == nil || valueio.IsOmitted(given.Base.Value, given.Base.Content) {
		return w, nil
	}
	base := givenVersion(*given.Base)
	base.Ends, w.Fork.Base = replica.Instant{}, &base
	return w, checkValue(given.Key, base.Value)
}

func givenVersion(v kv.Version) replica.Version {
	if v.Deleted {
		return replica.Version{Deleted: true}
	}
	return replica.Version{Value: slices.Clone(v.Value), Ends: instantAt(v.Expires)}
}

func checkValue(key string, value []byte) error {
	if len(value) > kv.MaxValueBytes {
		return fmt.Errorf("%w; key %.64q has %d bytes", kv.ErrValueTooLarge, key, len(value))
	}
	return nil
}

// withoutDeletes refuses deleted siblings, for a table that hides deletes. A deleted base is
// dropped instead, since handlers can work without one.
func withoutDeletes(ws []replica.Write) error {
	for _, w := range ws {
		if w.Fork == nil {
			continue
		}
		if slices.ContainsFunc(w.Fork.Siblings, func(v replica.Version) bool { return v.Deleted }) {
			return fmt.Errorf("%w: one of key %.64q is a delete, and the table hides deletes: create it with visible ones ('kvnode table create --deletes visible')",
				kv.ErrBadSiblings, w.Key)
		}
		hideBase(w.Fork)
	}
	return nil
}

// hideBase removes the base of a fork if it is a delete. A fork is a write of several siblings at
// once, with their base.
func hideBase(f *replica.Fork) {
	if f.Base != nil && f.Base.Deleted {
		f.Base = nil
	}
}

// forkBytes returns the total size of a fork's values.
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
	for i := range f.Edits {
		n += int(f.Edits[i].OwnBytes())
	}
	return n
}

// siblingsHash identifies a set of siblings by their dots. They must be in canonical order.
func siblingsHash(versions []replica.Version) string {
	b := make([]byte, 0, stackBufferBytes)
	for _, v := range versions {
		actor := v.Dot.Actor.Bytes()
		b = binary.BigEndian.AppendUint64(append(b, actor[:]...), v.Dot.Counter)
	}
	sum := hash128(b)
	return hex.EncodeToString(sum[:8])
}
