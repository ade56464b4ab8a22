package tables

import "slices"

// HasShards reports whether one of the tables is sharded; see archive.Head.
func (b *Backup) HasShards() bool {
	return slices.ContainsFunc(b.tables, func(t record) bool { return t.hasShards() })
}

// HasRedisTables reports whether one of the tables is a Redis table; see archive.Head.
func (b *Backup) HasRedisTables() bool {
	return slices.ContainsFunc(b.tables, func(t record) bool { return t.hasTypedValues() })
}

// HasEachIndexes reports whether one of the tables has an index with kv.Index.Each; see
// archive.Head.HasOptionalIndexes.
func (b *Backup) HasEachIndexes() bool {
	return slices.ContainsFunc(b.tables, func(t record) bool { return len(t.archived().OptionalIndexes) > 0 })
}
