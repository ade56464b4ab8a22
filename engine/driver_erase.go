package engine

import "github.com/kvnode/kvnode/internal/model/erasure"

// LatestErasure returns the time of the latest mark that the node has for a key of a replicated table, or 0.
func (d *Driver) LatestErasure(table, key string) int64 {
	return int64(d.engine.shared.store.marks.Lookup(table, key).Latest)
}

// MarkErased writes the mark that Engine.EraseTable leaves of an empty replicated table. The table need not exist yet.
func (d *Driver) MarkErased(table string) error {
	sh := d.engine.shared
	mark := erasure.Record{Time: sh.erasureTime(), Scope: sh.store.marks.Scope()}
	_, events, err := sh.putMarks(table, []erasure.Named{{Name: erasure.OfPrefix(""), Record: mark}})
	sh.report(events...)
	return err
}
