// Package disk is a durable, ordered key-value map in a directory, written in atomic batches. It
// wraps Pebble, which no other package imports, and does not interpret keys or values.
//
// # Guarantees
//
// After a crash the store contains a prefix of all commits, which includes at least the last synced
// one. Whatever the disk does, no call kills the process, returns a wrong value, or reports a write
// as durable that is not. Pebble alone does not give all of that, so this package adds:
//
//   - Fail-stop writes (failstop.go). After the first failed write nothing more reaches the disk,
//     and commits return [ErrFailed] until the store is reopened.
//   - Detection of corruption that Pebble would mistake for a torn write, in the write-ahead log
//     (wal.go) and in the manifest (manifest.go). It is reported as a [Damage].
//   - Reads that skip corrupt blocks and say which keys were lost (read.go, blocks.go).
//   - A reserve of free space (space.go), below which commits return [ErrFull] instead of failing
//     the store.
//   - Background compaction after deletions (reclaim.go), so that an idle store shrinks too.
//
// store.go opens and closes a store, and directory.go locks its directory and checks its format.
// commit.go is the write path, with group commit. view.go has snapshots, and queue.go the special
// handling of a key range that is used as a log. blobs.go keeps large values out of compactions.
package disk

// Design decisions.
//
// Why are large log entries in separate files?
//
// Pebble copies data on every compaction, and a Raft log is large, rarely read and soon deleted. Values in blob
// files are written only once more after Pebble's own log. They are also evicted from the page cache, because
// allocating fresh pages costs more than the write. Rejected: our own log file, which would save that write but
// need a second, coordinated crash recovery.
//
// For a similar reason, the change log refers to values in the Raft log, and copies them only when an entry is
// deleted or a snapshot is taken. Rejected: keeping entries for as long as they are referenced, since rejected
// commits would fill the disk.
//
// Why is the write-ahead log padded with zeros?
//
// Syncing a file that has grown also writes its length. With 128 KiB of zeros ahead, a small commit takes two disk
// requests instead of three. Pebble gets the same effect by recycling logs, but only after it has filled its
// buffers.
