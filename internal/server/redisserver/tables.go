package redisserver

// The commands on whole tables.

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/features/redis/value"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/kv"
)

// numDatabases is the number of tables, named 0, 1 and so on, that exist for clients from the start.
const numDatabases = 16

func isDatabase(table string) bool {
	n, ok := resp.ParseInt([]byte(table))
	return ok && n >= 0 && n < numDatabases
}

func isAbsentDatabase(table string, err error) bool {
	return errors.Is(err, kv.ErrNoTable) && isDatabase(table)
}

// selectTable does not ask for a numbered database. Clients select one when they connect, and most
// would not repeat that after a passing failure.
func (c *conn) selectTable(args [][]byte) redis.Error {
	table, err := string(args[1]), error(nil)
	if c.table = ""; !tablerules.IsName(table) {
		err = kv.ErrNoTable
	} else if !isDatabase(table) {
		err = c.checkTable(table)
	}
	switch _, isNumber := resp.ParseInt(args[1]); {
	case err == nil:
		c.table = table
		c.out.OK()
	case errors.Is(err, kv.ErrNoTable) && isNumber:
		return "ERR DB index is out of range"
	case errors.Is(err, kv.ErrNoTable):
		return redis.Error(fmt.Sprintf("ERR there is no table %.128q: create it with 'kvnode table create NAME --type redis'", table))
	}
	return replyTo(err)
}

// checkTable fails unless a table is a Redis table that the user may read.
func (c *conn) checkTable(table string) error {
	return c.view().RunRedis(kv.WithCallOptions(c.ctx, kv.CallOptions{Local: true}), table, &redis.Batch{}, &redis.Result{})
}

func (c *conn) keys(args [][]byte) redis.Error {
	pattern, err := redis.ParsePattern(args[1])
	if err != "" {
		return err
	}
	keys, _, err := c.listKeys(0, redis.ScanOptions{Pattern: pattern, Count: math.MaxInt})
	if err == "" {
		c.writeList(keys)
	}
	return err
}

func (c *conn) scan(args [][]byte) redis.Error {
	cursor, err := redis.ParseCursor(args[1])
	if err != "" {
		return err
	}
	o, err := redis.ParseScanOptions(args[2:], true)
	if err != "" {
		return err
	}
	keys, cursor, err := c.listKeys(cursor, o)
	if err == "" {
		c.out.Array(2)
		c.out.Strings(strconv.FormatUint(cursor, 10))
		c.writeList(keys)
	}
	return err
}

func (c *conn) writeList(all []string) {
	size := resp.BulkSize(len(all)) - len(all)
	for _, s := range all {
		size += resp.BulkSize(len(s))
	}
	c.out.Bytes = slices.Grow(c.out.Bytes, size)
	c.out.Array(len(all))
	c.out.Strings(all...)
}

func (c *conn) listKeys(cursor uint64, o redis.ScanOptions) (keys []string, next uint64, err redis.Error) {
	var bytes int
	var failure error
	next, err = c.walk(cursor, o.Count, func(key string, kind value.Kind) bool {
		if o.Pattern.Matches(key) && (o.Type == nil || redis.IsWord(o.Type, redis.TypeName(kind))) {
			keys, bytes = append(keys, key), bytes+len(key)
		}
		failure = c.checkListing(len(keys), bytes)
		return failure == nil
	})
	return keys, next, cmp.Or(replyTo(failure), err)
}

// checkListing returns an error if a list of keys must not grow further.
func (c *conn) checkListing(keys, bytes int) error {
	switch size := listingBytes(keys, bytes); {
	case keys > redis.MaxListedKeys || bytes > redis.MaxBytes:
		return fmt.Errorf("more than %d keys or 24 MiB match: use a narrower pattern, or SCAN", redis.MaxListedKeys)
	case c.ctx.Err() != nil:
		return fmt.Errorf("list the keys: %w", c.ctx.Err())
	case size > c.held.reply && size > c.smallReplyBytes():
		return c.reserveReply(size+size/4, redis.MaxBytes)
	}
	return nil
}

// listingBytes returns the memory of a list of names, which may be copies, together with its reply.
func listingBytes(names, bytes int) int {
	const overheadBytes = 48
	return 2*bytes + names*overheadBytes
}

func (c *conn) dbSize([][]byte) redis.Error {
	var n int64
	_, err := c.walk(0, math.MaxInt, func(string, value.Kind) bool {
		n++
		return true
	})
	if err == "" {
		c.out.Int(n)
	}
	return err
}

func (c *conn) walk(cursor uint64, count int, visit func(string, value.Kind) bool) (uint64, redis.Error) {
	next, err := c.view().ScanRedis(c.ctx, c.table, cursor, count, visit)
	if isAbsentDatabase(c.table, err) {
		return 0, ""
	}
	return next, replyTo(err)
}

func (c *conn) flushDB(args [][]byte) redis.Error {
	switch err := c.checkTable(c.table); {
	case isAbsentDatabase(c.table, err):
		return c.clear(args, nil)
	case err != nil:
		return replyTo(err)
	}
	return c.clear(args, []string{c.table})
}

func (c *conn) flushAll(args [][]byte) redis.Error {
	var tables []string
	for n := range numDatabases {
		table := strconv.Itoa(n)
		if err := c.user.Check(gateway.ClearTable.Right(table)); err != nil {
			return replyTo(err)
		}
		if err := c.checkTable(table); err == nil {
			tables = append(tables, table)
		} else if !errors.Is(err, kv.ErrNoTable) && !errors.Is(err, redis.ErrNotRedis) {
			return replyTo(err)
		}
	}
	return c.clear(args, tables)
}

// clear has no timeout, so it first sends the replies to earlier commands.
func (c *conn) clear(args [][]byte, tables []string) redis.Error {
	if !isFlushMode(args[1:]) {
		return redis.ErrSyntax
	}
	c.sendReplies()
	defer c.restartTimeout()
	for _, table := range tables {
		if err := c.view().ClearTable(c.server.ctx, table); err != nil && !errors.Is(err, kv.ErrNoTable) {
			return redis.Error(inDoubt + "some keys may be gone, so repeat the flush. Its last step failed: " + err.Error())
		}
	}
	c.out.OK()
	return ""
}

func isFlushMode(args [][]byte) bool {
	return len(args) == 0 || len(args) == 1 && (redis.IsWord(args[0], "sync") || redis.IsWord(args[0], "async"))
}
