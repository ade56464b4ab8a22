package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/kvnode/kvnode/engine/replica"
)

// Resolve ends a conflict, named by its ID or an unambiguous beginning of it, by an ordinary write that replaces exactly the siblings of that conflict; it is
// acknowledged at the table's level. Errors: ErrNoConflict; ErrNotOpen when the key has other versions by now, whereupon nothing was written;
// ErrBadResolution; and those of Put.
func (e *Engine) Resolve(ctx context.Context, id string, r Resolution) (Written, error) {
	if err := e.AwaitReady(ctx); err != nil {
		return Written{}, err
	}
	entry, err := e.core.findConflict(id)
	if err != nil {
		return Written{}, err
	}
	t, err := e.core.store.table(entry.Table)
	if err != nil {
		return Written{}, fmt.Errorf("%w: its table was dropped", ErrNotOpen)
	}
	versions, seen := t.state(entry.Key, e.core.time())
	if conflictID(t.name, t.epoch, entry.Key, siblingsHash(versions)) != entry.ID {
		return Written{}, ErrNotOpen
	}
	if len(entry.Versions) == 0 {
		entry.Versions = publicVersions(versions)
	}
	w, err := resolving(r, &entry)
	if err != nil {
		return Written{}, err
	}
	w.If, w.Ends = seen, replica.ExpiryOf(versions)
	defer e.settling.begin(t.name, w)()
	out, err := e.writeTo(ctx, t, []replica.Write{w}, operation{Level: t.options.Ack})
	switch {
	case errors.Is(err, ErrConflict):
		return Written{}, fmt.Errorf("%w (another version has come just now)", ErrNotOpen)
	case len(out.Contexts) > 0 && out.Contexts[0] != "":
		e.endConflicts(t, ByHand, entry.ID)
	}
	return out, err
}

// endConflicts records how conflicts have ended, and tells the other members.
func (e *Engine) endConflicts(t *table, how State, ids ...string) {
	for _, id := range ids {
		e.core.journal.end(id, how)
	}
	if len(ids) > 0 && !t.options.Local {
		e.post(conflictsEnded{endedFrame{End: how, IDs: ids}})
	}
}

// resolving is the write that resolves an entry.
func resolving(r Resolution, entry *Conflict) (replica.Write, error) {
	w := replica.Write{Key: entry.Key}
	switch {
	case numChoices(r) != 1:
		return w, fmt.Errorf("%w: give exactly one of a value, the number of a version, or delete", ErrBadResolution)
	case r.Delete:
		w.Delete = true
	case r.Value != nil:
		w.Value = slices.Clone(r.Value)
	case r.Pick < 0 || r.Pick > len(entry.Versions):
		return w, fmt.Errorf("%w: there is no version %d, they are 1 to %d", ErrBadResolution, r.Pick, len(entry.Versions))
	case entry.Versions[r.Pick-1].Deleted:
		w.Delete = true
	default:
		w.Value = entry.Versions[r.Pick-1].Value
	}
	if len(w.Value) > MaxValueBytes {
		return w, fmt.Errorf("%w; this one has %d bytes", ErrValueTooLarge, len(w.Value))
	}
	return w, nil
}

// numChoices counts the fields that are set.
func numChoices(r Resolution) int {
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

// Settle writes what readers see of keys with conflicts, each as an ordinary write that replaces exactly the versions that the view was computed from, so
// that the conflicts are over at all nodes. Without keys it settles all conflicts of the table that this node knows of. The errors are those of Put; what
// the Settlement counts was written nonetheless.
func (e *Engine) Settle(ctx context.Context, table string, keys ...string) (Settlement, error) {
	var out Settlement
	for _, key := range keys {
		if err := validKey(key); err != nil {
			return out, err
		}
	}
	t, err := e.readable(ctx, table)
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
func (e *Engine) settleBatch(ctx context.Context, t *table, keys []string, out *Settlement) error {
	if err := e.core.reachable(t, t.options.Ack); err != nil {
		return err
	}
	if e.core.store.hasHomes(t) {
		return e.settleAtHome(ctx, t, keys, out)
	}
	ws, done, over, refused := e.settleKeys(ctx, t, keys, out)
	e.endConflicts(t, Settled, over...)
	e.wakeLoop()
	e.announce(t, ws, done)
	_, err := e.awaitAcks(ctx, t, ws, done, t.options.Ack)
	return errors.Join(refused, err)
}

// settleAtHome lets the homes of the keys write, as much at a time as they take.
func (e *Engine) settleAtHome(ctx context.Context, t *table, keys []string, out *Settlement) error {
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

// writeSettlements sends each write to its home, and ends the conflicts of those that hold.
func (e *Engine) writeSettlements(ctx context.Context, t *table, ws []replica.Write, ids []string, out *Settlement) (failed error) {
	r := newForwardedCall(t, operation{Level: t.options.Ack}, ws...)
	r.independent = true
	defer e.settling.begin(t.name, ws...)()
	if err := e.forward(ctx, r); err != nil {
		return err
	}
	var over []string
	for i, err := range r.errs {
		if errors.Is(err, ErrConflict) {
			out.Changed++
			continue
		}
		if failed = cmp.Or(failed, err); r.done[i].Context != nil {
			out.Settled++
			over = append(over, ids[i])
		}
	}
	e.endConflicts(t, Settled, over...)
	return failed
}

// settleKeys writes one key after the other, and returns what was written, and the conflicts that are over, also when the error ends it.
func (e *Engine) settleKeys(
	ctx context.Context, t *table, keys []string, out *Settlement,
) (ws []replica.Write, done []replica.Written, over []string, err error) {
	for _, key := range keys {
		if err := ctx.Err(); err != nil {
			return ws, done, over, fmt.Errorf("settle: %w", err)
		}
		w, id, decided := e.settlement(ctx, t, key, out)
		if !decided {
			continue
		}
		d, err := e.applyBounded(ctx, t, []replica.Write{w})
		switch {
		case errors.Is(err, ErrConflict):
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

// settlement is the write of what readers see of a key, and the conflict that it ends, if somebody has decided that; else it is counted why not.
func (e *Engine) settlement(ctx context.Context, t *table, key string, out *Settlement) (w replica.Write, id string, decided bool) {
	versions, seen := t.state(key, e.core.time())
	if len(versions) < 2 {
		out.Single++
		return w, "", false
	}
	v := e.core.viewOfSiblings(ctx, t, key, versions)
	switch v.state {
	case Kept:
		out.Kept++
	case Failed:
		out.Failed++
	case Quarantined:
		out.Quarantined++
	case Disabled:
		out.Disabled++
	case Unavailable:
		out.Unavailable++
	case Single, Resolved, Pending, ByHand, Settled, Overwritten:
		id = conflictID(t.name, t.epoch, key, siblingsHash(versions))
		return replica.Write{Key: key, Value: v.value, Ends: replica.ExpiryOf(versions), Delete: v.absent, If: seen}, id, true
	}
	return w, "", false
}

// settling is the keys whose conflicts this node has asked their homes to end. The write of a home
// would stand beside a delete that is made here meanwhile, and bring back a value that nobody has
// written anew. So such a delete waits for the answer. Safe for concurrent use.
type settling struct {
	mu   sync.Mutex // guards open; taken after the lock of a partition
	open []*settlement
}

// settlement is one such request.
type settlement struct {
	table string
	keys  map[string]bool
	over  chan struct{}
}

// begin is called before the request is made, which carries the deletes that came earlier.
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

// before returns what writes have to wait for, or nil. Those with a condition go to the home themselves.
func (s *settling) before(table string, ws []replica.Write) *settlement {
	if len(ws) == 0 || !ws[0].Delete || ws[0].If != nil {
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
		return fmt.Errorf("wait until the key's conflict is ended: %w", ctx.Err())
	}
}
