package sim

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// invoke makes one API call. The node takes its next step immediately or after a short random
// delay.
func (n *node) invoke(what string, call func(ctx context.Context, e *engine.Engine) error, acked func(int, error)) error {
	_, err := n.begin(what, call, acked)
	return err
}

// begin is like invoke, and also reports whether the call is waiting for acknowledgements.
func (n *node) begin(what string, call func(ctx context.Context, e *engine.Engine) error, acked func(int, error)) (waits bool, err error) {
	n.ran = nil
	waits, err = n.driver.Call(call, acked)
	n.w.note("%s: %s -> %v", n.name, what, err)
	if n.w.chance(0.5) {
		n.wake(n.w.upTo(5 * time.Millisecond))
		return waits, err
	}
	n.wake(0)
	return waits, err
}

// read reads a key as a client would and checks the result against the oracle. The story is nil if
// there is no such table.
func (n *node) read(table, key string) (kv.Entry, *story, error) {
	quarantined := n.driver.Quarantined(table, key)
	var entry kv.Entry
	err := n.invoke("get "+table+"/"+key, func(ctx context.Context, e *engine.Engine) (err error) {
		entry, err = e.Get(ctx, table, key)
		return err
	}, nil)
	switch {
	case errors.Is(err, kv.ErrNotReady), errors.Is(err, kv.ErrNoTable):
		return entry, nil, err
	case err != nil && !errors.Is(err, kv.ErrNotFound):
		n.w.fail("%s reads %s/%s: %w", n.name, table, key, err)
	case quarantined && len(n.ran) > 0:
		n.w.fail("a reader at %s runs a handler on siblings that are known to be quarantined: %s/%s", n.name, table, key)
	}
	return entry, n.checkEntry(table, entry), nil
}

// checkEntry checks the result of a read, and returns the key's story. The siblings must match the
// node's stored versions, which the oracle has verified. The value and the version tag must match
// what other readers got for the same siblings.
func (n *node) checkEntry(table string, entry kv.Entry) *story {
	n.w.ledger.checkView(n, table, entry)
	n.checkContext(table, entry)
	held, err := n.driver.Held(table, entry.Key)
	same := slices.EqualFunc(n.shownOf(table, held.Versions), entry.Siblings, func(v replica.Version, s kv.Version) bool {
		return v.Dot.String() == s.Dot && v.Deleted == s.Deleted && bytes.Equal(v.Value, s.Value)
	})
	if err != nil || !same {
		n.w.fail("%s reads siblings %v of %s/%s and holds %v: %w", n.name, entry.Siblings, table, entry.Key, held.Versions, err)
	}
	n.w.ledger.checkTag(n, tableKey{table, entry.Key}, held.Epoch, held.Versions, entry.Context)
	return n.story(table, held.Epoch, entry.Key)
}

// match reads the keys that a pattern selects, and compares the result with reading each key.
func (n *node) match(table string) {
	p, keys := kv.Pattern{Key: pick(n.w, []string{"*", "k*", "?*", ""})}, keys()
	if info := n.table(table); info.Options.Type != kv.OrderedSet && info.Conflicts > 0 {
		p.Key = keys[0] // otherwise handlers would run in a nondeterministic order
	}
	var got []string
	err := n.invoke("match "+table+" "+p.Key, func(ctx context.Context, e *engine.Engine) error {
		for entry, err := range e.Match(ctx, table, p) {
			if err != nil {
				return err
			}
			got = n.noteMatched(got, table, entry)
		}
		return nil
	}, nil)
	if err != nil {
		return // not ready, or no such table
	}
	n.w.counts[CountMatch]++
	if n.table(table).Options.Type == kv.OrderedSet && !slices.IsSorted(got) {
		n.w.fail("%s matches %v of %s in no order", n.name, got, table)
	}
	var want []string
	for _, key := range keys {
		if ok, _ := path.Match(cmp.Or(p.Key, "*"), key); ok && n.shows(table, key) {
			want = append(want, key)
		}
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		n.w.fail("%s matches %v of %s with %s, and reads %v", n.name, got, table, p.Key, want)
	}
}

// noteMatched checks an entry and appends its key, unless that is from a backup.
func (n *node) noteMatched(keys []string, table string, entry kv.Entry) []string {
	if isRestoredKey(entry.Key) {
		return keys
	}
	n.checkEntry(table, entry)
	return append(keys, entry.Key)
}

// shows reports whether readers see a value at the key.
func (n *node) shows(table, key string) bool {
	e, _, err := n.read(table, key)
	return err == nil && !e.Deleted
}
