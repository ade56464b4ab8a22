package restorecheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/kvnode/kvnode/kv"
)

// Outcome is how a round has ended.
type Outcome string

// The outcomes that the rule allows.
const (
	Restored Outcome = "restored"
	// RestoredUnconfirmed means that the restore took effect, although its caller got an error.
	RestoredUnconfirmed Outcome = "restored despite an error"
	Unchanged           Outcome = "left as it was"
)

// Round is one restore, which the caller makes, with the clients that work beside it.
type Round struct {
	// Backup is what to restore, and Mode how.
	Backup []byte
	Mode   kv.RestoreMode

	table *Table
	stop  func()
	// mayWrite is false while a write would only make the restore refuse an empty table.
	mayWrite atomic.Bool
	numKeys  atomic.Int64

	mu sync.Mutex // guards history
	history
}

// history is what the clients of a round have observed.
type history struct {
	before, after contents
	// earlier has the keys that the clients of earlier rounds have left.
	earlier map[string]bool
	// mayRevert says that a node may show the new table and then lose it in a crash.
	mayRevert bool

	writes    []write
	sawAfter  bool
	violation error
}

// write is an acknowledged write, with what its client has listed just before and after it, if anything.
type write struct {
	key            string
	previous, next contents
}

// Begin starts the clients, and End stops them. hasCrashes says that nodes will be killed.
func (t *Table) Begin(ctx context.Context, hasCrashes bool) *Round {
	t.rounds++
	r := &Round{
		table:  t,
		before: t.contents, after: generationA, earlier: t.written, mayRevert: hasCrashes && t.Options.Consistency != kv.Strong,
	}
	if r.before == generationA {
		r.after = generationB
	}
	if r.Backup = t.backups[r.after]; r.replaces() {
		r.Mode = kv.RestoreReplace
	}
	r.mayWrite.Store(r.before != noKeys)
	ctx, cancel := context.WithCancel(ctx)
	var clients sync.WaitGroup
	for i := range t.nodes {
		clients.Go(func() {
			for last := r.step(ctx, i, ""); pause(ctx); {
				last = r.step(ctx, i, last)
			}
		})
	}
	r.stop = func() {
		cancel()
		clients.Wait()
	}
	return r
}

func (h *history) replaces() bool { return h.before == generationA || h.before == generationB }

// AllowWrites lets the clients write to an empty table. Call it once the restore has accepted the table.
func (r *Round) AllowWrites() { r.mayWrite.Store(true) }

// Probe makes the calls of each client once more, for a caller that holds the restore at some point.
func (r *Round) Probe(ctx context.Context) {
	for i := range r.table.nodes {
		r.step(ctx, i, r.look(ctx, i, ""))
	}
}

// step writes a key and lists the table. last and the result are what the client has listed, if anything.
func (r *Round) step(ctx context.Context, node int, last contents) contents {
	s := r.table.nodes[node]()
	if s == nil || !r.mayWrite.Load() {
		return r.look(ctx, node, last)
	}
	key := fmt.Sprintf("%s%d/%d", clientPrefix, r.table.rounds, r.numKeys.Add(1))
	_, err := s.Put(ctx, r.table.Name, []kv.KV{{Key: key, Value: []byte("1")}})
	next := r.look(ctx, node, last)
	if err == nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.writes = append(r.writes, write{key: key, previous: last, next: next})
	}
	return next
}

func (r *Round) look(ctx context.Context, node int, last contents) contents {
	l, err := r.table.list(ctx, r.table.nodes[node]())
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		err = r.observe(last, l.contents)
	}
	if errors.Is(err, ErrViolation) {
		r.violation = cmp.Or(r.violation, fmt.Errorf("node %d: %w", node, err))
	}
	if err != nil {
		return ""
	}
	return l.contents
}

// observe records that a client has listed next, after last.
func (h *history) observe(last, next contents) error {
	h.sawAfter = h.sawAfter || next == h.after
	if next != h.after && (next != h.before || last == h.after && !h.mayRevert) {
		return fmt.Errorf("%w: a client has seen %q after %q, while %q was restored over %q", ErrViolation, next, last, h.after, h.before)
	}
	return nil
}

// End stops the clients and checks the table. Call it with the error of the restore, once all faults have
// healed. It waits for the nodes to agree until ctx is done.
func (r *Round) End(ctx context.Context, restoreErr error) (Outcome, error) {
	r.stop()
	t := r.table
	var final listing
	err := cmp.Or(r.violation, retry(ctx, func() (err error) {
		if final, err = t.agreedListing(ctx); err != nil || r.violation != nil {
			return cmp.Or(r.violation, err)
		}
		return r.check(final, restoreErr == nil)
	}))
	if err == nil && final.contents != noTable {
		err = retry(ctx, func() error { return t.checkValues(ctx, t.nodes[t.rounds%len(t.nodes)]()) })
	}
	if err != nil {
		return "", fmt.Errorf("table %s, after a restore that returned %q: %w", t.Name, fmt.Sprint(restoreErr), err)
	}
	switch t.contents, t.written = final.contents, final.written; {
	case final.contents != r.after:
		return Unchanged, nil
	case restoreErr != nil:
		return RestoredUnconfirmed, nil //nolint:nilerr // the error of a restore is no violation
	}
	return Restored, nil
}

// check compares the listing on which all nodes agree with the history.
func (h *history) check(final listing, hasSucceeded bool) error {
	isRestored := final.contents == h.after
	switch {
	case isRestored:
	case final.contents != h.before:
		return fmt.Errorf("%w: the table has %q instead of %q or %q", ErrViolation, final.contents, h.before, h.after)
	case hasSucceeded || h.sawAfter && !h.mayRevert:
		return fmt.Errorf("%w: the table is as it was, although a client has seen the restore succeed", ErrViolation)
	}
	return h.checkWrites(final, isRestored && h.replaces())
}

func (h *history) checkWrites(final listing, isReplaced bool) error {
	for key := range h.earlier {
		if final.written[key] == isReplaced {
			return errWrongKey(key, final)
		}
	}
	for _, w := range h.writes {
		mustExist := !isReplaced || w.previous == h.after
		mustNotExist := isReplaced && w.next == h.before && !h.mayRevert
		if exists := final.written[w.key]; mustExist && !exists || mustNotExist && exists {
			return fmt.Errorf("%w; it was written between scans that showed %q and %q", errWrongKey(w.key, final), w.previous, w.next)
		}
	}
	return nil
}

func errWrongKey(key string, final listing) error {
	if final.written[key] {
		return fmt.Errorf("%w: key %s of the replaced table is in the restored one", ErrViolation, key)
	}
	return fmt.Errorf("%w: the table has %q, but has lost the acknowledged key %s", ErrViolation, final.contents, key)
}
