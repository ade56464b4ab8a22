package redisserver

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/kv"
)

// watchBytes is the memory of a watch, apart from its key.
const watchBytes = 64

const errDiscarded = "EXECABORT Transaction discarded because of"

// transaction is the state from the first WATCH or MULTI to EXEC.
type transaction struct {
	batch

	isOpen bool
	// hasErrors makes EXEC fail, because a command was not queued or a key is not watched.
	hasErrors bool
	// hasConflict says that a watched key is known to have changed.
	hasConflict bool

	versions     map[string]uint64
	watchedTable string
	watchedBytes int
}

func (t *transaction) size() int { return len(t.Commands) + t.watchedBytes }

func (t *transaction) addWatches(table string, watches []redis.Watch) {
	for _, w := range watches {
		if t.versions == nil {
			t.versions, t.watchedTable = map[string]uint64{}, table
		}
		if _, isWatched := t.versions[string(w.Key)]; !isWatched {
			t.versions[string(w.Key)], t.watchedBytes = w.Version, t.watchedBytes+watchBytes+len(w.Key)
		}
	}
}

// addAbsentWatches lets a batch report the keys of a command that were created since their WATCH.
func (c *conn) addAbsentWatches(b *batch, command *redis.Command, args [][]byte) {
	if c.transaction.watchedTable != c.table {
		return
	}
	for key := range command.Keys(args) {
		if version, isWatched := c.transaction.versions[string(key)]; isWatched && version == 0 {
			b.Watches = append(b.Watches, redis.Watch{Key: bytes.Clone(key)})
		}
	}
}

// noteRefusal records that a command, which may be unknown, was not accepted. It returns its error.
func (c *conn) noteRefusal(command *redis.Command, err redis.Error) redis.Error {
	if command != nil && command.Name == "exec" {
		c.transaction = transaction{}
		return redis.Error(errDiscarded + ": " + strings.TrimPrefix(string(err), "ERR "))
	}
	// The commands that follow in a pipeline must not run on the wrong table, or without their condition.
	isValid := command != nil && err != redis.ErrArity(command.Name) && !c.isOnlyListening()
	if isValid && command.Name == "select" {
		c.table = ""
	}
	isFailedWatch := isValid && command.Name == "watch"
	c.transaction.hasErrors = c.transaction.hasErrors || c.transaction.isOpen || isFailedWatch
	return err
}

func (c *conn) multi([][]byte) redis.Error {
	if c.transaction.isOpen {
		return "ERR MULTI calls can not be nested"
	}
	c.transaction.isOpen = true
	c.out.OK()
	return ""
}

func (c *conn) enqueue(command *redis.Command, args [][]byte) {
	if !command.RunsInBatch() {
		c.fail(c.noteRefusal(command, "ERR Command not allowed inside a transaction"))
		return
	}
	c.resolveScript(command, args)
	t := &c.transaction
	size := len(t.Commands) + resp.CommandSize(args)
	if size+t.watchedBytes > resp.MaxRequestBytes {
		c.failAndClose(resp.ProtocolError("the transaction has more than 64 MiB"))
		return
	}
	if t.hasErrors {
		t.Commands = nil // they will not run
		c.out.Status("QUEUED")
		return
	}
	if err := c.growTransaction(size); err != nil {
		t.Commands = nil
		c.fail(c.noteRefusal(command, replyTo(err)))
		return
	}
	t.add(command, args)
	c.out.Status("QUEUED")
}

func (c *conn) exec([][]byte) redis.Error {
	t := &c.transaction
	if !t.isOpen {
		return "ERR EXEC without MULTI"
	}
	defer func() { *t = transaction{} }()
	switch {
	case t.hasErrors:
		return errDiscarded + " previous errors."
	case t.versions != nil && t.watchedTable != c.table:
		return errDiscarded + ": its watched keys are in another table"
	case t.size() > redis.MaxBytes:
		return errLargeRequest
	case t.hasConflict:
		c.out.NullArray()
		return ""
	case c.mustReserve(t.size()):
		c.releaseRequestCopies()
		if err := c.reserve(&c.held.transaction, c.withCopies(t.size(), cap(t.Commands), c.held.input)); err != nil {
			return replyTo(err)
		}
	}
	for key, version := range t.versions {
		t.Watches, t.usesTable = append(t.Watches, redis.Watch{Key: []byte(key), Version: version}), true
	}
	t.IsTransaction = true
	c.run(&t.batch)
	return ""
}

func (c *conn) discard(args [][]byte) redis.Error {
	if !c.transaction.isOpen {
		return "ERR DISCARD without MULTI"
	}
	return c.unwatch(args)
}

// watch makes the next EXEC fail if it fails itself. A client may have sent both in one pipeline.
func (c *conn) watch(args [][]byte) (err redis.Error) {
	t, r := &c.transaction, redis.Result{}
	switch {
	case t.isOpen:
		return "ERR WATCH inside MULTI is not allowed"
	case len(t.versions)+len(args)-1 > kv.MaxBatch:
		err = redis.Error(fmt.Sprintf("ERR a connection watches at most %d keys", kv.MaxBatch))
	case t.versions != nil && t.watchedTable != c.table:
		err = "ERR a transaction cannot watch keys of two tables: UNWATCH first"
	default:
		var b batch
		b.add(redis.Lookup(args[0]), args)
		err = replyTo(c.submit(&b, &r))
	}
	if t.hasErrors = t.hasErrors || err != "" || len(r.Watches) == 0; err == "" {
		t.addWatches(c.table, r.Watches)
		c.writeResult(&r)
	}
	return err
}

func (c *conn) unwatch([][]byte) redis.Error {
	c.transaction = transaction{}
	c.out.OK()
	return ""
}
