// Package journal stores the entries of a node's conflict journal that must last: in files if the node
// has a data directory, and otherwise in memory.
//
// The engine has the latest conflicts in memory, and updates them as verdicts arrive. It adds a copy here
// at once if a merge had overlaps, and at a limited rate otherwise. A copy is immutable, except for how
// its conflict ended. A later one with the same ID replaces it, unless it has a lower Rank.
//
// Entries are appended to segments. A segment is a file with the entries of one table, either all with
// overlaps or all without. Space is freed by deleting whole segments: those of a dropped table, those that
// are too old, and the oldest beyond the bound, of which those with overlaps go last. A segment is rewritten only
// to erase entries. Only the Head of each entry stays in memory, and that index is bounded too.
//
// Add returns once the operating system has the entry, which then survives a crash of the process. Sync
// makes it survive a loss of power.
//
// No failure of the disk reaches the caller. An entry with overlaps that cannot be written stays in memory,
// and is written later. A process never appends to the segments of an earlier one, and damage costs only
// the entries that it touches.
//
// log.go has the index, segment.go the files, loss.go what is evicted or cannot be written, erase.go the
// rewriting, owners.go the shares of end users, size.go the bounds on what is read, and
// format.go and delta.go the encoding.
package journal
