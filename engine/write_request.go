package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/kv"
)

// The write path.
//
// An ordinary write is applied locally first and replicated afterwards. There is no leader. Five callers
// make writes for clients: Put and Set (api_write.go), the home node of a key (home.go), a batch of Redis
// commands (redis_commit.go), and the push of a device (api_push.go). Each builds a writeRequest, which then
// takes the same way:
//
//   - Admission. The request reserves room in the send backlog, which applies backpressure. Its writes get
//     their author, and caches evict keys for them. Then its partitions are locked, and the caller's guard
//     checks whatever only that caller knows, such as the keys that a batch has read. The request is refused
//     if its acknowledgement level cannot be reached, if too few disks have room, or if it adds data while a
//     member's memory is full (memory.go). So is an edit of an erased value (write_erased.go).
//   - Commit. Under the same locks, the replica assigns a dot, replaces the versions that the write's causal
//     context covers, and adds the key to its outbox. The keys of a batch are applied together or not at all.
//   - Preparation. The replica of a three-way table may refuse to commit a write yet, for example because it
//     lacks the value that the client has read. The request's policy says what happens then
//     (write_prepare.go). Usually the caller removes the obstacle without holding a lock, and begins again.
//     A write that needs a handler's consent is tried first (write_trial.go) or examined (write_examine.go).
//     A document in which many people type is settled early (write_busy.go).
//   - Replication. The next step drains the outboxes into mutation frames (write_send.go). A frame
//     carries the whole state of each key, never an operation, so duplicates and reordering are
//     harmless. Frames are not retransmitted: a receiver that sees a gap in the sequence numbers
//     starts anti-entropy (repair.go). A send window for each peer bounds the unacknowledged bytes
//     (write_send.go).
//   - Acknowledgement. The caller blocks until enough members are known to have its dots
//     (write_wait.go). That knowledge comes from ack frames, and from the clocks that anti-entropy
//     exchanges.
//
// A write that is refused changes nothing. A write that was committed is never rolled back:
// ErrNotAcknowledged means only that the level was not reached in time.
//
// For a table on disk, a member acknowledges once the write is on its disk, unless the table syncs
// lazily (disk.go). Writes that depend on the current value, and all writes to a table with
// kv.HomeOrder, are forwarded to the key's home node, which makes the request.

// writeRequest says who writes to which table, and on what terms. The writes and the guard are passed beside
// it, because Go would move them to the heap together with its fields.
type writeRequest struct {
	table *table
	// user is the author of the writes, or empty.
	user string
	// endUser is nil unless the author is an end user.
	endUser caller.EndUser
	// level is the acknowledgement level that must be within reach, or uncheckedLevel.
	level  kv.AckLevel
	policy obstaclePolicy
	// skipsCheck exempts the deletes of an erasure, and an administrator's repair, from a plugin's check.
	skipsCheck bool
	// omitsResult says that the caller needs no contexts and no previous entries.
	omitsResult bool
	// keepsExpiry gives the only write the expiry time that its key has.
	keepsExpiry bool
	// deletesCounts is set by attemptReserved, if the tombstones of numbers are to keep their counts.
	deletesCounts bool
	// isForShadow says that the writes are examined only for a shadow's check, and stored as they are.
	isForShadow bool
	// violation is nil, or says how the value of the only write breaks the schema. It does not apply if the write is late,
	// and its result is valid.
	violation error
	// repeatsEditAt is 0, or the time in Unix milliseconds of the edit that a device says it is sending again.
	repeatsEditAt int64
	// repeatsReadAt is 0, or the time of the newest version that this edit has read.
	repeatsReadAt int64
	// locks are the partitions that the guard needs, including those of the writes. Nil means only those.
	locks []*partition
}

// uncheckedLevel is for the node's own writes, such as a settlement, for which nobody waits.
const uncheckedLevel kv.AckLevel = ""

// writeGuard runs with the partitions of a request locked, just before its commit. It may change the writes
// in place. If it returns an error, nothing is written. A nil guard accepts everything.
type writeGuard func() error

// requestOf returns the request of a client's call.
func requestOf(ctx context.Context, t *table, level kv.AckLevel) writeRequest {
	user, endUser := caller.Writer(ctx)
	return writeRequest{table: t, user: user, endUser: endUser, level: level, policy: removeObstacles}
}

// request is requestOf for an operation that this node makes for its own client.
func (op operation) request(ctx context.Context, t *table) writeRequest {
	r := requestOf(ctx, t, op.Level)
	r.skipsCheck, r.omitsResult = op.skipsCheck, op.omitsResult
	return r
}

// attempt admits and commits writes, or changes nothing. It blocks while the send backlog is full.
//
// If brief is nil, it returns the versions and the context of each key. Otherwise it stores a cheaper result
// there, which must have room for each write.
func (e *Engine) attempt(ctx context.Context, r writeRequest, ws []replica.Write, guard writeGuard, brief []replica.Done) ([]replica.Written, error) {
	reserved := r.backlogBytes(ws)
	if reserved > 0 {
		if err := e.awaitRoom(ctx, reserved); err != nil {
			return nil, err
		}
	}
	if r.locks == nil {
		r.locks = r.table.partitionsOf(ws)
	}
	// Without brief, announce finds the discarded siblings among the previous versions.
	if brief != nil && slices.ContainsFunc(r.locks, (*partition).hasConflicts) {
		defer e.keepIfDiscarded(r.table, e.findEndangered(r.table, ws))
	}
	return e.shared.attemptReserved(&r, ws, reserved, guard, brief)
}

// attemptInStep is attempt for the step. That must not block, since it is what drains the backlog.
func (en *env) attemptInStep(r writeRequest, ws []replica.Write, guard writeGuard) ([]replica.Written, error) {
	reserved := r.backlogBytes(ws)
	if reserved > 0 && en.shared.store.backlog.reserve(reserved) != nil {
		return nil, en.shared.store.backlog.refuse()
	}
	if r.locks == nil {
		r.locks = r.table.partitionsOf(ws)
	}
	return en.shared.attemptReserved(&r, ws, reserved, guard, nil)
}

// backlogBytes returns the room that writes take in the send backlog.
func (r *writeRequest) backlogBytes(ws []replica.Write) int {
	if !r.table.isReplicated() {
		return 0
	}
	return sizeOf(ws)
}

// partitionOf returns the partition of a key that the request writes. With one lock, it need not hash the key.
func (r *writeRequest) partitionOf(key string) *partition {
	if len(r.locks) == 1 {
		return r.locks[0]
	}
	return r.table.partition(key)
}

// attemptReserved continues an attempt that has chosen its locks and reserved room in the backlog. It returns the room
// that it has not used.
func (sh *sharedState) attemptReserved(r *writeRequest, ws []replica.Write, reserved int, guard writeGuard, brief []replica.Done) (done []replica.Written, err error) {
	sh.tagWrites(r.table, r.user, ws)
	if r.endUser != nil && len(ws) == 1 { // a batch has no contexts, and so leaves no siblings
		ws[0].MaxSiblingBytes = r.endUser.MaxSiblingBytes(r.table.name, ws[0].Key)
	}
	if len(ws) > 0 {
		sh.makeRoom(r.table, ws)
	}
	r.deletesCounts = sh.deletesCounts(r.table, ws)
	used := 0
	updateAll(r.locks, func() {
		sh.removeErasedBeforeLocked(r, ws)
		if guard != nil {
			err = guard()
		}
		if err != nil {
			return
		}
		final := sh.finalWritesLocked(r, ws)
		if done, err = sh.commitLocked(r, final, brief); err == nil {
			used = sh.queue(r, final)
		}
	})
	if used != reserved {
		sh.store.backlog.release(reserved - used)
	}
	return done, err
}

// commitLocked completes the admission, and applies all of the writes or none. There may be no writes, if the
// request only validates what its caller has read.
func (sh *sharedState) commitLocked(r *writeRequest, ws []replica.Write, brief []replica.Done) (done []replica.Written, err error) {
	if len(ws) == 0 {
		return nil, sh.checkWritableLocked(r.locks)
	}
	if err := sh.checkErasedLocked(r.table, r.partitionOf(ws[0].Key), &ws[0]); err != nil {
		return nil, err
	}
	if err := sh.admitLocked(r, ws); err != nil {
		return nil, err
	}
	sh.stampWrites(r.table, ws)
	if r.isOfClient() {
		r.table.checks.warnings.noteWrite(ws[0].Now.Time())
	}
	if r.deletesCounts {
		for i := range ws {
			sh.keepDeletedCountsLocked(r.table, &ws[i])
		}
	}
	if err := r.checkBatchLocked(ws); err != nil {
		return nil, err
	}
	if brief == nil {
		done = make([]replica.Written, len(ws))
	}
	for i := range ws {
		if rep := r.partitionOf(ws[i].Key).rep; brief == nil {
			done[i], err = rep.Write(ws[i])
		} else {
			brief[i], err = rep.Set(ws[i])
		}
		if err != nil {
			return nil, r.refusal(ws[i].Key, errors.Unwrap(err)) // without the replica's mention of the key
		}
	}
	return done, nil
}

// admitLocked refuses writes that this node cannot take now, whatever their keys contain.
func (sh *sharedState) admitLocked(r *writeRequest, ws []replica.Write) error {
	if r.level != uncheckedLevel {
		if err := sh.checkLevel(r.table, ws, r.level); err != nil {
			return err
		}
	}
	if err := sh.checkWritableLocked(r.locks); err != nil {
		return err
	}
	return sh.checkMemoryLocked(r.table, ws, r.locks)
}

// checkBatchLocked makes sure that no write of a batch is refused after others have been applied.
func (r *writeRequest) checkBatchLocked(ws []replica.Write) error {
	// The guard of a Redis batch has checked the writes that have a context. Only a three-way table
	// can refuse any other.
	isChecked := r.policy == rerunBatch && !r.table.isThreeWay()
	if len(ws) == 1 || isChecked {
		return nil
	}
	for i := range ws {
		if err := r.partitionOf(ws[i].Key).rep.Check(ws[i]); err != nil {
			return r.refusal(ws[i].Key, err)
		}
	}
	return nil
}

// checkWritableLocked refuses writes while this incarnation is shutting down or the table is moving
// to a new epoch.
func (sh *sharedState) checkWritableLocked(parts []*partition) error {
	if parts[0].rep.Self() != sh.cfg.Actor {
		return kv.ErrClosed // a later incarnation has adopted the replicas
	}
	if slices.ContainsFunc(parts, func(p *partition) bool { return p.isMoved }) {
		return fmt.Errorf("%w: the table is being merged with another one of its name", kv.ErrNotReady)
	}
	if sh.frozen.Load() {
		return kv.ErrClosed // shutting down: a peer may have confirmed that it has all our data
	}
	return nil
}

// stampWrites sets the timestamp of the writes, and the flags that depend on the table and the
// cluster.
func (sh *sharedState) stampWrites(t *table, ws []replica.Write) {
	now := sh.stamp()
	v := sh.published.Load()
	keepsHistory := v.hasForgotten && t.isThreeWay()
	alone := !t.isReplicated() || v.isOnlyMember() && !keepsHistory
	datesCreations := sh.datesCreations(t, now)
	if sh.tracksGivenExpiries() {
		sh.noteKeptExpiriesLocked(t, ws)
	}
	for i := range ws {
		w := &ws[i]
		w.Alone, w.Origin = alone && !w.Delete, true
		// An expired value fails a condition, and is no base for an edit.
		mayMeetExpiry := w.If != nil || t.isThreeWay() && t.partition(w.Key).expires.Load()
		if mayMeetExpiry {
			w.Time = sh.time()
		}
		w.Provenance = sh.provenanceLocked(t, w, datesCreations)
		w.Now, w.Visible = now, t.options.Deletes == kv.VisibleDeletes
		w.IsForced = w.IsForced || t.hasTypedValues() // WATCH must notice a write of an equal value
	}
}

// queue schedules applied writes for sending, and returns the room that they take in the backlog. Their partitions
// must be locked.
func (sh *sharedState) queue(r *writeRequest, ws []replica.Write) (used int) {
	for i := range ws {
		p, size := r.partitionOf(ws[i].Key), writeSize(&ws[i])
		if r.table.isReplicated() {
			p.backlogBytes += size
			used += size
			sh.store.markToSend(p)
			continue
		}
		dropReplicationState(p.rep)
		sh.store.unprunedBytes.Add(int64(size)) // those of other tables are counted when they are sent
	}
	return used
}

// sizeOf returns the total size of the keys and values.
func sizeOf(ws []replica.Write) int {
	n := 0
	for i := range ws {
		n += writeSize(&ws[i])
	}
	return n
}

func writeSize(w *replica.Write) int { return len(w.Key) + len(w.Value) + forkBytes(w.Fork) }
