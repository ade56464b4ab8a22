package resttest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/kv"
)

// AddConflict adds a conflict to a fake journal, which from then on replaces the engine's.
// Replaying such a conflict, or running a shadow on it, gives a fixed new value.
func (s *Store) AddConflict(c kv.Conflict) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conflicts = append(s.conflicts, c)
}

// added returns the conflicts of AddConflict, and whether there are any.
func (s *Store) added() ([]kv.Conflict, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.conflicts), len(s.conflicts) > 0
}

// Conflicts implements gateway.Node.
func (s *Store) Conflicts(ctx context.Context, opts ...kv.JournalOption) ([]kv.Conflict, error) {
	own, err := s.Engine.Conflicts(ctx, opts...)
	conflicts, ok := s.added()
	if err != nil || !ok {
		return own, err
	}
	o := kv.GatherJournalOptions(opts...)
	chosen := slices.DeleteFunc(conflicts, func(c kv.Conflict) bool {
		return o.Table != "" && c.Table != o.Table || o.Key != "" && c.Key != o.Key || o.Open && !c.Open
	})
	if o.Limit > 0 {
		chosen = chosen[:min(o.Limit, len(chosen))]
	}
	return chosen, nil
}

// Conflict implements gateway.Node.
func (s *Store) Conflict(ctx context.Context, id string) (kv.Conflict, error) {
	conflicts, ok := s.added()
	if !ok {
		return s.Engine.Conflict(ctx, id)
	}
	i := slices.IndexFunc(conflicts, func(c kv.Conflict) bool { return id != "" && strings.HasPrefix(c.ID, id) })
	if i < 0 {
		return kv.Conflict{}, kv.ErrNoConflict
	}
	return conflicts[i], nil
}

// Resolve implements gateway.Node. It closes a conflict of AddConflict, and writes the value to its
// table if that exists.
func (s *Store) Resolve(ctx context.Context, id string, r kv.Resolution) (kv.Written, error) {
	if _, ok := s.added(); !ok {
		return s.Engine.Resolve(ctx, id, r)
	}
	c, err := s.Conflict(ctx, id)
	value := r.Value
	switch {
	case err != nil:
		return kv.Written{}, err
	case !c.Open:
		return kv.Written{}, kv.ErrNotOpen
	case r.Pick > len(c.Versions):
		return kv.Written{}, fmt.Errorf("%w: there is no version %d, they are 1 to %d", kv.ErrBadResolution, r.Pick, len(c.Versions))
	case r.Delete == (r.Pick > 0 || r.Value != nil):
		return kv.Written{}, kv.ErrBadResolution
	case r.Pick > 0:
		value = c.Versions[r.Pick-1].Value
	}
	s.close(c.ID)
	if r.Delete {
		_, err = s.Delete(ctx, c.Table, []string{c.Key}, kv.WriteOptions{})
	} else {
		_, err = s.Put(ctx, c.Table, []kv.KV{{Key: c.Key, Value: value}}, kv.WriteOptions{})
	}
	if err != nil && !errors.Is(err, kv.ErrNoTable) {
		return kv.Written{}, err
	}
	return kv.Written{Previous: []kv.Entry{{Key: c.Key, Siblings: c.Versions}}, Contexts: []string{""}, Acked: 1}, nil
}

func (s *Store) close(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.conflicts {
		if c := &s.conflicts[i]; c.ID == id {
			c.Open, c.State = false, kv.ByHand
		}
	}
}

// Replay implements gateway.Node.
func (s *Store) Replay(ctx context.Context, q kv.ReplayQuery) ([]kv.Replayed, error) {
	if _, ok := s.added(); !ok {
		return s.Engine.Replay(ctx, q)
	}
	conflicts, err := s.Conflicts(ctx, kv.OfTable(q.Table), kv.AtMost(q.Limit))
	if q.ID != "" {
		var one kv.Conflict
		one, err = s.Conflict(ctx, q.ID)
		conflicts = []kv.Conflict{one}
	}
	if err != nil {
		return nil, err
	}
	var out []kv.Replayed
	for _, c := range conflicts {
		out = append(out, kv.Replayed{
			ID: c.ID, Table: c.Table, Key: c.Key, Before: c.Outcome(),
			After: kv.Outcome{State: kv.Resolved, Verdict: "value", Value: []byte("new")}, Changed: c.Outcome().Verdict != "", Fuel: 7,
		})
	}
	return out, nil
}

// Shadow implements gateway.Node.
func (s *Store) Shadow(ctx context.Context, table string) (kv.ShadowReport, error) {
	return s.compare(s.Engine.Shadow(ctx, table))
}

// EndShadow implements gateway.Node.
func (s *Store) EndShadow(ctx context.Context, table string) (kv.ShadowReport, error) {
	return s.compare(s.Engine.EndShadow(ctx, table))
}

// compare replaces a shadow's report with one in which every conflict of AddConflict differs, if
// there are any.
func (s *Store) compare(r kv.ShadowReport, err error) (kv.ShadowReport, error) {
	conflicts, ok := s.added()
	if err != nil || !ok {
		return r, err
	}
	r = kv.ShadowReport{Table: r.Table, Handler: r.Handler}
	for _, c := range conflicts {
		r.Compared++
		r.Different++
		r.Differences = append(r.Differences, kv.Difference{
			ID: c.ID, Key: c.Key, Live: kv.Outcome{State: c.State, Verdict: c.Verdict, Reason: c.Reason}, Shadow: kv.Outcome{State: kv.Resolved, Verdict: "value", Value: []byte("\xffnew")}, Time: c.Time,
		})
	}
	return r, nil
}
