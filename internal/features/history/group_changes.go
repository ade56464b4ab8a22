package history

// The changes of a group. From its first base to its last value, a key also has the changes that others have made meanwhile,
// and its last edit alone has only a part of the person's. So each edit is compared with its own base.

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/model/difference"
	"github.com/kvnode/kvnode/internal/model/jsonplace"
	"github.com/kvnode/kvnode/internal/model/textruns"
	"github.com/kvnode/kvnode/kv"
)

// maxStretches bounds the changes that a group lists for one text.
const maxStretches = 4

// addChanges fills in the changes of a page's groups. It uses the edits that this node has, or can copy now.
func (s *Service) addChanges(ctx context.Context, t *Table, key string, edits []kv.Edit) error {
	if !slices.ContainsFunc(edits, func(e kv.Edit) bool { return e.Group != nil }) {
		return nil
	}
	// While a member is down, the page names it as missing.
	if _, err := s.newKeyReplays(ctx, t); err != nil && !errors.Is(err, kv.ErrNotReady) {
		return err
	}
	k := s.store.newBatch().open(t, key)
	r := &groupReader{k: k, bulkUndos: k.bulkUndos()}
	defer func() { caller.KeyLimiterOf(ctx).ChargeRead(r.rowsRead, r.bytesRead) }()
	for _, e := range edits {
		if e.Group == nil {
			continue
		}
		changes, err := r.changesOf(ctx, e.ID)
		if err != nil {
			return err
		}
		e.Group.Changes = changes
	}
	return k.b.err
}

// groupReader reads the groups of one key, and none of its other edits but those in between.
type groupReader struct {
	k                   *keyHistory
	bulkUndos           spans
	rowsRead, bytesRead int
}

// entriesOf returns the group whose newest edit has an ID, in the order of acceptance.
func (r *groupReader) entriesOf(id ID) []*placedEntry {
	newest, isKept := r.k.head(id)
	if !isKept {
		return nil
	}
	counted := func(yield func(*placedEntry) bool) {
		for e := range r.k.entriesFrom(newest.Position) {
			r.rowsRead++
			if !yield(e) {
				return
			}
		}
	}
	return firstGroup(r.k, r.bulkUndos, counted, func(e *placedEntry) *Head { return &e.Head })
}

// changesOf compares the edits that continue each other in one go. It returns nil if this node lacks the group.
func (r *groupReader) changesOf(ctx context.Context, id string) ([]kv.PlaceChange, error) {
	ids := r.k.matching(id)
	if len(ids) == 0 {
		return nil, nil
	}
	all := &groupChanges{byPlace: map[string][]int{}}
	var run *Edit
	for _, placed := range r.entriesOf(ids[0]) {
		stored, found := r.k.expand(placed)
		if err := ctx.Err(); err != nil || !found {
			return nil, cmp.Or(err, r.k.b.err, errBusy)
		}
		r.bytesRead += stored.size()
		switch e := stored.asSent(); {
		case e.LacksBase:
		case run != nil && bytes.Equal(run.Value, e.Base):
			run.Value = e.Value
		default:
			all.add(run)
			run = e
		}
	}
	all.add(run)
	return all.describe(), nil
}

// groupChanges has the first value before and the last one after of each place.
type groupChanges struct {
	list    []jsonplace.Change
	byPlace map[string][]int
}

// add takes an edit, or nil.
func (g *groupChanges) add(e *Edit) {
	if e == nil {
		return
	}
	changes := []jsonplace.Change{{Before: e.Base, After: e.Value}}
	if json.Valid(e.Base) && json.Valid(e.Value) {
		changes = jsonplace.Changes(textruns.Strip(e.Base), textruns.Strip(e.Value))
	}
	for _, c := range changes {
		g.addAtPlace(c)
	}
}

// addAtPlace keeps the stretches of a text apart if others have typed in between, so that their words are not shown as the person's.
func (g *groupChanges) addAtPlace(c jsonplace.Change) {
	key := c.Place.Key()
	earlier := g.byPlace[key]
	if len(earlier) > 0 {
		last := &g.list[earlier[len(earlier)-1]]
		isText := bytes.HasPrefix(c.Before, []byte(`"`)) || !json.Valid(c.Before)
		if !isText || bytes.Equal(last.After, c.Before) {
			last.Pointer, last.After = c.Pointer, bytes.Clone(c.After)
			return
		}
	}
	if len(earlier) < maxStretches && len(g.list) < difference.MaxChanges {
		c.Before, c.After = bytes.Clone(c.Before), bytes.Clone(c.After) // or they would keep their whole documents in memory
		g.byPlace[key] = append(earlier, len(g.list))
		g.list = append(g.list, c)
	}
}

func (g *groupChanges) describe() []kv.PlaceChange {
	described := []kv.PlaceChange{}
	for _, c := range g.list {
		for _, d := range difference.Between(c.Before, c.After) {
			described = append(described, kv.PlaceChange{Place: c.Pointer + d.Place, Before: d.Before, After: d.After})
		}
	}
	return described[:min(len(described), difference.MaxChanges)]
}
