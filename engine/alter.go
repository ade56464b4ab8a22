package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
)

// AlterTable gives a table other options in the whole cluster; zero fields of o stay as they are. A
// table cannot become another type, nor change whether it is replicated. When both sides of a split
// alter a table all changes hold, and of one option the later one. A table in memory has no sync.
// A handler that replaces another one has to be installed or built in: ErrNoPlugin.
//
// With storage OnDisk it returns once every connected member with a disc has the table there, which
// takes as long as writing it does. Meanwhile the table serves as one in memory, and its options say
// so. After ErrNotAcknowledged the change goes on, and the same call waits for it again.
func (e *Engine) AlterTable(ctx context.Context, name string, o TableOptions) (TableInfo, error) {
	t, err := e.readable(ctx, name)
	if err != nil {
		return TableInfo{}, err
	}
	wanted, err := altered(t.options, o, name)
	if err != nil {
		return TableInfo{}, err
	}
	if err := e.core.checkDisksForAlter(t, o.Storage); err != nil {
		return TableInfo{}, err
	}
	changes := catalogue.Differences(t.options, wanted)
	awaitsDisk := o.Storage == OnDisk && (t.needsStorageChange(OnDisk) || t.storageChange.Stamp != 0)
	if len(changes) == 0 && !t.needsStorageChange(o.Storage) && !awaitsDisk && !e.core.store.hasOtherHandler(t, o.Handler) {
		return e.Table(ctx, name)
	}
	if err := e.prepareAltered(ctx, t, o); err != nil {
		return TableInfo{}, err
	}
	if err = e.writeAltered(ctx, t, changes, o.Storage); err == nil && awaitsDisk {
		err = e.awaitOnDisk(ctx, t)
	}
	if err == nil && o.Handler != "" {
		err = e.upgradeBuiltin(ctx, e.core.store.current(t))
	}
	if err != nil {
		return TableInfo{}, err
	}
	return e.Table(ctx, name)
}

// prepareAltered refuses options that the cluster cannot have, and brings in the handler that they name, or puts it in force.
func (e *Engine) prepareAltered(ctx context.Context, t *table, o TableOptions) error {
	if err := e.core.requireReleaseFour("options that change"); err != nil {
		return err
	}
	if o.Local = t.options.Local; o.Storage == OnDisk {
		if _, err := e.core.resolveStorage(o, "leave the table as it is"); err != nil {
			return err
		}
	}
	if !e.core.store.hasOtherHandler(t, o.Handler) {
		return e.installBuiltin(ctx, o.Handler)
	}
	if _, err := e.Activate(ctx, t.name, o.Handler); err != nil {
		return fmt.Errorf("replace the handler by %s ('kvnode plugin disable' lets none judge): %w", o.Handler, err)
	}
	return nil
}

// hasOtherHandler says whether a handler is wanted, and another one is in force or this one disabled.
// The option alone would not replace one that was activated.
func (s *store) hasOtherHandler(t *table, wanted string) bool {
	rec, ok := s.handler(t)
	return wanted != "" && ok && (rec.Plugin != wanted || rec.Disabled)
}

// altered are the options of a table once those are changed that o names.
func altered(is, o TableOptions, name string) (TableOptions, error) {
	is.Storage = cmp.Or(o.Storage, is.Storage, InMemory)
	switch {
	case o.Type != "" && o.Type != is.Type:
		return is, fmt.Errorf("%w: type %q: it stays what it was created with, %s: create another table, and copy the entries there", ErrBadOption, o.Type, is.Type)
	case o.Local && !is.Local:
		return is, fmt.Errorf("%w: a table that is replicated stays so: create another one", ErrBadOption)
	case is.Storage == InMemory:
		is.Sync = ""
	}
	is.Ack, is.Unresolved, is.Deletes = cmp.Or(o.Ack, is.Ack), cmp.Or(o.Unresolved, is.Unresolved), cmp.Or(o.Deletes, is.Deletes)
	is.Handler, is.Sync = cmp.Or(o.Handler, is.Handler), cmp.Or(o.Sync, is.Sync)
	is.Order, is.TTL = cmp.Or(o.Order, is.Order), cmp.Or(o.TTL, is.TTL)
	wanted, err := normalise(is, name)
	return withoutDefaults(wanted), err
}

// writeAltered writes a record for each option that changes, and waits until the connected members have them.
func (e *Engine) writeAltered(ctx context.Context, t *table, changes map[string]string, to Storage) error {
	var dots []waitDot
	for _, option := range slices.Sorted(maps.Keys(changes)) {
		rec := e.core.codec.Encode(catalogue.Altered{Epoch: t.epoch, Value: changes[option]})
		dot, events, err := e.core.putCatalogue(catalogue.KeyOfAltered(t.name, option), rec, e.core.stamp())
		if err != nil {
			return fmt.Errorf("alter %s: %w", option, err)
		}
		e.core.report(events...)
		dots = append(dots, waitDot{p: e.core.store.catalogue, dot: dot})
	}
	if t.needsStorageChange(to) {
		dot, events, err := e.core.beginStorageChange(t, to)
		if err != nil {
			return fmt.Errorf("alter storage: %w", err)
		}
		e.core.report(events...)
		dots = append(dots, waitDot{p: e.core.store.catalogue, dot: dot})
	}
	return e.awaitRecord(ctx, dots...)
}

// dropAltered deletes what is known of the options of a table that is gone. Records of a later table of that name stay.
func (en *env) dropAltered(table string) {
	en.store.mu.RLock()
	keys := en.store.facts.AlteredKeys(table)
	epoch := en.store.facts.Tables[table].Epoch
	en.store.mu.RUnlock()
	for _, key := range keys {
		_, events, err := en.decideCatalogue(key, en.stamp(), func(held []replica.Version) ([]byte, error) {
			if catalogue.AlteredEpoch(en.codec.Codec, held) >= epoch {
				return nil, errUnchanged
			}
			return nil, nil
		})
		if !errors.Is(err, errUnchanged) {
			en.reportWritten(events, err)
		}
	}
}
