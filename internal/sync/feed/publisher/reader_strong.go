package publisher

import (
	"slices"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

// unsplitFactor times the size limit bounds a batch that cannot be split; see readChanges.
const unsplitFactor = 4

// strongReader reads all strong tables from their one log, so that a batch ends between transactions.
// It reads a view to its end, in several steps if necessary, and only then adopts the view's tables.
type strongReader struct {
	source feed.Source
	limit  int
	sent   *sentValues
	// view is being read, or is nil. It was taken in the step viewStep.
	view     feed.StrongView
	viewStep uint64

	// state is that after the sections so far, or nil while the core has no replica.
	state    *feed.StrongState
	complete uint64
	// tables and pending list the selected tables, and names has the names of both.
	tables  []feed.Table
	pending []string
	names   map[string]bool
}

func (r *strongReader) close() {
	if r.view != nil {
		r.view.Close()
		r.view = nil
	}
}

// read adds the sections of the next transactions.
func (r *strongReader) read(step uint64, selected *selector, b *batch) {
	var pending []string
	if r.view == nil {
		r.view, pending = r.source.Strong()
		r.viewStep = step
	}
	isDone, err := r.readChanges(b)
	switch {
	case err != nil:
		for _, t := range r.tables {
			b.lost = append(b.lost, t.Name)
		}
	case !isDone:
		b.isFull = true
		return
	}
	r.adopt(selected, pending)
}

// adopt takes over the state and the tables of the view, and closes it.
func (r *strongReader) adopt(selected *selector, pending []string) {
	defer r.close()
	r.state, r.complete, r.tables, r.pending, r.names = nil, r.viewStep, r.tables[:0], nil, map[string]bool{}
	for _, name := range pending {
		if selected.has(name) {
			r.pending, r.names[name] = append(r.pending, name), true
		}
	}
	if r.view == nil {
		return
	}
	r.state = new(r.view.State())
	for _, t := range r.view.Tables() {
		if selected.has(t.Name) {
			r.tables, r.names[t.Name] = append(r.tables, t), true
		}
	}
}

// readChanges adds whole transactions up to the size limit, and reports whether it has reached the
// view's version.
//
// If the view lacks one of the tables, the batch cannot be split: a replica would show that table
// together with transactions from after its drop or transform.
func (r *strongReader) readChanges(b *batch) (isDone bool, err error) {
	if len(r.tables) == 0 {
		return true, nil
	}
	if r.view == nil {
		return false, feed.ErrCannotResume
	}
	end := r.view.State()
	if end.History != r.state.History || end.Version < r.state.Version {
		return false, feed.ErrCannotResume
	}
	kept, limit := r.keptTables(), r.limit
	canSplit := len(kept) == len(r.tables)
	if !canSplit {
		limit *= unsplitFactor
	}
	sections, reached, err := r.encodeTransactions(kept, limit)
	if isDone = reached == end.Version; err != nil || !isDone && !canSplit {
		return false, feed.ErrCannotResume
	}
	for _, t := range r.tables {
		if s, ok := sections[t.ID]; ok {
			b.add(newSection(t, slices.Clone(feed.EndSection(s.encoded, "")), s.changes, s.patcher.entries))
		}
	}
	r.state = &feed.StrongState{History: end.History, Version: reached, Time: end.Time, Staleness: r.state.Staleness}
	return isDone, nil
}

// keptTables returns those of the tables that the view still has, by ID.
func (r *strongReader) keptTables() map[uint64]feed.Table {
	inView := map[uint64]bool{}
	for _, t := range r.view.Tables() {
		inView[t.ID] = true
	}
	kept := map[uint64]feed.Table{}
	for _, t := range r.tables {
		if inView[t.ID] {
			kept[t.ID] = t
		}
	}
	return kept
}

// unfinishedSection is a section that is being encoded.
type unfinishedSection struct {
	encoded []byte
	changes uint64
	patcher patcher
}

// encodeTransactions encodes the next changes of the view, and stops before the first transaction
// that would begin beyond the limit. It returns unfinished sections by table ID, and the version that
// they reach.
func (r *strongReader) encodeTransactions(tables map[uint64]feed.Table, limit int) (sections map[uint64]unfinishedSection, reached uint64, err error) {
	view, after, end := r.view, r.state.Version, r.view.State()
	sections, reached = map[uint64]unfinishedSection{}, end.Version
	bytes, current := 0, after
	err = view.Changes(after, tables, func(table, version uint64, e *kv.Entry) bool {
		if version != current && bytes >= limit {
			reached = current
			return false
		}
		s, ok := sections[table]
		if !ok {
			s.encoded = feed.StartSection(nil, feed.Live, tables[table].Name)
			s.patcher = patcher{sent: r.sent, table: identityOf(tables[table]), now: end.Time}
		}
		start := len(s.encoded)
		s.encoded, s.changes = feed.AppendEntry(s.encoded, e), s.changes+1
		s.patcher.add(e, byteRange{start, len(s.encoded)})
		sections[table], bytes, current = s, bytes+len(s.encoded)-start, version
		return true
	})
	return sections, reached, err
}
