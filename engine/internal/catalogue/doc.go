// Package catalogue defines the metadata of a cluster: its tables, conflict handlers, plugins,
// members and retired actors.
//
// The metadata is not agreed by consensus. It lives in a built-in eventual table, the catalogue,
// which every node replicates like any other, so both sides of a network split can write the same
// record and produce siblings. Each kind of record therefore has a fixed rule that picks or merges
// one answer from its siblings: [TableOf], [HandlersOf], [PluginOf], [RetirementOf] and so on. The
// rules depend only on the siblings, so nodes with the same records reach the same result in
// whatever order they received them.
//
// Package engine passes each changed key to [Facts.Learn] and reads the outcome from [Facts]. This
// package never writes a record, takes a lock or reads the time.
//
// Records are CBOR arrays (see package record), so their fields cannot be added, removed or
// reordered: a node ignores a record that it cannot decode, assuming that a newer release wrote it.
// New information gets a new key prefix.
package catalogue
