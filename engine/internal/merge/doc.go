// Package merge is the bookkeeping of three-way tables, in which every read-modify-write counts
// exactly once, through any number of merges. It is a pure state machine: it has no locks, reads no
// clock and does no I/O. Package replica owns one [Store] for each partition.
//
// # Records and plans
//
// Each write has a [Record], which says what its client had read: the versions (parents), their
// merged value (base), and the version vector of that read (past). A record can outlive its version.
//
// A read of siblings replays edits, as git rebase does. The [Plan] begins with the sibling whose
// client read most recently, which lacks the fewest edits. It then applies each edit that the result
// lacks, parents first, as handler(result, edit, base of the edit). At each call, the edits that the
// result shares with the edit are exactly those in its base. A plan depends only on the records, so
// all nodes compute the same result for the same siblings. If a record is missing there is no plan:
// collection can withhold a result, but never change it. Only if no member has the record may a plan
// begin with another sibling; see plan_fallback.go. The one other exception is in plan_lost.go.
//
// # Notes
//
// The order of a plan is not the order in which people made their edits. So a version can carry [Notes]: field stamps,
// with which a handler lets the newer change of each field win, and a role for a delete that is taken back.
//
// # Collection
//
// A record is shared once it is causally stable among the members that are present. The node then
// notes the newest timestamp among the writes that had not seen it. Any version with a later
// timestamp was written by a node that had the record, so a write whose client read such a version
// has seen it too. The record is then said to precede that write.
//
//  1. A record is dropped once it precedes one that precedes the highest sibling. Every future plan
//     begins with a version that contains it.
//  2. A sole version loses all records once it and they are causally stable among all members. If
//     it gets a sibling later, it is given a placeholder record, with which a plan can begin.
//
// # Runs
//
// An absent member lacks every new edit, and keeping them all would exhaust any bound. The edits
// that are made during one [View] therefore form a run, of which only the ends are kept, and the
// last write of each device. A plan applies a run in one call, handler(result, end, start). A run
// starts at an edit that was made in the view and had seen everything from before it. Absent members
// then have neither that edit nor anything that it lacks.
//
// # Patches
//
// The large values of records and of overwritten versions are stored as patches (patches.go, overwritten.go). No result
// depends on that, and only whole values leave the package.
//
// # Backups
//
// A backup has the plan of an unresolved key, from which a restore makes new records (saved.go).
//
// # Expiry
//
// The caller may say that some parents of a write had expired. A plan then leaves out the edits that led
// only to those. A run in which the whole key has expired is applied as handler(result, end, absent),
// without its start.
//
// # Retries
//
// Equal siblings do not collapse, so a repeated put would count twice. A write may carry an [ID].
// Each node logs the IDs that it sees (id_log.go), and does not apply a write whose ID it has logged. A retry
// that overtakes the first attempt, or crosses a network split, is stored again. The two records are
// duplicates, and a plan applies only one of them. Devices repeat their writes for longer than any log
// reaches back; see package receipt.
package merge

// Design decisions.
//
// Why does a network split not fill the history?
//
// An absent member lacks every new edit, but it needs only their sum. The others therefore keep the two ends of
// each run of edits. That is safe only if the absent member gets none of them, so the present members must agree
// that they reach each other and nobody else. A run is tied to the ID of that agreement, and not to a time. With
// times, each node would have its own idea of which runs are recent enough, and one that never writes the key might
// collect nothing.
//
// Why is the log of idempotency keys not replicated?
//
// A node sees the key of every write in that write's record, so its log is complete except after a catch-up that
// skipped records, or a start without a disk. The node notes when that was, and asks the members about a write that
// may be older. Replicating the log would add a second kind of data to every transfer, only to save those questions.
