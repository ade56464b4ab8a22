// Package history keeps the edits of tables that have the option History, and answers for them: the list of a key's
// edits, the values of one, its undo, and the trash. Plans never read a history, so a gap in one cannot make nodes
// disagree.
//
// # Storing
//
// The engine passes each edit that it accepts or receives to the [Store], which adds an entry to the disk batch of that
// write. An entry has its base as a patch against a snapshot, which is an earlier whole value of
// the key, and its value as a patch against its base. No entry refers to another, so any can be removed (format.go).
// That of a rebased write also has the edit as its author has sent it (sent.go).
// Nothing stays in memory, except caches for the next edit (row_cache.go), for copying (attempt_cache.go) and for a
// continuous backup (recent.go).
//
// # Copying
//
// A node does not receive every edit. After an absence it gets only the ends of a run of edits, and after the loss of its
// disk only the current values. Each node therefore numbers its entries in a log. The others follow that log in the
// background, and fetch the entries that they lack (copy.go). A query does not wait for this: it asks all connected
// members, and merges their answers by the edits' IDs (query.go).
//
// A back end follows the same log, as the feed of edits (feed.go).
//
// # Removing
//
// An entry is obsolete once it is older than the table's period, or its key has expired, or its value is erased. Each node
// decides that by itself, for what it stores and for what a member sends, so a member that returns brings nothing back.
// Obsolete entries are hidden at once, and a sweep removes them (sweep.go). The sweep also applies the bounds on a table
// and on the prefixes of end users. The bound on a key applies as an entry is stored (trim.go). An erasure needs no
// sweep of the whole table (erased.go). An expiry that an end user has set makes nothing obsolete (expiry.go).
//
// # Undoing
//
// An undo is an ordinary edit whose write ID follows from that of the edit that it takes back. Two concurrent undos are
// thus attempts at one write, which a three-way table counts once. A later one finds the first in the history (undo.go).
// A bulk undo takes back many edits of one user (bulk.go). It replays each key's history without them (replay.go), and
// its ID says which they were (span.go). Undos with different IDs can thus take back the same edit. A redo allows for that
// (redo.go), and if two nodes have made them at once, the value is corrected when they meet (correct.go).
//
// Replays also give the version of a key at an edit (version.go), and the value that a removal has won against (removed.go,
// restore_edit.go). The IDs of the writes that save those say what they are (marked_id.go), and nodes take turns in making them
// (key_lock.go). All of these first upgrade their values to the shape of the table's plugin (shape.go, restore_shape.go).
package history
