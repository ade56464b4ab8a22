package engine

// Content tables in the catalogue.
//
// To the engine a content table is an ordinary table with the option Copies, on which no handler
// runs. Its values are references, which package internal/features/content writes and follows. The option is
// part of the table's own record, so it arrives with the table and follows it through every rename,
// replay and move. Two further kinds of record hold the markers of references, which all tables of
// a cluster share, and each member's placement.

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/kv"
)

var (
	errContentClash = errors.New("this name was created both as a content table and as an ordinary one: " +
		"they are merged into a content table, which has no handler; check its keys and options")
	errBecameContent  = reword.As("the table has just become a content table: try again", kv.ErrNotReady)
	errContentDropped = fmt.Errorf("the content table was dropped meanwhile: %w", kv.ErrNoTable)
)

// routedTable is readable for a verb on keys. It fails if the name has passed to another kind of
// table since the call was routed, because references would then be taken for values, or values
// for references.
func (e *Engine) routedTable(ctx context.Context, name string) (*table, error) {
	t, err := e.readable(ctx, name)
	switch {
	case err != nil, !e.shared.store.hasContent(), t.hasReferences() == source.HasReferences(ctx):
		return t, err
	case t.hasReferences():
		return nil, errBecameContent
	}
	return nil, errContentDropped
}

// withContentStorage puts a content table on disk by default, because losing the references turns all
// chunks into garbage.
func (sh *sharedState) withContentStorage(o kv.TableOptions) kv.TableOptions {
	if !kinds.Has(o, kinds.References) {
		return o
	}
	if v := sh.published.Load(); o.Storage == "" && (v.hasDisk || len(v.membersWithDisks()) > 0) {
		o.Storage = kv.OnDisk
	}
	return o
}

// contentClashLocked returns an alarm if a content table was also created as an ordinary one.
func (s *store) contentClashLocked(name string, versions []replica.Version) []Event {
	fact := s.facts.Tables[name]
	for _, v := range versions {
		t, err := record.Decode[catalogue.Table](s.codec, v.Value)
		if err == nil && t.Live && t.Epoch == fact.Epoch && !kinds.Has(t.Options, kinds.References) && kinds.Has(fact.Options, kinds.References) {
			return []Event{{Kind: EventAlarm, Table: name, Err: errContentClash}}
		}
	}
	return nil
}

// admitReferences turns a table into a content table if it is about to get the keys of one. As
// after a network split, the two creations are siblings, and every member raises an alarm.
func (e *Engine) admitReferences(ctx context.Context, name string, from kv.TableOptions) error {
	if _, isContent := ContentSource(e).Options(name); isContent || !kinds.Has(from, kinds.References) {
		return nil
	}
	return e.writeRecord(ctx, func() (clock.Dot, []Event, error) {
		return e.shared.createRecord(name, func(held []replica.Version) ([]byte, error) { return e.shared.carriedCreation(held, from, true) })
	})
}

// hasContent reports whether the cluster is known to have, or to have had, a content table.
func (s *store) hasContent() bool { return s.isContentInUse.Load() }

func (s *store) noteContentLocked(isInUse bool) {
	if isInUse && !s.hasContent() {
		s.isContentInUse.Store(true)
		close(s.contentInUse)
	}
}

// becameContent reports whether t has merged with a content table since a reader looked it up. That
// reader would not hide the references.
func (s *store) becameContent(t *table) bool {
	return s.hasContent() && !t.hasReferences() && s.current(t).hasReferences()
}

// hasReference reports whether a conflict involves a reference. Its table may have been dropped.
func hasReference(c kv.Conflict) bool {
	is := func(v kv.Version) bool { return ref.Is(v.Value) }
	return slices.ContainsFunc(c.Versions, is) || c.Base != nil && is(*c.Base)
}

// registerPlacement writes this member's placement to the catalogue, unless it is there. The default
// needs no record.
func (m *membership) registerPlacement() {
	own := catalogue.Placement{Slots: m.shared.cfg.Placement.Slots, Weight: m.shared.cfg.Placement.Weight}
	if m.ownRecords().placement != own {
		_, events, err := m.shared.putCatalogue(catalogue.KeyPlacement+m.shared.cfg.Name, m.shared.codec.Encode(own), m.shared.stamp())
		m.shared.reportWritten(events, err)
	}
}

func (s *store) firstMarker() (m ref.Marker, isKnown bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, marker := range s.facts.Markers {
		if len(marker) == len(m) {
			return ref.Marker([]byte(marker)), true
		}
	}
	return m, false
}

func (s *store) hasMarker(m ref.Marker) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Contains(s.facts.Markers, string(m[:]))
}
