package redisserver

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// The codes of failures. LOADING and TRYAGAIN must never be used: if the first command of a pipeline
// gets one, go-redis resends all of it.
const (
	// unavailable means that nothing was written, and nothing will be.
	unavailable = "UNAVAILABLE "
	// inDoubt means that the command may have been applied, or may be yet.
	inDoubt = "INDOUBT "
	// outOfMemory means that nothing was written, because the data have reached their share of the memory.
	outOfMemory = "OOM "
)

// replyTo converts an error of the gateway, which may be nil.
func replyTo(err error) redis.Error {
	code := "ERR "
	switch {
	case err == nil:
		return ""
	case isInDoubt(err):
		code = inDoubt
	case isAny(err, kv.ErrMemoryFull):
		code = outOfMemory + "command not allowed: "
	case isAny(err, access.ErrForbidden):
		code = "NOPERM "
	case isAny(err, access.ErrUnauthenticated):
		code = "NOAUTH "
	case isAny(err, kv.ErrNotReady, kv.ErrNoQuorum, kv.ErrOverloaded, kv.ErrLocked, kv.ErrClosed,
		kv.ErrDiskFull, kv.ErrOldMembers, access.ErrTooManyRequests):
		code = unavailable
	case isAny(err, context.DeadlineExceeded, context.Canceled):
		return unavailable + "the command could not be run in time, and has written nothing: try again"
	}
	return redis.Error(code + err.Error())
}

func isInDoubt(err error) bool { return isAny(err, kv.ErrNotAcknowledged, kv.ErrOutcomeUnknown) }

func isAny(err error, causes ...error) bool {
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

func (c *conn) writeError(err redis.Error) {
	start := len(c.out.Bytes)
	c.out.Error(string(err))
	c.countError(c.out.Bytes[start+1:])
}

func errUnknown(args [][]byte) redis.Error {
	const maxQuoted = 128
	var quoted []byte
	for i := 1; i < len(args) && len(quoted) < maxQuoted; i++ {
		quoted = fmt.Appendf(quoted, "'%s' ", excerpt(args[i], maxQuoted-len(quoted)))
	}
	name := excerpt(args[0], maxQuoted)
	return redis.Error(fmt.Sprintf("ERR unknown command '%s', with args beginning with: %s%s", name, quoted, hintFor(name)))
}

// hintFor explains common Redis commands that are missing, so that they do not look like typing errors.
func hintFor(command []byte) string {
	switch string(bytes.ToLower(command)) {
	case "lpush", "rpush", "lpop", "rpop", "blpop", "brpop", "lrange", "llen", "zadd", "zincrby", "zrange",
		"zrangebyscore", "zremrangebyscore", "zcard", "xadd", "xread", "xreadgroup", "xgroup":
		return "(kvnode has no lists, sorted sets or streams)"
	case "save", "bgsave", "dump", "restore":
		return "(use 'kvnode backup' and 'kvnode restore')"
	case "cluster":
		return "(connect to any kvnode as to a standalone Redis, or as to a Sentinel)"
	}
	return ""
}

// excerpt returns what Redis quotes of an argument, which it treats as a C string.
func excerpt(arg []byte, maxBytes int) []byte {
	text, _, _ := bytes.Cut(arg[:min(len(arg), maxBytes)], []byte{0})
	return text
}
