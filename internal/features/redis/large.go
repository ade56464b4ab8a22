package redis

// Writes to large values.
//
// A value is stored and replicated whole, so a short command such as SADD can write megabytes. All
// keys share the table's mutex and the connections between nodes. If each such command made its own
// version, a few clients would fill both, and every other write would wait behind them.
//
// So a batch stops, with nothing written, as soon as it changes a value that is much larger than its
// commands. Its table then puts it into a queue that other batches never wait for:
//
//   - The batches that wait for the same key run as one group, which reads the key once and makes one
//     version. Each still has its own replies, and sees the writes of those before it.
//   - One group is in flight at a time.
//   - While other clients write, a pause follows each group, so that their writes seldom wait for one.
//
// This file has what eventual and strong tables share. Their queues are in engine/redis_home.go and
// internal/strong/tables/redis_large.go.

import (
	"fmt"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/resp"
)

// LargeBytes is by how much a value must exceed the commands of a batch to count as large.
const LargeBytes = 256 << 10

const (
	// A group takes no further key once it has maxGroupBytes.
	maxGroupBytes, maxGroupBatches = 4 << 20, 256

	// pauseFactor leaves three quarters of the time to other writes.
	pauseFactor = 3
	maxPause    = 250 * time.Millisecond
	// pacedPeriod is how long after another client's write the groups are paced.
	pacedPeriod = 2 * time.Second
	// MaxPacedWait is how long a batch may have waited before pauses are left out for its sake.
	MaxPacedWait = Timeout / 4
)

// LargeWriteError stops a batch that has changed a large value; see Tx.LargeBytes.
type LargeWriteError struct {
	Key   string
	Bytes int
}

// Error implements error.
func (e *LargeWriteError) Error() string {
	return fmt.Sprintf("the value of key %.64q has %d bytes, so the write must be queued", e.Key, e.Bytes)
}

// LargeKeys is what a node knows of the large values that its groups write; see package largekeys.
type LargeKeys interface {
	// Note records a value of any size that a group has committed.
	Note(table, key string, bytes int)
	// Predict returns the LargeWriteError at which a batch will probably stop, or nil. The batch can then be
	// queued without a run, which would read the value while others wait. A wrong guess costs only time.
	Predict(table string, b *Batch) error
}

// PredictLargeWrite calls Predict, unless keys is nil.
func PredictLargeWrite(keys LargeKeys, table string, b *Batch) error {
	if keys == nil {
		return nil
	}
	return keys.Predict(table, b)
}

// NoteWrites tells keys, unless it is nil, of what a group has committed.
func (tx *Tx) NoteWrites(keys LargeKeys, table string) {
	if keys == nil {
		return
	}
	for key, row := range tx.Writes {
		keys.Note(table, key, row.Size())
	}
}

// KeysToChange returns the key of a command that writes a single one, or those that a script declares.
func KeysToChange(args [][]byte) (keys [][]byte) {
	if len(args) < 2 {
		return nil
	}
	switch c := Lookup(args[0]); {
	case c == nil || !c.Is(Write) || !c.Accepts(len(args)):
	case c.Name == "eval":
		keys, _, _ = splitScriptArguments(args) // a malformed command has none
	case c.keys == oneKey:
		keys = args[1:2]
	}
	return keys
}

// isLarge reports whether writing a value of this size must stop the batch.
func (s *workingSet) isLarge(size int) bool {
	return s.largeBytes != 0 && size-s.commandBytes >= s.largeBytes
}

// NextGroup splits a queue into the next group and the rest, both in their order. The group has the first
// batch, and the others for its key. It also takes those for further keys, as far as they fit. largeWrite
// returns what has stopped a batch, or nil if it cannot share a commit with the first.
func NextGroup[T any](queue []T, largeWrite func(T) *LargeWriteError) (group, rest []T) {
	hasKey, bytes := map[string]bool{}, 0
	for _, batch := range queue {
		w := largeWrite(batch)
		if w != nil && !hasKey[w.Key] && (bytes == 0 || bytes+w.Bytes <= maxGroupBytes) {
			hasKey[w.Key], bytes = true, bytes+w.Bytes
		}
		if w != nil && hasKey[w.Key] && len(group) < maxGroupBatches {
			group = append(group, batch)
		} else {
			rest = append(rest, batch)
		}
	}
	return group, rest
}

// Call is a batch in a group.
type Call struct {
	Batch  *Batch
	Result *Result
	// Deadline replaces that of the Tx. It also applies to the later calls, for which this one waits.
	Deadline time.Time
}

// RunGroup is like Run for the first n calls, in order, whose writes must then be committed together.
// The others must be submitted again. An error is that of the first call, and n is then 1.
func (tx *Tx) RunGroup(keyspace Keyspace, calls []Call) (n int, _ error) {
	tx.LargeBytes, tx.Deadline, tx.startedAfter = 0, calls[0].Deadline, keyspace.Elapsed()
	if err := tx.Run(keyspace, calls[0].Batch, calls[0].Result); err != nil {
		return 1, err
	}
	for n = 1; n < len(calls) && keyspace.Elapsed() < batchTime; n++ {
		if !tx.runNext(calls[n]) {
			// There is no undo. That call is the first of a later group, where Run deals with its failure.
			return tx.RunGroup(keyspace, calls[:n])
		}
	}
	return n, nil
}

// runNext runs a batch on top of the earlier ones, and reports whether nothing has stopped it.
func (tx *Tx) runNext(c Call) (ok bool) {
	tx.batch, tx.result, tx.startedAfter = c.Batch, c.Result, tx.keyspace.Elapsed()
	if c.Deadline.Before(tx.Deadline) {
		tx.Deadline = c.Deadline
	}
	tx.replies, tx.space = resp.Writer{Bytes: c.Result.Replies, IsRESP3: c.Batch.IsRESP3}, replySpaceOf(c.Batch)
	tx.memory.writes, tx.matchSteps = tx.memory.writes+len(c.Batch.Commands), 0
	defer func() {
		c.Result.Replies, tx.replies.Bytes = tx.replies.Bytes, nil
		ok = recover() == nil && tx.failure == nil
	}()
	tx.beginReplies()
	tx.runAll(c.Batch.Commands)
	return ok
}

// Pacer decides on the pauses between groups. The zero value is ready to use.
type Pacer struct {
	writes     uint64
	pacedUntil time.Time
}

// Pause returns how long to wait after a group that took some time to commit and replicate. writes is a
// counter that a group raises by one, as does every other write that a group could delay.
func (p *Pacer) Pause(now time.Time, took time.Duration, writes uint64) time.Duration {
	if writes != p.writes+1 {
		p.pacedUntil = now.Add(pacedPeriod)
	}
	if p.writes = writes; now.After(p.pacedUntil) {
		return 0
	}
	return min(pauseFactor*took, maxPause)
}
