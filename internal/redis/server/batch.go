package server

import (
	"errors"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/internal/gateway"
	"github.com/kvnode/kvnode/internal/redis"
	"github.com/kvnode/kvnode/internal/resp"
	"github.com/kvnode/kvnode/kv"
)

// maxBatchBytes applies to a batch of more than one command.
const maxBatchBytes = 1 << 20

const errLargeRequest = "ERR a command or transaction has at most 24 MiB: split it"

// batch is a redis.Batch while it is being collected.
type batch struct {
	redis.Batch

	// usesTable is false if it has only commands such as ECHO and PUBLISH, which need no table.
	usesTable bool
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
	if len(c.pending.Commands)+size > maxBatchBytes || c.pending.usesTable != command.Is(redis.Read|redis.Write) {
		c.runPending()
	}
	c.pending.add(command, args)
	c.addAbsentWatches(&c.pending.batch, command, args)
}

func (c *conn) runPending() {
	if p := &c.pending; len(p.Commands) > 0 {
		buffer := p.Commands[:0]
		for len(p.Commands) > 0 && !c.outbox.hasClosed() {
			c.run(&p.batch)
		}
		p.batch = batch{Batch: redis.Batch{Commands: buffer}}
	}
}

// run answers at least the first command of a batch, and removes those that it has answered.
func (c *conn) run(b *batch) {
	r := &c.pending.result
	b.IsRESP3, b.MayPublish = c.out.IsRESP3, c.mayPublish()
	err := c.submitWithinMemory(b, r)
	if err == nil {
		b.Commands = b.Commands[r.Consumed:]
		c.transaction.hasConflict = c.transaction.hasConflict || r.HasFoundWatched
		c.writeResult(r)
		r.Replies, r.Messages = emptied(r.Replies), nil
		c.noteSuccess()
	} else {
		*r = redis.Result{}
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
	if replies > 1 && !isInDoubt(err) && isAny(err, kv.ErrDiskFull, kv.ErrTxnTooLarge) {
		c.runSeparately(b.Commands)
		return
	}
	for reply := replyTo(err); replies > 0; replies-- {
		c.writeError(reply)
	}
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

// submitWithinMemory first tries whether the replies are small. Without a table, they are no larger than
// the commands.
func (c *conn) submitWithinMemory(b *batch, r *redis.Result) error {
	b.OnlySmallReplies = b.usesTable
	if err := c.submit(b, r); err != nil || !r.NeedsLargeReplies {
		return err
	}
	if err := c.beginLargeReply(); err != nil {
		return err
	}
	b.OnlySmallReplies = false
	return c.submit(b, r)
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
	return new(redis.Tx).Run(redis.Empty(time.Now().UnixMilli()), &b.Batch, r)
}

func (c *conn) view() gateway.View { return c.server.cfg.Gateway.As(c.user) }

// writeResult writes the replies and publishes the messages.
func (c *conn) writeResult(r *redis.Result) {
	if len(r.Messages) > 0 && c.subscriptions.count() > 0 {
		c.queueReplies() // its own messages must not overtake earlier replies
	}
	if len(r.Messages) == 0 && len(c.out.Bytes) == 0 {
		c.out.Bytes, r.Replies = r.Replies, c.out.Bytes // saves a copy
		return
	}
	written := 0
	for _, m := range r.Messages {
		if receivers := c.server.channels.publish(m.Channel, m.Payload); m.ReplyAt >= 0 {
			c.out.Bytes, written = append(c.out.Bytes, r.Replies[written:m.ReplyAt]...), m.ReplyAt
			c.out.Int(int64(receivers))
		}
	}
	c.out.Bytes = append(c.out.Bytes, r.Replies[written:]...)
}
