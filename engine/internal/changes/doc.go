// Package changes is the change log behind watches. It records which keys of a table have changed
// on one node, and by which mutations, so that a watcher can follow them and later resume on any
// node. It stores keys only; the watcher reads the current value.
//
// Each partition's replica feeds the [Log] through a listener (actor.go). A key that changes again
// moves to the end of the log, so a hot key does not evict others. A [Reader] is little more than
// an offset, so a slow one never blocks writers; if it falls off the end, it gets ErrOverrun
// (reader.go). One that wants only some keys is not woken for the others (filter.go). A cache
// uses a bookmark instead.
//
// Nodes receive mutations in different orders, so an offset in one node's log means nothing to
// another. A [Position] is expressed in mutations instead, with two counters for each actor and
// partition (position.go):
//
//   - delivered: the watcher has been given the keys of all mutations up to here.
//   - seen: the values that it has read reflect no mutation beyond here.
//
// A log can resume from a position if the node has everything up to seen, so that the watcher never
// goes back in time (otherwise ErrAhead), and the log still has the keys of everything above
// delivered, so that it misses nothing (otherwise ErrForgotten).
//
// Dead actors are summarized in a single ID, the era, to keep positions small. Gaps in a clock are
// listed explicitly. Checkpoints make resuming cheap, and a [Budget] limits the memory of all logs
// on a node.
//
// The package reads no clock and starts no goroutines.
package changes

// Design decisions.
//
// Why is the change log updated on every write?
//
// Indexing changes in batches made Set 5% faster, but its p99 a third higher, and every reader would have to flush
// the batch. Deferring ancestry cannot gain much either: with none at all, Set is less than a fifth faster.
