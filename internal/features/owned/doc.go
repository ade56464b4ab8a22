// Package owned implements owned tables: eventual tables in which each core or read replica writes
// only the keys that start with its name and a slash.
//
// # Repair
//
// An owner keeps its rows in memory, and they are authoritative. Whenever its copy of a table has
// changed, it compares the two, rewrites rows that are missing, different or in conflict, and
// deletes rows under its name that it does not have. Writing everything once after a reconnect
// would not be enough: a put of an unchanged value is not a mutation, so a cleanup that is still on
// its way would win. At most one write of a key is in progress, so a repair cannot overtake a
// client's write.
//
// # Cleanup
//
// One core deletes the rows of owners that have been absent for the table's grace period. It may be
// wrong, since it cannot tell a stopped owner from an unreachable one. The owner's repair then puts
// the rows back. Clients may delete the rows of an absent owner sooner (absent.go).
//
// # Names
//
// A replica's writes carry a [Claim]. The core refuses them while a core or a later replica has the
// same name, so that two owners do not undo each other's writes. The refused replica keeps its
// rows, and is the owner again once the other has gone.
//
// # Structure
//
// [Rows] and [Cleanup] make the decisions, without I/O or a clock. [Owner] and [Cleaner] run them
// against a [Store], which is the engine at a core, and the copy and its core at a replica.
package owned
