// Package device runs a read replica that has a data directory, and so can write without a network. It
// connects three parts that know nothing of each other: the pending writes (package queue), the copy
// that shows them (package follower), and the stores (package store).
//
// One goroutine owns the queue, and works in steps (step.go). A step drops the delivered writes that
// the copy contains, and runs all tasks that are waiting, each with one snapshot of the copy. It stores
// their changes with one sync. Only then does it show them to readers and answer the tasks. So:
//
//   - Concurrent writes share a sync.
//   - Nothing is shown, acknowledged or pushed before it is on disk.
//   - A write's context is checked against the same snapshot from which its base is taken. Frames that
//     arrive meanwhile change neither.
//
// If the store fails, the queue is ahead of it. The device then discards the queue, and refuses writes
// until it has loaded it again.
//
// A second goroutine sends one push at a time to the core that the follower has chosen (pusher.go).
// A third asks that core which of the copy's former entries the cluster has lost (lost.go), and
// whether a majority has the delivered writes that the queue keeps (kept.go).
// A fourth downloads the plugins with rules of their own (modules.go).
//
// Requests that cannot be queued go to the core, after the pending writes of their keys (forward.go).
// Its contexts differ from those of the cores, so that a retry counts once (contexts.go).
// Saves are queued even if the key has changed (save.go).
// A blocked write is shown merged with the copy (blocked.go).
// Another login stops these goroutines, and replaces the queue and the copy (logins.go).
// Watches are served from the snapshots (watch.go).
package device
