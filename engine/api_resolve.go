package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/features/owned"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// Resolve ends a conflict by hand, with an ordinary write that replaces exactly its siblings and is
// acknowledged at the table's level. id is the conflict's ID or an unambiguous prefix of it.
// Errors: ErrNoConflict; ErrNotOpen if the key's versions have changed, in which case nothing was
// written; ErrBadResolution; and those of Put.
func (e *Engine) Resolve(ctx context.Context, id string, r kv.Resolution) (kv.Written, error) {
	if err := e.AwaitReady(ctx); err != nil {
		return kv.Written{}, err
	}
	entry, err := e.shared.findConflict(id)
	if err != nil {
		return kv.Written{}, err
	}
	t, err := e.shared.store.table(entry.Table)
	if err != nil {
		return kv.Written{}, fmt.Errorf("%w: its table was dropped", kv.ErrNotOpen)
	}
	if t.hasOwnedKeys() {
		return kv.Written{}, owned.ErrPutOrDelete
	}
	versions, seen := t.state(entry.Key, e.shared.time())
	if conflictID(t.name, t.epoch, entry.Key, siblingsHash(versions)) != entry.ID {
		return kv.Written{}, kv.ErrNotOpen
	}
	if len(entry.Versions) == 0 {
		entry.Versions = publicVersions(t.shown(versions))
	}
	w, err := resolving(r, &entry)
	w.If, w.Ends = seen, t.expiryRule().ExpiryOf(versions)
	if err == nil && t.hasTypedValues() && r.Value != nil {
		err = resolveByHand(&w, versions)
	}
	if err == nil && r.Value != nil {
		err = e.checkWrites(ctx, t, []replica.Write{w}, kv.WriteOptions{})
	}
	if err != nil {
		return kv.Written{}, err
	}
	defer e.settling.begin(t.name, w)()
	out, err := e.writeTo(ctx, t, []replica.Write{w}, operation{Level: t.options.Ack})
	switch {
	case errors.Is(err, kv.ErrConflict):
		return kv.Written{}, fmt.Errorf("%w (another version has just arrived)", kv.ErrNotOpen)
	case len(out.Contexts) > 0 && out.Contexts[0] != "":
		e.endConflicts(t, kv.ByHand, entry.ID)
	}
	return out, err
}

// endConflicts records in the journal how conflicts ended, and notifies the other members.
func (e *Engine) endConflicts(t *table, how kv.State, ids ...string) {
	for _, id := range ids {
		e.shared.journal.end(id, how)
	}
	if len(ids) > 0 && t.isReplicated() {
		e.post(conflictsEnded{endedFrame{End: how, IDs: ids}})
	}
}

// resolving returns the write that applies a resolution to a conflict.
func resolving(r kv.Resolution, entry *kv.Conflict) (replica.Write, error) {
	w := replica.Write{Key: entry.Key}
	switch {
	case numChoices(r) != 1:
		return w, fmt.Errorf("%w: give exactly one of a value, the number of a version, or delete", kv.ErrBadResolution)
	case r.Delete:
		w.Delete = true
	case r.Value != nil:
		w.Value = slices.Clone(r.Value)
	case r.Pick < 0 || r.Pick > len(entry.Versions):
		return w, fmt.Errorf("%w: there is no version %d, they are 1 to %d", kv.ErrBadResolution, r.Pick, len(entry.Versions))
	case entry.Versions[r.Pick-1].Deleted:
		w.Delete = true
	default:
		w.Value = entry.Versions[r.Pick-1].Value
	}
	if len(w.Value) > kv.MaxValueBytes {
		return w, fmt.Errorf("%w; this one has %d bytes", kv.ErrValueTooLarge, len(w.Value))
	}
	return w, nil
}

// numChoices counts the fields of r that are set.
func numChoices(r kv.Resolution) int {
	n := 0
	for _, set := range []bool{r.Value != nil, r.Pick != 0, r.Delete} {
		if set {
			n++
		}
	}
	return n
}

// settleBatch is how many keys are written before their acknowledgements are awaited.
const settleBatch = 256

// Settle ends conflicts by writing their resolved values back. Each is an ordinary write that
// replaces exactly the versions that the value was computed from. Without keys, it settles all
// conflicts of the table that this node knows of. The errors are those of Put; the writes counted
// in the Settlement were made even if there is an error.
func (e *Engine) Settle(ctx context.Context, table string, keys ...string) (kv.Settlement, error) {
	var out kv.Settlement
	for _, key := range keys {
		if err := tablerules.CheckKey(key); err != nil {
			return out, err
		}
	}
	t, err := e.unowned(ctx, table)
	if err != nil {
		return out, err
	}
	if len(keys) == 0 {
		keys = t.conflicts()
	}
	for batch := range slices.Chunk(keys, settleBatch) {
		if err := e.settleBatch(ctx, t, batch, &out); err != nil {
			return out, err
		}
	}
	return out, nil
}

// settleBatch settles keys and waits for the acknowledgements of what was written.
func (e *Engine) settleBatch(ctx context.Context, t *table, keys []string, out *kv.Settlement) error {
	if err := e.shared.reachable(t, t.options.Ack); err != nil {
		return err
	}
	if t.isReplicated() {
		return e.settleAtHome(ctx, t, keys, out)
	}
	ws, done, over, refused := e.settleKeys(ctx, t, keys, out)
	e.endConflicts(t, kv.Settled, over...)
	e.wakeLoop()
	e.announce(t, ws, done)
	_, err := e.awaitAcks(ctx, t, ws, done, t.options.Ack)
	return errors.Join(refused, err)
}

// settleAtHome sends the writes to the keys' home nodes, in batches of about one send window.
func (e *Engine) settleAtHome(ctx context.Context, t *table, keys []string, out *kv.Settlement) error {
	var ws []replica.Write
	var ids []string
	for i, key := range keys {
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("settle: %w", err)
		}
		if w, id, decided := e.settlement(ctx, t, key, out); decided {
			ws, ids = append(ws, w), append(ids, id)
		}
		if len(ws) > 0 && (i == len(keys)-1 || sizeOf(ws) >= windowBytes) {
			if err := e.writeSettlements(ctx, t, ws, ids, out); err != nil {
				return err
			}
			ws, ids = nil, nil
		}
	}
	return nil
}

// writeSettlements sends each write to its home node, and ends the conflicts of those that succeed.
func (e *Engine) writeSettlements(ctx context.Context, t *table, ws []replica.Write, ids []string, out *kv.Settlement) (failed error) {
	if t.isThreeWay() {
		e.mergeSiblings(ctx, t, ws, true)
	}
	r := newForwardedCall(t, operation{Level: t.options.Ack}, ws...)
	r.independent = true
	defer e.settling.begin(t.name, ws...)()
	if err := e.forward(ctx, r); err != nil {
		return err
	}
	var over []string
	for i, err := range r.errs {
		if errors.Is(err, kv.ErrConflict) {
			out.Changed++
			continue
		}
		if failed = cmp.Or(failed, err); r.done[i].Context != nil {
			out.Settled++
			over = append(over, ids[i])
		}
	}
	e.endConflicts(t, kv.Settled, over...)
	return failed
}

// settleKeys applies the writes locally, one by one. It returns what was written and the IDs of the
// ended conflicts, even with an error.
func (e *Engine) settleKeys(
	ctx context.Context, t *table, keys []string, out *kv.Settlement,
) (ws []replica.Write, done []replica.Written, over []string, err error) {
	for _, key := range keys {
		if err := ctx.Err(); err != nil {
			return ws, done, over, fmt.Errorf("settle: %w", err)
		}
		w, id, decided := e.settlement(ctx, t, key, out)
		if !decided {
			continue
		}
		d, err := e.applyPrepared(ctx, requestOf(ctx, t, uncheckedLevel), []replica.Write{w})
		switch {
		case errors.Is(err, kv.ErrConflict):
			out.Changed++
		case err != nil:
			return ws, done, over, err
		default:
			out.Settled++
			ws, done, over = append(ws, w), append(done, d...), append(over, id)
		}
	}
	return ws, done, over, nil
}

// settlement returns the write that settles a key, and the ID of its conflict. If the key has no
// resolved conflict, decided is false, and the reason is counted in the Settlement.
func (e *Engine) settlement(ctx context.Context, t *table, key string, out *kv.Settlement) (w replica.Write, id string, decided bool) {
	versions, seen := t.state(key, e.shared.time())
	if len(versions) < 2 {
		out.Single++
		return w, "", false
	}
	v := e.shared.viewOfSiblings(ctx, t, key, versions)
	switch v.state {
	case kv.Kept:
		out.Kept++
	case kv.Failed:
		out.Failed++
	case kv.Quarantined:
		out.Quarantined++
	case kv.Disabled:
		out.Disabled++
	case kv.Unavailable:
		out.Unavailable++
	case kv.Single, kv.Resolved, kv.Pending, kv.ByHand, kv.Settled, kv.Overwritten:
		id = conflictID(t.name, t.epoch, key, siblingsHash(versions))
		if w = (replica.Write{Key: key, Value: v.value, Ends: t.expiryRule().ExpiryOf(versions), Delete: v.absent}); t.hasTypedValues() {
			w = t.mergedWrite(key, v)
		}
		if w.If, w.Settles = seen, true; len(w.Value) <= kv.MaxValueBytes {
			return w, id, true
		}
		out.Failed++ // two hashes or sets are too large together
	}
	return w, "", false
}

// settling tracks the keys whose conflicts this node has asked their home nodes to settle. A local
// delete made meanwhile would be concurrent with the home's write, which would then resurrect a
// value that no client has rewritten. Such a delete therefore waits for the home's answer. Safe for
// concurrent use.
type settling struct {
	mu   sync.Mutex // guards open; taken after the lock of a partition
	open []*settlement
}

// settlement is one such request in flight.
type settlement struct {
	table string
	keys  map[string]bool
	over  chan struct{}
}

// begin registers a request. It must be called before the request is sent, since the request
// carries all earlier deletes to the home.
func (s *settling) begin(table string, ws ...replica.Write) (end func()) {
	one := &settlement{table: table, keys: map[string]bool{}, over: make(chan struct{})}
	for _, w := range ws {
		one.keys[w.Key] = true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open = append(s.open, one)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.open = slices.DeleteFunc(s.open, func(other *settlement) bool { return other == one })
		close(one.over)
	}
}

// includes reports whether a request for the key is in flight.
func (s *settling) includes(table, key string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.open, func(one *settlement) bool { return one.table == table && one.keys[key] })
}

// before returns the settlement that must finish before the writes are applied, or nil. Only
// unconditional deletes have to wait, since the home decides conditional ones too.
func (s *settling) before(table string, ws []replica.Write) *settlement {
	if len(ws) == 0 || !ws[0].Delete || ws[0].If != nil {
		return nil
	}
	if ws[0].Settles {
		// A save or a push first settles siblings that merge to no value. That is nobody's delete, and waiting would delay
		// the edit, and the rest of a push, until the home answers or times out.
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.open {
		if one.table == table && slices.ContainsFunc(ws, func(w replica.Write) bool { return one.keys[w.Key] }) {
			return one
		}
	}
	return nil
}

func (s *settlement) await(ctx context.Context) error {
	select {
	case <-s.over:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait for the key's conflict to be settled: %w", ctx.Err())
	}
}
