package owned

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// ErrPutOrDelete refuses a write that the owner would undo. The engine returns it for every
// ordinary write to an owned table, and the node then passes puts and deletes to its [Owner].
var ErrPutOrDelete = kinds.Owned.Refuse(kinds.Update, "")

// Table identifies an owned table.
type Table struct {
	Name string
	// ID changes when the table is created again.
	ID uint64
	// Grace is kv.Forever for a table without cleanup.
	Grace time.Duration
}

// Store gives access to the owned tables, without checking ownership. It must be safe for
// concurrent use.
type Store interface {
	// Tables lists the owned tables that have a local copy. It does not block, and fails if it cannot
	// tell.
	Tables() ([]Table, error)
	// Version returns a comparable value that changes whenever the local copy of a table does.
	Version(t Table) any
	// Scan visits the entries of the local copy in key order, until visit returns false.
	Scan(ctx context.Context, t Table, q kv.Query, visit func(kv.Entry) bool) error
	// Write fails if the table is no longer owned. After any error but kv.ErrNotAcknowledged,
	// nothing was written.
	Write(ctx context.Context, t Table, w Write) (kv.Written, error)
}

// Write is a batch of puts, or one of deletes.
type Write struct {
	// Rows have only keys if IsDelete is set.
	Rows     []kv.KV
	IsDelete bool
	Options  kv.WriteOptions
}

// Put returns the write for the arguments of kv.Store.Put.
func Put(kvs []kv.KV, opts ...kv.WriteOption) Write {
	return Write{Rows: slices.Clone(kvs), Options: kv.GatherOptions(opts...)}
}

// Delete returns the write for the arguments of kv.Store.Delete.
func Delete(keys []string, opts ...kv.WriteOption) Write {
	w := Write{Rows: make([]kv.KV, len(keys)), IsDelete: true, Options: kv.GatherOptions(opts...)}
	for i, key := range keys {
		w.Rows[i].Key = key
	}
	return w
}

// Keys returns the keys of the rows.
func (w Write) Keys() []string {
	keys := make([]string, len(w.Rows))
	for i, row := range w.Rows {
		keys[i] = row.Key
	}
	return keys
}

// Check returns the reason why an owner may not make the write. It includes the checks of a core,
// because a replica without a core must not keep a row that it can never deliver.
func (w Write) Check(owner string) error {
	switch {
	case w.hasConditionOrExpiry():
		return ErrPutOrDelete
	case !tablerules.IsName(owner):
		return fmt.Errorf("%w: a replica named %.64q cannot own keys: give it a name of letters, digits, '-', '_' or '.'", kv.ErrNotOwner, owner)
	case len(w.Rows) > kv.MaxBatch:
		return &backend.BatchTooLargeError{Size: len(w.Rows), Limit: kv.MaxBatch, Unit: "keys"}
	}
	for _, row := range w.Rows {
		if err := checkRow(owner, row); err != nil {
			return err
		}
	}
	return tablerules.CheckAck(w.Options.Ack)
}

func (w Write) hasConditionOrExpiry() bool {
	o := w.Options
	return o.Context != "" || o.Unchanged || o.Exists != nil || o.TTL != nil && *o.TTL != kv.Forever
}

func checkRow(owner string, row kv.KV) error {
	switch {
	case len(row.Siblings) > 0 || len(row.Values) > 0 || !row.Expires.IsZero():
		return ErrPutOrDelete
	case len(row.Value) > kv.MaxValueBytes:
		return fmt.Errorf("%w; key %.64q has %d bytes", kv.ErrValueTooLarge, row.Key, len(row.Value))
	case !strings.HasPrefix(row.Key, prefixOf(owner)):
		return fmt.Errorf("%w: %s writes only keys that start with %q: add that prefix to %.64q, or write it at its owner",
			kv.ErrNotOwner, owner, prefixOf(owner), row.Key)
	}
	return tablerules.CheckKey(row.Key)
}

func prefixOf(owner string) string { return owner + "/" }

// Find returns the owned table of a name from the result of [Store.Tables].
func Find(tables []Table, name string) (Table, error) {
	i := slices.IndexFunc(tables, func(t Table) bool { return t.Name == name })
	if i < 0 {
		return Table{}, fmt.Errorf("%w: there is no owned table %.128q: see 'kvnode table ls'", kv.ErrNotOwner, name)
	}
	return tables[i], nil
}
