package engine

import (
	"context"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// The default storage.
//
// A node with a data directory stores a new table on disk, unless the table is a cache or somebody asks for memory.
// The options of a table in memory do not say why it is there: up to version 0.4.0 that was the default. So a request
// for memory is recorded in the catalogue, and the health check reports the tables in memory that have no such record.

// memoryChosen names that record, an Altered one that belongs to no option. Older members ignore it.
const memoryChosen = "memory-chosen"

// PreferDisk makes the disk the default storage of all tables but caches, if Config.Storage is empty.
func (c *Config) PreferDisk() { c.prefersDisk = true }

// storageOf returns the storage that a new table with these options gets. It is empty for a table that stays in memory
// although nobody has asked for that.
func (sh *sharedState) storageOf(o kv.TableOptions) kv.Storage {
	switch {
	case o.Storage != "":
		return o.Storage
	case sh.cfg.Storage != "":
		return sh.cfg.Storage
	case sh.cfg.prefersDisk && o.Evict == "":
		return kv.OnDisk
	}
	return ""
}

// recordMemoryChoices records which restored tables are meant to be in memory. One that 0.4.0 has backed up may have been in memory by default.
func (o *restoration) recordMemoryChoices(ctx context.Context) error {
	if o.release < level17 && o.asked.Storage != kv.InMemory {
		return nil
	}
	for _, name := range o.namesIn(whole) {
		if o.tables[name].Options.Storage != kv.InMemory {
			continue
		}
		if err := o.engine.markCreated(ctx, name, kv.TableOptions{Storage: kv.InMemory}, false); err != nil {
			return err
		}
	}
	return nil
}

// isVolatileByDefault reports whether a table loses its keys when all nodes stop, although nobody has chosen that.
func (sh *sharedState) isVolatileByDefault(t *table) bool {
	wasMoved := t.storageChange.Stamp != 0
	return kinds.IsVolatile(t.options) && !wasMoved && !sh.hasAltered(t, memoryChosen)
}
