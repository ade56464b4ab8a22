package torture

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/cli/internal/torture/internal/countcheck"
	respclient "github.com/kvnode/kvnode/internal/base/format/resp/client"
)

var (
	// errRedisRefused means that a Redis command had no effect, and errRedisInDoubt that it may have had.
	errRedisRefused = errors.New("refused")
	errRedisInDoubt = errors.New("in doubt")
	// errRedisReply means that no fault explains a reply.
	errRedisReply = errors.New("unexpected reply")
)

// redisWrite returns the command that increments or drains a counter.
func redisWrite(c countcheck.Counter, isDrain bool) []string {
	switch {
	case isDrain:
		return []string{"GETDEL", c.Key}
	case c.Field != "":
		return []string{"HINCRBY", c.Key, c.Field, "1"}
	default:
		return []string{"INCR", c.Key}
	}
}

// askRedis sends a command that returns a number, on a connection of its own.
func (n *node) askRedis(ctx context.Context, database string, command []string) (int64, error) {
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", n.resp)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", errRedisRefused, err)
	}
	conn := &respclient.Conn{Conn: socket}
	defer func() { _ = conn.Close() }()
	if reply, err := conn.Do("SELECT", database); reply != "OK" {
		return 0, errors.Join(fmt.Errorf("%w: SELECT: %s", errRedisRefused, reply), err)
	}
	reply, err := conn.Do(command...)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", errRedisInDoubt, err)
	}
	return parseRedisNumber(reply)
}

// parseRedisNumber returns the number in a reply, which is 0 for an absent key.
func parseRedisNumber(reply string) (int64, error) {
	number, err := strconv.ParseInt(reply, 10, 64)
	switch code, _, _ := strings.Cut(reply, " "); {
	case err == nil, reply == "nil":
		return number, nil
	case code == "UNAVAILABLE":
		return 0, fmt.Errorf("%w: %s", errRedisRefused, reply)
	case code == "INDOUBT":
		return 0, fmt.Errorf("%w: %s", errRedisInDoubt, reply)
	default:
		return 0, fmt.Errorf("%w: %s", errRedisReply, reply)
	}
}
