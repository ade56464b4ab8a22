package tables

// Tables with the option WatchPrevious.
//
// Every write to such a table sets shard.Write.RecordsPrevious, and a watcher passes on what the
// change log has. Only the deletes of Tidy do not set it, since nobody watches a dropped table.

import (
	"slices"

	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// previousBatchBytes replaces batchBytes for such a table, so that the change log has room for all
// values that a batch deletes.
const previousBatchBytes = 4 << 20

// previousOf returns the value that a change replaced, or nil if it was not recorded.
func (r *record) previousOf(e shard.Entry) *kv.PreviousValue {
	p := e.Previous
	switch {
	case p == nil:
		return nil
	case p.IsAbsent || p.IsOmitted:
		return &kv.PreviousValue{Absent: p.IsAbsent, Omitted: p.IsOmitted}
	case r.hasManyValues():
		return &kv.PreviousValue{Values: slices.Collect(r.values(p.Value))}
	case r.hasTypedValues():
		text, valueType := displayRedis(p.Value)
		return &kv.PreviousValue{Value: text, Type: valueType}
	case p.Value == nil:
		return &kv.PreviousValue{Value: []byte{}}
	}
	return &kv.PreviousValue{Value: p.Value}
}

// HasWatchPrevious reports whether one of the tables has that option; see archive.Head.
func (b *Backup) HasWatchPrevious() bool {
	return slices.ContainsFunc(b.tables, func(t record) bool { return t.options.WatchPrevious })
}
