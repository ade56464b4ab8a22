package redis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/kv"
)

// A batch ends early after batchTime, so that other clients get their turn. A transaction cannot,
// and fails after transactionTime.
const batchTime, transactionTime = 100 * time.Millisecond, time.Second

const (
	// batchReplyBytes also ends a batch early.
	batchReplyBytes = 1 << 20
	// commandTime is about the longest that one command or an ordinary script takes.
	commandTime = 300 * time.Millisecond
)

// replyError stops a command, transaction or script, discards its writes, and becomes its reply.
type replyError interface {
	error
	isReply()
}

// limitError says that a fixed limit was exceeded.
type limitError string

func (e limitError) Error() string { return "ERR " + string(e) + "; nothing was written" }
func (limitError) isReply()        {}

// Tx runs batches, one after another. The zero value is ready to use, but cannot run scripts.
type Tx struct {
	Scripts Scripts
	// Deadline, if not zero, stops a transaction that might not finish by then.
	Deadline time.Time
	// DefaultTTL, unless it is zero or kv.Forever, is the time to live of keys that are created or set
	// without one.
	DefaultTTL time.Duration
	// LargeBytes, unless it is 0, makes Run fail with a LargeWriteError once the batch changes a value
	// that exceeds its commands by that much.
	LargeBytes int
	// Missing says which acknowledged writes the keyspace may lack.
	Missing Missing

	workingSet

	batch  *Batch
	result *Result
	// out receives the reply of the current command. It is replies, except within a script.
	out                  *resp.Writer
	replies, scriptReply resp.Writer
	args                 [][]byte
	messageBytes         int
	space                replySpace
	// random is nil until a run needs it.
	random *rand.Rand
	// startedAfter is the time that the earlier batches of a group have taken.
	startedAfter time.Duration
}

// Run runs a batch and overwrites the result, which then points into the batch. Unless it fails,
// Writes returns what must be committed. The error of a command is a reply, not a failure. If the
// batch has a memory limit, the caller must call Release.
func (tx *Tx) Run(keyspace Keyspace, b *Batch, r *Result) (err error) {
	tx.keyspace, tx.batch, tx.result = keyspace, b, r
	tx.replies = resp.Writer{Bytes: r.Replies, IsRESP3: b.IsRESP3}
	tx.space, tx.memory.limit, tx.memory.replies = replySpaceOf(b), b.Memory, 0
	tx.memory.byCaller = b.ReservedBytes
	defer func() {
		r.Replies, tx.replies.Bytes = tx.replies.Bytes, nil
		// A client that repeats its command would otherwise crash one home node after another.
		if cause := recover(); cause != nil {
			err = fmt.Errorf("internal error, please report it with the command: %v", cause)
		}
	}()
	return tx.runWithinLimits(b.Commands)
}

// runWithinLimits makes up for the lack of an undo: if a command exceeds a limit, those before it are
// run again without it.
func (tx *Tx) runWithinLimits(commands []byte) error {
	if tx.begin(); tx.space.isReserved && cap(tx.replies.Bytes) < tx.space.bytes {
		tx.replies.Bytes = make([]byte, 0, tx.space.bytes)
	}
	lastStart := tx.runAll(commands)
	switch {
	case tx.failure == nil:
		return nil
	case !errors.Is(tx.failure, errNeedsLargeReplies):
	case tx.space.isReserved && lastStart > 0:
		return tx.runWithinLimits(commands[:lastStart])
	case tx.batch.OnlySmallReplies || tx.batch.ReplyBytes > 0:
		needed := tx.neededReplyBytes()
		tx.discard()
		tx.replies.Int(int64(needed))
		tx.result.NeedsLargeReplies = true
	default:
		if tx.reserveReplies(); tx.failure == nil {
			return tx.runWithinLimits(commands)
		}
	}
	switch reply, isReply := errors.AsType[replyError](tx.failure); {
	case isReply && lastStart > 0:
		return tx.runWithinLimits(commands[:lastStart])
	case isReply:
		tx.discard()
		if tx.replies.Error(reply.Error()); !tx.batch.IsTransaction {
			tx.result.Consumed = len(commands) - len(resp.Rest(commands))
		}
	}
	return tx.failure
}

func (tx *Tx) discard() {
	tx.begin()
	tx.replies.Bytes = nil // it may have grown large
}

// Release drops the references to the last batch and its values, and returns their memory.
func (tx *Tx) Release() {
	const maxKeptArguments, maxKeptBytes = 64, 4 << 10
	if tx.reset(); cap(tx.args) > maxKeptArguments || cap(tx.scriptReply.Bytes) > maxKeptBytes {
		tx.args, tx.scriptReply.Bytes = nil, nil
	}
	clear(tx.args[:cap(tx.args)])
	tx.memory.release()
	tx.keyspace, tx.batch, tx.result, tx.Deadline, tx.startedAfter = nil, nil, nil, time.Time{}, 0
}

func (tx *Tx) begin() {
	tx.reset()
	tx.isReadOnly, tx.now = tx.batch.IsPlainRead(), tx.keyspace.Now()
	if tx.DefaultTTL > 0 && tx.DefaultTTL != kv.Forever {
		tx.defaultExpiry = tx.now + tx.DefaultTTL.Milliseconds()
	}
	tx.largeBytes, tx.commandBytes = tx.LargeBytes, len(tx.batch.Commands)
	// Whoever has received the commands has reserved the copies of the values in them.
	tx.memory.used, tx.memory.writes, tx.memory.scriptReply = tx.memory.replies, len(tx.batch.Commands), 0
	tx.beginReplies()
}

func (tx *Tx) beginReplies() {
	tx.out, tx.replies.Bytes, tx.messageBytes = &tx.replies, tx.replies.Bytes[:0], 0
	tx.result.Messages, tx.result.Watches, tx.result.NeedsLargeReplies = nil, nil, false
	tx.space.measured, tx.random = 0, nil
}

// runAll runs commands until one fails or the time is up, and returns the offset of the last one.
func (tx *Tx) runAll(commands []byte) (lastStart int) {
	if tx.result.Consumed = len(commands); tx.batch.IsTransaction {
		tx.runTransaction(commands)
		tx.stopIfMeasured()
		return 0
	}
	tx.result.HasFoundWatched = tx.findsWatched()
	for rest := commands; len(rest) > 0 && tx.failure == nil; {
		lastStart = len(commands) - len(rest)
		rest = tx.split(rest)
		tx.result.Consumed = len(commands) - len(rest)
		tx.run(tx.args)
		if tx.stopIfMeasured(); tx.hasDoneEnough() {
			break
		}
	}
	tx.result.HasFoundWatched = tx.result.HasFoundWatched || tx.findsWatched() // a plain read has no snapshot
	return lastStart
}

func (tx *Tx) stopIfMeasured() {
	if tx.space.measured > 0 {
		tx.fail(errNeedsLargeReplies)
	}
}

func (tx *Tx) findsWatched() bool {
	return slices.ContainsFunc(tx.batch.Watches, func(w Watch) bool { return tx.read(w.Key).Exists() })
}

func (tx *Tx) runTransaction(commands []byte) {
	if slices.ContainsFunc(tx.batch.Watches, func(w Watch) bool { return tx.version(w.Key) != w.Version }) {
		tx.out.NullArray()
		return
	}
	tx.out.Array(Count(commands))
	for rest := commands; len(rest) > 0 && tx.failure == nil; {
		rest = tx.split(rest)
		tx.run(tx.args)
		if tx.mayBeLate && len(rest) > 0 && !tx.Deadline.IsZero() && time.Until(tx.Deadline) < commandTime {
			tx.fail(context.DeadlineExceeded)
		}
		if tx.hasRunFor(transactionTime) {
			tx.fail(limitError("the transaction has run for more than a second: split it"))
		}
	}
}

func (tx *Tx) hasDoneEnough() bool {
	return len(tx.replies.Bytes) >= batchReplyBytes || tx.hasFilledSpace() || tx.hasRunFor(batchTime)
}

// hasRunFor reads the clock only after something that may have been slow.
func (tx *Tx) hasRunFor(d time.Duration) bool {
	mayBeLate := tx.mayBeLate
	tx.mayBeLate = false
	return mayBeLate && tx.keyspace.Elapsed()-tx.startedAfter >= d
}

func (tx *Tx) run(args [][]byte) {
	var c *Command
	if len(args) > 0 {
		c = Lookup(args[0])
	}
	if c == nil || c.run == nil || !c.Accepts(len(args)) || !tx.batch.Writes && c.Is(Write) {
		tx.out.Error("ERR this node cannot run the command") // the receiving node checks all this
		return
	}
	tx.call(c, args)
}

func (tx *Tx) call(c *Command, args [][]byte) {
	for key := range c.Keys(args) {
		if len(key) == 0 || len(key) > kv.MaxKeyBytes {
			tx.out.Error(fmt.Sprintf("ERR a key has 1 to %d bytes, and this one has %d", kv.MaxKeyBytes, len(key)))
			return
		}
	}
	tx.countsReads = c.Is(Read) && !c.Is(Unqueued) // WATCH returns no value
	if err := c.run(tx, args); err != "" {
		tx.out.Error(string(err))
	}
	tx.countsReads = false
	tx.hasReplyRoom(0)
}

// bulk is for the elements of a reply that could otherwise grow without a bound.
func (tx *Tx) bulk(b []byte) {
	if tx.hasReplyRoom(resp.BulkSize(len(b))) {
		tx.out.Bulk(b)
	}
}

// Count returns the number of encoded commands.
func Count(commands []byte) (n int) {
	for ; len(commands) > 0; n++ {
		commands = resp.Rest(commands)
	}
	return n
}
