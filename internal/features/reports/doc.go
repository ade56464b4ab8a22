// Package reports keeps, for each person, the overlaps of that person's edits.
//
// Anna's due date loses against Ben's while her laptop is shut. By the time she returns, the siblings are long gone, and
// she may connect to any node. So whichever node finds an overlap adds a row for each of the two people, before it shows
// the merged value (engine/conflict_reports.go). Any number of nodes may find one overlap, any number of times.
//
// # Rows
//
// A row is identified by its person, table, key and place. Its order is twice the time of the person's own edit, plus one
// if that has lost. Of two versions of a row, the higher order and the higher seen win (row.go). A row is shown while
// order > seen, and dismissing it raises seen. So finding an overlap again shows nothing, but a later overlap there does,
// and so does the loss of a change that had won before.
//
// One row would hide a further loss of an edit that is no later. So a place has other rows for a removal that has won,
// for each person with whose change the edit was merged, and for each independent edit that a removal has discarded
// (removals.go).
//
// # Replication
//
// A [Store] numbers the changes of its rows. A [Sender] passes them to each member, one page at a time, and repeats a
// page until that member confirms it. A member that has restarted gets all rows again. A row that changes a member's store
// is passed on in turn, so it outlives the node that has found it.
//
// # Bounds
//
// A row expires after 90 days. One person's rows have at most 4 MiB, and all rows 64 MiB, or less under a memory limit.
// The oldest go first, and those of the people who have the most. Nothing counts towards a quota.
//
// # Storage
//
// All rows are in memory. A node with a data directory also appends those of tables on disk to a file, which it
// rewrites once that has doubled, and after an erasure (file.go). No failure of the disk reaches the caller, since the members have the rows too.
package reports
