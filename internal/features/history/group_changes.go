package history

// The changes of a group. From its first base to its last value, a key also has the changes that others have made meanwhile,
// and its last edit alone has only a part of the person's. So each edit is compared with its own base.

import (
	"bytes"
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
	r := emptyReplay(ctx, k)
	defer func() { caller.KeyLimiterOf(ctx).ChargeRead(int(k.Edits), r.bytesRead) }()
	for _, e := range edits {
		ids := k.matching(e.ID)
		if e.Group == nil || len(ids) == 0 {
			continue
		}
		changes, err := r.changesOfGroup(r.groupOf(ids[0]))
		if err != nil {
			return err
		}
		e.Group.Changes = changes.describe()
	}
	return k.b.err
}

// changesOfGroup compares the edits that continue each other in one go.
func (r *replay) changesOfGroup(group []*Head) (*groupChanges, error) {
	all := &groupChanges{byPlace: map[string][]int{}}
	var run *Edit
	for _, h := range group {
		stored, err := r.read(h)
		if err != nil {
			return nil, err
		}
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
	return all, nil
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
