package redisserver

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/kv"
)

// maxBatchBytes applies to a batch of more than one command. A memory limit lowers it, but not below
// minBatchBytes.
const maxBatchBytes, minBatchBytes = 1 << 20, 2 * keptBufferBytes

const errLargeRequest = "ERR a command or transaction has at most 24 MiB: split it"

// batch is a redis.Batch while it is being collected.
type batch struct {
	redis.Batch

	// usesTable is false if it has only commands such as ECHO and PUBLISH, which need no table.
	usesTable bool
	// isFiltered marks what is left of a batch without the commands that add data.
	isFiltered bool
}

// pendingBatch holds the commands that were read and have not run yet.
type pendingBatch struct {
	batch

	result redis.Result
}

func (b *batch) add(command *redis.Command, args [][]byte) {
	b.Commands = resp.AppendCommand(b.Commands, args...)
	b.Writes, b.usesTable = b.Writes || command.Is(redis.Write), b.usesTable || command.Is(redis.Read|redis.Write)
}

func (c *conn) addToBatch(command *redis.Command, args [][]byte) {
	c.resolveScript(command, args)
	size := 0
	for _, arg := range args {
		size += len(arg)
	}
	if size > redis.MaxBytes {
		c.fail(errLargeRequest)
		return
	}
	total := len(c.pending.Commands) + size
	isFull := total > minBatchBytes && int64(total) > c.server.cfg.Memory.Scale(maxBatchBytes)
	if isFull || c.pending.usesTable != command.Is(redis.Read|redis.Write) {
		c.runPending()
	}
	if len(c.pending.Commands) == 0 && size >= minSpareBytes {
		c.pending.Commands = c.server.usage.spares.get(resp.CommandSize(args))
	}
	c.pending.add(command, args)
	c.addAbsentWatches(&c.pending.batch, command, args)
}

func (c *conn) runPending() {
	if p := &c.pending; len(p.Commands) > 0 {
		buffer := p.Commands[:0]
		if c.held.input == 0 {
			c.countMemory() // the batch may have to wait
		}
		c.runAll(&p.batch)
		p.batch = batch{Commands: emptied(buffer, minBatchBytes)}
		c.server.usage.spares.put(buffer)
		c.releaseRequestCopies()
	}
}

func (c *conn) runAll(b *batch) {
	for len(b.Commands) > 0 && !c.outbox.hasClosed() {
		c.run(b)
	}
}

// run answers at least the first command of a batch, and removes those that it has answered.
func (c *conn) run(b *batch) {
	r := &c.pending.result
	b.IsRESP3, b.MayPublish = c.out.IsRESP3, c.mayPublish()
	b.Seed = rand.Uint64() //nolint:gosec // it is no secret
	err := c.submitWithinMemory(b, r)
	if err == nil {
		b.Commands = b.Commands[r.Consumed:]
		c.transaction.hasConflict = c.transaction.hasConflict || r.HasFoundWatched
		c.writeResult(r)
		r.Replies, r.Messages = emptied(r.Replies, keptBufferBytes), nil
		c.held.waited = 0
		c.noteSuccess()
	} else {
		*r = redis.Result{}
		c.endLargeReply()
		c.failBatch(b, err)
		b.Commands = nil
	}
	c.maybeSendReplies()
}

// failBatch answers all commands of a batch. If only some may be the cause, it runs each on its own:
// reads and deletes work on a full disk, for example.
func (c *conn) failBatch(b *batch, err error) {
	replies := 1
	if !b.IsTransaction {
		replies = redis.Count(b.Commands)
	}
	switch {
	case replies == 1 || isInDoubt(err):
	case isAny(err, kv.ErrMemoryFull) && !b.isFiltered:
		c.runWithoutAdding(b.Commands, replyTo(err))
		return
	case isAny(err, kv.ErrMemoryFull, kv.ErrDiskFull, kv.ErrTxnTooLarge, errNoReplyRoom):
		c.runSeparately(b.Commands)
		return
	}
	for reply := replyTo(err); replies > 0; replies-- {
		c.writeError(reply)
		c.maybeSendReplies()
	}
}

// runWithoutAdding refuses the commands that can add data, as Redis does, and runs the others. Trying
// each of a long pipeline at the home node would take too long.
func (c *conn) runWithoutAdding(commands []byte, refusal redis.Error) {
	others := batch{isFiltered: true}
	for len(commands) > 0 && !c.outbox.hasClosed() {
		var args [][]byte
		args, commands = resp.Split(commands, nil)
		command := redis.Lookup(args[0])
		if isScript := command.Is(redis.NoScript); isScript || !command.Is(redis.Write) || command.Is(redis.Removes) {
			others.add(command, args)
			c.addAbsentWatches(&others, command, args)
			continue
		}
		c.runAll(&others)
		others = batch{isFiltered: true}
		c.writeError(refusal)
		c.maybeSendReplies()
	}
	c.runAll(&others)
}

func (c *conn) runSeparately(commands []byte) {
	for len(commands) > 0 && !c.outbox.hasClosed() {
		args, rest := resp.Split(commands, nil)
		var single batch
		command := redis.Lookup(args[0])
		single.add(command, args)
		c.addAbsentWatches(&single, command, args)
		c.run(&single)
		commands = rest
	}
}

// submitWithinMemory first tries whether the replies are small, and otherwise reserves what they were
// measured to need. Without a table, they are no larger than the commands.
func (c *conn) submitWithinMemory(b *batch, r *redis.Result) error {
	if !b.usesTable {
		return c.submit(b, r)
	}
	b.OnlySmallReplies, b.ReplyBytes, b.Memory = true, c.smallReplyBytes(), c.server.cfg.Memory
	b.LargeKeys = c.server.cfg.LargeKeys
	for {
		b.ReservedBytes = c.held.forRequest() + c.held.reply
		if err := c.submit(b, r); err != nil || !r.NeedsLargeReplies {
			return err
		}
		b.OnlySmallReplies, b.ReplyBytes = false, r.NeededBytes()
		c.endLargeReply()
		if err := c.reserveReply(b.ReplyBytes, b.ReplyBytes); err != nil {
			return err
		}
		if b.IsPlainRead() { // otherwise they may come from the home node
			r.Replies = c.server.usage.spares.get(b.ReplyBytes)
		}
	}
}

// submit treats a numbered database without a table as empty, and creates the table for a write.
func (c *conn) submit(b *batch, r *redis.Result) error {
	if !b.usesTable {
		return runWithoutTable(b, r)
	}
	if err := c.ctx.Err(); err != nil {
		return fmt.Errorf("run a batch: %w", err)
	}
	err := c.view().RunRedis(c.ctx, c.table, &b.Batch, r)
	switch {
	case !isAbsentDatabase(c.table, err):
		return err
	case !b.Writes:
		return runWithoutTable(b, r)
	}
	_, err = c.view().CreateTable(c.ctx, c.table, kv.TableOptions{Type: kv.Redis})
	if err != nil && !errors.Is(err, kv.ErrTableExists) && !errors.Is(err, kv.ErrNotAcknowledged) {
		return fmt.Errorf("create table %s: %w", c.table, err)
	}
	return c.view().RunRedis(c.ctx, c.table, &b.Batch, r)
}

func runWithoutTable(b *batch, r *redis.Result) error {
	var tx redis.Tx
	defer tx.Release()
	return tx.Run(redis.Empty(time.Now().UnixMilli()), &b.Batch, r)
}

func (c *conn) view() gateway.View { return c.server.cfg.Gateway.As(c.user) }

// writeResult writes the replies and publishes the messages.
func (c *conn) writeResult(r *redis.Result) {
	resp.EachError(r.Replies, c.countError)
	if len(r.Messages) > 0 && c.subscriptions.count() > 0 || len(r.Replies) > keptBufferBytes {
		c.queueReplies() // its own messages must not overtake earlier replies, and a large one is not copied
	}
	if len(r.Messages) == 0 && len(c.out.Bytes) == 0 {
		c.out.Bytes, r.Replies = r.Replies, c.out.Bytes // saves a copy
		return
	}
	written := 0
	for _, m := range r.Messages {
		if receivers, at := c.server.channels.publish(m), m.Position(); at >= 0 {
			c.out.Bytes, written = append(c.out.Bytes, r.Replies[written:at]...), at
			c.out.Int(int64(receivers))
		}
	}
	c.out.Bytes = append(c.out.Bytes, r.Replies[written:]...)
}
