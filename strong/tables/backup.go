package tables

import (
	"cmp"
	"context"
	"slices"

	"github.com/kvnode/kvnode/kv/archive"
	"github.com/kvnode/kvnode/strong/shard"
	"github.com/kvnode/kvnode/strong/store"
)

// Backup is a snapshot of some tables, all at one version. The caller must close it.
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

// Close releases the snapshot.
func (b *Backup) Close() { b.view.Close() }

func (b *Backup) writeTable(ctx context.Context, to *archive.Writer, t record) error {
	err := to.Write(archive.Record{Consistent: &archive.Table{Name: t.name, Options: t.options}})
	if err != nil {
		return err
	}
	unreadable := b.view.Scan(t.number.Span(), store.Ascending, func(e shard.Entry) bool {
		v := archive.Version{Value: e.Value}
		if e.Ends != 0 {
			_, end := b.store.expiryOf(e.Ends)
			v.Expires = end.UnixMilli()
		}
		err = cmp.Or(ctx.Err(), to.Write(archive.Record{Row: &archive.Entry{Key: []byte(e.Key.Name()), Versions: []archive.Version{v}}}))
		return err == nil
	})
	return cmp.Or(unreadable, err)
}
