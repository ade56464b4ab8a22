package tables

import (
	"cmp"
	"context"
	"slices"

	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
)

// Backup is a snapshot of some tables, all at one version. The caller must close it. The rows of
// sharded tables are read only by Write, shard by shard.
type Backup struct {
	store  *Store
	view   *shard.View
	tables []record
}

// Backup takes a snapshot of the named tables that exist, or of all tables if none are named.
func (s *Store) Backup(ctx context.Context, named []string) (*Backup, error) {
	view, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	all, err := s.directory.records(view)
	if err != nil {
		view.Close()
		return nil, err
	}
	isLeftOut := func(r record) bool { return len(named) > 0 && !slices.Contains(named, r.name) }
	return &Backup{store: s, view: view, tables: slices.DeleteFunc(all, isLeftOut)}, nil
}

// Names returns the sorted names of the tables.
func (b *Backup) Names() []string { return namesOf(b.tables) }

// Write writes the tables and their keys to an archive.
func (b *Backup) Write(ctx context.Context, to *archive.Writer) error {
	for _, t := range b.tables {
		if err := b.writeTable(ctx, to, t); err != nil {
			return err
		}
	}
	return nil
}

// HasIndexesOrBags reports whether one of the tables has an index or is a bag; see archive.Head.
func (b *Backup) HasIndexesOrBags() bool {
	return slices.ContainsFunc(b.tables, func(t record) bool { return t.archived().HasIndexesOrIsBag() })
}

// archived returns a table's record in a backup. It has the indexes that are ready, since the build
// of any other may yet fail.
func (r *record) archived() *archive.Table {
	t := &archive.Table{Name: r.name, Options: r.options}
	for _, x := range r.indexes {
		switch {
		case !x.isReady:
		case x.Each:
			t.OptionalIndexes = append(t.OptionalIndexes, x.Index)
		default:
			t.Indexes = append(t.Indexes, x.Index)
		}
	}
	return t
}

// Close releases the snapshot.
func (b *Backup) Close() { b.view.Close() }

func (b *Backup) writeTable(ctx context.Context, to *archive.Writer, t record) error {
	err := to.Write(archive.Record{Consistent: t.archived()})
	if err != nil {
		return err
	}
	unreadable := b.store.eachRow(ctx, b.view, t, func(e shard.Entry) bool {
		err = cmp.Or(ctx.Err(), to.Write(archive.Record{Row: b.archivedRow(e)}))
		return err == nil
	})
	return cmp.Or(unreadable, err)
}

func (b *Backup) archivedRow(e shard.Entry) *archive.Entry {
	v := archive.Version{Value: e.Value}
	if e.Ends != 0 {
		_, end := b.store.expiryOf(e.Ends)
		v.Expires = end.UnixMilli()
	}
	return &archive.Entry{Key: []byte(e.Key.Name()), Versions: []archive.Version{v}}
}

// eachRow visits the rows of a table in a view of the data shard, or those in its own shards.
func (s *Store) eachRow(ctx context.Context, view *shard.View, r record, visit func(shard.Entry) bool) error {
	if !r.hasShards() {
		return view.Scan(r.rows().Span(), store.Ascending, visit)
	}
	t, err := s.shardedTable(ctx, r)
	if err != nil {
		return err
	}
	return (&walk{shardedTable: t, allowsCeded: true}).eachRow(ctx, func(_ *record, e shard.Entry) bool { return visit(e) })
}
