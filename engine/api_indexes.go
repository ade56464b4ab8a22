package engine

// The definitions of indexes. index.go describes their rows.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/jsonindex"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

var _ kv.Indexer = (*Engine)(nil)

var errUniqueIndex = fmt.Errorf("%w: an eventual table cannot have a unique index, because nodes accept writes without asking each other, "+
	"and two could accept the same value: leave out --unique, or use a table with --consistency strong", kv.ErrUnsupported)

// AddIndex defines an index in the whole cluster, and returns its build on this node; see
// [kv.Indexer]. If both sides of a network split change the index of one field, the later change wins.
func (e *Engine) AddIndex(ctx context.Context, table string, wanted kv.Index) (kv.Job, error) {
	if err := jsonindex.CheckField(wanted.Field); err != nil {
		return kv.Job{}, err
	}
	t, err := e.readable(ctx, table)
	if err != nil {
		return kv.Job{}, err
	}
	if err := cmp.Or(kinds.Of(t.options).Refuse(kinds.Indexes, t.name), checkIndex(wanted)); err != nil {
		return kv.Job{}, err
	}
	if err := e.shared.checkRoomForIndex(t, wanted); err != nil {
		return kv.Job{}, err
	}
	existed, err := e.defineIndex(ctx, t, wanted, kv.MaxIndexes)
	if err != nil {
		return kv.Job{}, err
	}
	x, exists := t.findIndex(wanted.Field)
	if !exists {
		return kv.Job{}, fmt.Errorf("%w: the index or its table was dropped at the same time", kv.ErrCancelled)
	}
	job := x.job(t, x.IsReady(), e.shared.info(t).Keys)
	job.Existed = existed
	return job, nil
}

// DropIndex removes an index from all nodes; see [kv.Indexer].
func (e *Engine) DropIndex(ctx context.Context, table, field string) error {
	t, err := e.readable(ctx, table)
	if err != nil {
		return err
	}
	stamp := e.shared.nextIndexStamp(table)
	return e.decide(ctx, catalogue.KeyOfIndex(table, field), func(held []replica.Version) ([]byte, error) {
		is := catalogue.IndexOf(e.shared.codec.Codec, held)
		if !is.Live || is.Epoch != t.epoch {
			return nil, cmp.Or(kinds.Of(t.options).Refuse(kinds.Indexes, t.name), jsonindex.NoIndex(field))
		}
		return e.shared.codec.Encode(catalogue.Index{Epoch: t.epoch, Stamp: max(stamp, is.Stamp+1)}), nil
	})
}

// SetIndexes adds and drops indexes until a table has the wanted ones. It is for an engine that mirrors
// the table of a cluster, which may have more than kv.MaxIndexes after a network split.
func (e *Engine) SetIndexes(ctx context.Context, table string, wanted []kv.Index) error {
	t, err := e.readable(ctx, table)
	if err != nil {
		return err
	}
	for _, x := range t.indexDefinitions() {
		if !slices.Contains(wanted, x) {
			err = cmp.Or(err, e.DropIndex(ctx, table, x.Field))
		}
	}
	return cmp.Or(err, e.addMissingIndexes(ctx, t, wanted))
}

// addMissingIndexes defines indexes, except on fields that have one. Lookups wait for their builds.
func (e *Engine) addMissingIndexes(ctx context.Context, t *table, wanted []kv.Index) error {
	for _, x := range wanted {
		if _, exists := t.findIndex(x.Field); exists {
			continue
		}
		if _, err := e.defineIndex(ctx, t, x, jsonindex.MaxMergedIndexes); err != nil {
			return fmt.Errorf("add the index on %q: %w", x.Field, err)
		}
	}
	return nil
}

// checkIndex refuses a definition that an eventual table cannot have.
func checkIndex(x kv.Index) error {
	if x.Unique {
		return errUniqueIndex
	}
	return nil
}

// defineIndex writes the record of an index, unless the table has that index or would have more than
// limit. Either way it waits until the connected members have the record.
func (e *Engine) defineIndex(ctx context.Context, t *table, wanted kv.Index, limit int) (existed bool, err error) {
	key, stamp := catalogue.KeyOfIndex(t.name, wanted.Field), e.shared.nextIndexStamp(t.name)
	err = e.decide(ctx, key, func(held []replica.Version) ([]byte, error) {
		is := catalogue.IndexOf(e.shared.codec.Codec, held)
		switch exists := is.Live && is.Epoch == t.epoch; {
		case is.Epoch > t.epoch:
			return nil, kv.ErrNoTable
		case exists && is.Each != wanted.Each:
			return nil, jsonindex.OtherIndex(kv.Index{Field: wanted.Field, Each: is.Each}, wanted)
		case exists:
			return nil, errUnchanged
		case len(t.indexes()) >= limit:
			return nil, jsonindex.ErrTooManyIndexes
		}
		return e.shared.codec.Encode(catalogue.IndexFact{Index: wanted, Stamp: max(stamp, is.Stamp+1)}.Record(t.epoch)), nil
	})
	if !errors.Is(err, errUnchanged) {
		return false, err
	}
	e.shared.report(e.shared.store.refresh([]string{key})...) // the call that wrote the record may not have got that far
	return true, e.awaitRecord(ctx, e.shared.store.recordDots(key)...)
}

// nextIndexStamp returns the stamp for a change of a table's indexes.
func (sh *sharedState) nextIndexStamp(table string) uint64 {
	_, latest := sh.store.indexedFields(table)
	return max(sh.unixMilli(), latest+1)
}

// indexedFields returns the fields for which a table's name has index records, and the latest stamp of those.
func (s *store) indexedFields(table string) (fields []string, latest uint64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.facts.IndexedFields(table)
}

// dropIndexes deletes the index records of a dropped table. Records of a later table of that name
// are kept.
func (sh *sharedState) dropIndexes(table string) {
	fields, _ := sh.store.indexedFields(table)
	fact, _ := sh.store.tableFact(table)
	for _, field := range fields {
		_, events, err := sh.decideCatalogue(catalogue.KeyOfIndex(table, field), sh.stamp(), func(held []replica.Version) ([]byte, error) {
			if catalogue.IndexOf(sh.codec.Codec, held).Epoch >= fact.Epoch {
				return nil, errUnchanged
			}
			return nil, nil
		})
		if !errors.Is(err, errUnchanged) {
			sh.reportWritten(events, err)
		}
	}
}

// replayIndexes adds the indexes that a table had on this node while it was standalone, except on
// fields for which the cluster has a record.
func (b *boot) replayIndexes(l *replaySet, was *table) {
	t, err := b.shared.store.table(was.name)
	all := l.facts.Indexes(was.name, was.epoch)
	if err != nil || len(all) == 0 {
		return
	}
	for _, x := range all {
		b.replayRecord(catalogue.KeyOfIndex(t.name, x.Field), func(held []replica.Version) ([]byte, error) {
			if catalogue.IndexOf(b.shared.codec.Codec, held).Epoch >= t.epoch {
				return nil, errUnchanged
			}
			return b.shared.codec.Encode(x.Record(t.epoch)), nil
		})
	}
}

// checkIndexes fails if the cluster cannot support the indexes of a table in a backup.
func (o *restoration) checkIndexes(indexes []kv.Index) (err error) {
	for _, x := range indexes {
		err = cmp.Or(err, checkIndex(x))
	}
	return err
}
