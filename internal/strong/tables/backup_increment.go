package tables

// The strong tables in an increment of a continuous backup; see package increment.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/internal/strong/shard"
)

const (
	// maxChangedBytes bounds the list of changed keys, each of which counts changedKeyBytes more than its length. Beyond
	// it, the tables are saved whole.
	maxChangedBytes = 16 << 20
	changedKeyBytes = 48
)

// WriteIncrement writes the tables, with the keys that have changed.
func (b *Backup) WriteIncrement(ctx context.Context, to *increment.Writer) error {
	changed, err := b.changedKeys(shard.Version(to.Request.Since.StrongVersion))
	if err != nil {
		return err
	}
	to.Summary.Position.StrongOrigin, to.Summary.Position.StrongVersion = b.view.Origin(), uint64(b.view.Version())
	for _, t := range b.tables {
		about := increment.Table{Definition: *t.archived(), Kind: increment.Strong}
		about.ID = fmt.Sprintf("%d/%d/%d/%d", about.Kind, b.view.Origin(), t.rows(), t.shardsID)
		_, isKnown := to.Since(t.name, about.ID)
		about.IsWhole = !isKnown || changed == nil
		if t.hasShards() { // each shard has a log of its own, which ends when it is split or merged
			about.IsWhole = !isKnown
			to.Summary.OnlyInFull = append(to.Summary.OnlyInFull, t.name)
		}
		switch err = to.BeginTable(about, increment.TablePosition{}); {
		case err != nil:
		case about.IsWhole:
			err = b.writeAllRows(ctx, to, t)
		default:
			err = b.writeRows(to, t, changed[t.rows()])
		}
		if err != nil {
			return fmt.Errorf("back up table %s: %w", t.name, err)
		}
	}
	return nil
}

// changedKeys returns the keys that have changed after a version, or nil if they are unknown or too many.
func (b *Backup) changedKeys(after shard.Version) (map[shard.Table]map[string]bool, error) {
	if after == 0 || after > b.view.Version() {
		return nil, nil
	}
	changed, size := map[shard.Table]map[string]bool{}, 0
	for _, t := range b.tables {
		changed[t.rows()] = map[string]bool{}
	}
	err := b.view.Changes(after, func(e shard.Entry) bool {
		if keys := changed[e.Key.Table()]; keys != nil && !keys[e.Key.Name()] {
			keys[e.Key.Name()] = true
			size += len(e.Key.Name()) + changedKeyBytes
		}
		return size <= maxChangedBytes
	})
	if errors.Is(err, shard.ErrCompacted) || size > maxChangedBytes {
		return nil, nil
	}
	return changed, err
}

func (b *Backup) writeAllRows(ctx context.Context, to *increment.Writer, t record) (err error) {
	unreadable := b.store.eachRow(ctx, b.view, t, func(e shard.Entry) bool {
		err = cmp.Or(ctx.Err(), to.WriteEntry(e.Key.Name(), b.archivedRow(e)))
		return err == nil
	})
	return cmp.Or(unreadable, err)
}

func (b *Backup) writeRows(to *increment.Writer, t record, keys map[string]bool) error {
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		e, err := b.view.Get(t.rows().Key(key))
		switch {
		case err != nil:
		case e.Version == 0:
			err = to.WriteEntry(key, nil)
		default:
			err = to.WriteEntry(key, b.archivedRow(e))
		}
		if err != nil {
			return err
		}
	}
	return nil
}
