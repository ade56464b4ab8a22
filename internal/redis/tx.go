package redis

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/resp"
	"github.com/kvnode/kvnode/kv"
)

// A batch ends early after batchTime, so that other clients get their turn. A transaction cannot,
// and fails after transactionTime.
const batchTime, transactionTime = 100 * time.Millisecond, time.Second

const (
	// batchReplyBytes also ends a batch early.
	batchReplyBytes = 1 << 20
	// commandTime is about the longest that one command or script can take.
	commandTime = 300 * time.Millisecond
)

var errNeedsLargeReplies = errors.New("the replies exceed SmallReplyBytes")

// limitError stops a command, transaction or script, and discards its writes.
type limitError string

func (e limitError) Error() string { return "ERR " + string(e) + "; nothing was written" }

// Tx runs batches, one after another. The zero value is ready to use, but cannot run scripts.
type Tx struct {
	Scripts Scripts
	// Deadline, if not zero, stops a transaction that might not finish by then.
	Deadline time.Time

	workingSet

	batch  *Batch
	result *Result
	// out receives the reply of the current command. It is replies, except within a script.
	out                  *resp.Writer
	replies, scriptReply resp.Writer
	args                 [][]byte
	messageBytes         int
}

// Run runs a batch and overwrites the result, which then points into the batch. Unless it fails,
// Writes returns what must be committed. The error of a command is a reply, not a failure.
func (tx *Tx) Run(keyspace Keyspace, b *Batch, r *Result) (err error) {
	tx.keyspace, tx.batch, tx.result = keyspace, b, r
	tx.replies = resp.Writer{Bytes: r.Replies, IsRESP3: b.IsRESP3}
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
	tx.begin()
	lastStart := tx.runAll(commands)
	switch limit, isLimit := errors.AsType[limitError](tx.failure); {
	case isLimit && lastStart > 0:
		return tx.runWithinLimits(commands[:lastStart])
	case isLimit:
		tx.begin()
		tx.replies.Bytes = nil // it may have grown large
		tx.replies.Error(limit.Error())
	case errors.Is(tx.failure, errNeedsLargeReplies):
		tx.begin()
		tx.replies.Bytes, tx.result.NeedsLargeReplies = nil, true
	}
	return tx.failure
}

// Release drops the references to the last batch and its values.
func (tx *Tx) Release() {
	const maxKeptArguments, maxKeptBytes = 64, 4 << 10
	if tx.reset(); cap(tx.args) > maxKeptArguments || cap(tx.scriptReply.Bytes) > maxKeptBytes {
		tx.args, tx.scriptReply.Bytes = nil, nil
	}
	clear(tx.args[:cap(tx.args)])
	tx.keyspace, tx.batch, tx.result, tx.Deadline = nil, nil, nil, time.Time{}
}

func (tx *Tx) begin() {
	tx.reset()
	tx.isReadOnly, tx.now = tx.batch.IsPlainRead(), tx.keyspace.Now()
	tx.out, tx.replies.Bytes, tx.messageBytes = &tx.replies, tx.replies.Bytes[:0], 0
	tx.result.Messages, tx.result.Watches, tx.result.NeedsLargeReplies = nil, nil, false
}

// runAll runs commands until one fails or the time is up, and returns the offset of the last one.
func (tx *Tx) runAll(commands []byte) (lastStart int) {
	if tx.result.Consumed = len(commands); tx.batch.IsTransaction {
		tx.runTransaction(commands)
		return 0
	}
	tx.result.HasFoundWatched = tx.findsWatched()
	for rest := commands; len(rest) > 0 && tx.failure == nil; {
		lastStart = len(commands) - len(rest)
		tx.args, rest = resp.Split(rest, tx.args[:0])
		tx.result.Consumed = len(commands) - len(rest)
		tx.run(tx.args)
		if tx.hasDoneEnough() {
			break
		}
	}
	tx.result.HasFoundWatched = tx.result.HasFoundWatched || tx.findsWatched() // a plain read has no snapshot
	return lastStart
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
		tx.args, rest = resp.Split(rest, tx.args[:0])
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
	return len(tx.replies.Bytes) >= batchReplyBytes || tx.hasRunFor(batchTime)
}

// hasRunFor reads the clock only after something that may have been slow.
func (tx *Tx) hasRunFor(d time.Duration) bool {
	mayBeLate := tx.mayBeLate
	tx.mayBeLate = false
	return mayBeLate && tx.keyspace.Elapsed() >= d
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
	if err := c.run(tx, args); err != "" {
		tx.out.Error(string(err))
	}
	tx.checkReplySize(0)
}

// checkReplySize stops the batch unless the reply has room for more bytes.
func (tx *Tx) checkReplySize(more int) {
	switch size := len(tx.out.Bytes) + tx.messageBytes + more; {
	case size > MaxBytes:
		tx.fail(limitError("the reply has more than 24 MiB: ask for less at a time"))
	case size > SmallReplyBytes && tx.batch.OnlySmallReplies && tx.out == &tx.replies:
		tx.fail(errNeedsLargeReplies)
	}
}

// bulk is for the elements of a reply that could otherwise grow without a bound.
func (tx *Tx) bulk(b []byte) {
	tx.checkReplySize(len(b))
	if tx.failure == nil {
		tx.out.Bulk(b)
	}
}

// Count returns the number of encoded commands.
func Count(commands []byte) (n int) {
	for args := make([][]byte, 0, 8); len(commands) > 0; n++ {
		args, commands = resp.Split(commands, args[:0])
	}
	return n
}
