package tables

// The strong tables as the feed of read replicas sees them; see package internal/sync/feed. A table's ID
// there is the number under which its rows are stored, so a transform changes it. Internal and hidden
// tables have no record, and are therefore never visited. A sharded table has no rows here, but is
// listed, so that replicas forward its requests instead of taking it for absent. So is a Redis table.

import (
	"context"
	"errors"
	"time"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

// FeedView returns the current state of the local replica. It fails if there is none yet.
func (s *Store) FeedView(ctx context.Context) (feed.StrongView, error) {
	reply := s.clock.Call(ctx, strong.Call{Shard: strong.Data, Timeout: strong.DefaultTimeout, Read: strong.Read{Local: true}})
	if reply.Err != nil {
		return nil, reply.Err
	}
	records, err := s.directory.records(reply.View)
	if err != nil {
		reply.View.Close()
		return nil, err
	}
	v := &feedView{store: s, view: reply.View, tables: make([]feed.Table, len(records)), restoredAt: map[uint64]shard.Version{}}
	v.state = feed.StrongState{Time: feedTime(reply.Time), Staleness: min(reply.Staleness, kv.Forever)}
	v.state.History, v.state.Version = v.view.Origin(), uint64(v.view.Version())
	for i, r := range records {
		v.tables[i] = feed.Table{Name: r.name, ID: uint64(r.rows()), Options: r.options}
		v.tables[i].Options.Consistency = kv.Strong
		if r.restoredAt != 0 {
			v.restoredAt[uint64(r.rows())] = r.restoredAt
		}
	}
	return v, nil
}

func feedTime(t shard.Time) time.Time { return time.Unix(0, int64(t)).UTC() }

// feedView implements feed.StrongView.
type feedView struct {
	store  *Store
	view   *shard.View
	state  feed.StrongState
	tables []feed.Table
	entry  kv.Entry // the one that is being visited
	// restoredAt has that field of the layouts, by table ID.
	restoredAt map[uint64]shard.Version
}

func (v *feedView) State() feed.StrongState { return v.state }

func (v *feedView) Tables() []feed.Table { return v.tables }

func (v *feedView) Close() { v.view.Close() }

func (v *feedView) Changes(after uint64, tables map[uint64]feed.Table, visit func(table, version uint64, e *kv.Entry) bool) error {
	isDiscarded := false
	err := v.view.Changes(shard.Version(after), func(e shard.Entry) bool {
		t, ok := tables[uint64(e.Key.Table())]
		if !ok || kinds.Has(t.Options, kinds.TypedValues) {
			return true
		}
		isDiscarded = e.Fate == shard.Discarded
		return !isDiscarded && visit(t.ID, uint64(e.Version), v.entryOf(t, e))
	})
	if isDiscarded || errors.Is(err, shard.ErrCompacted) {
		return feed.ErrCannotResume
	}
	return err
}

func (v *feedView) Scan(t feed.Table, visit func(*kv.Entry) bool) error {
	return v.view.Scan(shard.Table(t.ID).Span(), store.Ascending, func(e shard.Entry) bool { return visit(v.entryOf(t, e)) })
}

func (v *feedView) Get(t feed.Table, key string) (kv.Entry, error) {
	e, err := v.view.Get(shard.Table(t.ID).Key(key))
	if err != nil {
		return kv.Entry{}, err
	}
	return *v.entryOf(t, e), nil
}

// entryOf converts a row. Its expiry time stays in the shard's time, which is the same on all nodes.
func (v *feedView) entryOf(t feed.Table, e shard.Entry) *kv.Entry {
	r := (&record{options: t.Options, restoredAt: v.restoredAt[t.ID]}).row(e, e.Fate == shard.Stored)
	r.Ends = 0
	if v.entry = v.store.entry(r); r.exists && e.Ends != 0 {
		v.entry.Expires = feedTime(e.Ends)
		v.entry.Siblings[0].Expires = v.entry.Expires
	}
	return &v.entry
}
