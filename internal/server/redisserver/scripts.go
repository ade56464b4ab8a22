package redisserver

// The node's cache of scripts.

import (
	"errors"

	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// resolveScript turns an EVALSHA into an EVAL, since the home node has another cache. If it cannot,
// or a script does not compile, the batch has the error in its proper place.
func (c *conn) resolveScript(command *redis.Command, args [][]byte) {
	switch command.Name {
	case "eval":
		_, _ = c.server.cfg.Scripts.Load(args[1])
	case "evalsha":
		if source, isCached := c.server.cfg.Scripts.Source(args[1]); isCached {
			args[0], args[1] = args[0][:len("eval")], source
		}
	}
}

func (c *conn) scriptLoad(args [][]byte) redis.Error {
	if err := c.requireRight(access.OnAny(access.Write)); err != "" {
		return err
	}
	sha, err := c.server.cfg.Scripts.Load(args[2])
	if errors.Is(err, kv.ErrOverloaded) {
		return replyTo(err)
	}
	if err != nil {
		return redis.Error(err.Error())
	}
	c.out.Strings(sha)
	return ""
}

func (c *conn) scriptExists(args [][]byte) redis.Error {
	c.out.Array(len(args) - 2)
	for _, sha := range args[2:] {
		_, isCached := c.server.cfg.Scripts.Source(sha)
		c.out.Flag(isCached)
	}
	return ""
}

func (c *conn) scriptFlush(args [][]byte) redis.Error {
	if !isFlushMode(args[2:]) {
		return "ERR SCRIPT FLUSH only support SYNC|ASYNC option"
	}
	err := c.requireRight(access.OnAny(access.Write))
	if err == "" {
		c.server.cfg.Scripts.Flush()
		c.out.OK()
	}
	return err
}

// functionFlush has nothing to remove. Test suites call it to begin with an empty server.
func (c *conn) functionFlush(args [][]byte) redis.Error {
	if !isFlushMode(args[2:]) {
		return "ERR FUNCTION FLUSH only supports SYNC|ASYNC option"
	}
	c.out.OK()
	return ""
}
