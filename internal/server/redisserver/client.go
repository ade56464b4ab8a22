package redisserver

// The commands on the connection itself.

import (
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/kv"
)

func (c *conn) hello(args [][]byte) redis.Error {
	version, isValid := int64(2), true
	if len(args) > 1 {
		version, isValid = resp.ParseInt(args[1])
	} else if c.out.IsRESP3 {
		version = 3
	}
	switch {
	case !isValid:
		return "ERR Protocol version is not an integer or out of range"
	case version != 2 && version != 3:
		return "NOPROTO unsupported protocol version"
	}
	if err := c.applyHelloOptions(args[min(2, len(args)):]); err != "" {
		return err
	}
	if c.parser.IsAnonymous {
		return "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO AUTH <user> <pass> option " +
			"can be used to authenticate the client and select the RESP protocol version at the same time"
	}
	c.setProtocol(version == 3)
	c.out.Map(7)
	c.out.Strings("server", "redis", "version", redisVersion, "proto")
	c.out.Int(version)
	c.out.Strings("id")
	c.out.Int(c.id)
	c.out.Strings("mode", "standalone", "role", "master", "modules")
	c.out.Array(0)
	return ""
}

func (c *conn) applyHelloOptions(args [][]byte) (err redis.Error) {
	for len(args) > 0 && err == "" {
		switch {
		case redis.IsWord(args[0], "auth") && len(args) >= 3:
			err, args = c.login(string(args[1]), string(args[2])), args[3:]
		case redis.IsWord(args[0], "setname") && len(args) >= 2:
			err, args = c.rename(args[1]), args[2:]
		default:
			return redis.Error(fmt.Sprintf("ERR Syntax error in HELLO option '%.128s'", args[0]))
		}
	}
	return err
}

func (c *conn) setProtocol(isRESP3 bool) {
	c.out.IsRESP3 = isRESP3
	c.subscriptions.isRESP3.Store(isRESP3)
}

func (c *conn) ping(args [][]byte) redis.Error {
	if !c.isOnlyListening() || len(args) > 2 {
		c.addToBatch(redis.Lookup(args[0]), args)
		return ""
	}
	c.writeList([]string{"pong", string(slices.Concat(args[1:]...))})
	return ""
}

func (c *conn) quit([][]byte) redis.Error {
	c.isDone = true
	c.out.OK()
	return ""
}

func (c *conn) reset([][]byte) redis.Error {
	c.unsubscribeAll()
	c.transaction, c.table, c.name = transaction{}, "0", ""
	c.setProtocol(false)
	c.loginWithoutSecret()
	c.out.Status("RESET")
	return ""
}

func (c *conn) clientID([][]byte) redis.Error {
	c.out.Int(c.id)
	return ""
}

func (c *conn) getName([][]byte) redis.Error {
	if c.name == "" {
		c.out.Null()
	} else {
		c.out.Strings(c.name)
	}
	return ""
}

func (c *conn) setName(args [][]byte) redis.Error {
	err := c.rename(args[2])
	if err == "" {
		c.out.OK()
	}
	return err
}

func (c *conn) rename(name []byte) redis.Error {
	switch {
	case len(name) > kv.MaxKeyBytes:
		return redis.Error(fmt.Sprintf("ERR a client's name has at most %d bytes", kv.MaxKeyBytes))
	case slices.ContainsFunc(name, func(b byte) bool { return b < '!' || b > '~' }):
		return "ERR Client names cannot contain spaces, newlines or special characters."
	}
	c.name = string(name)
	return ""
}

// setInfo discards the name and version of the client's library, since no command shows them.
func (c *conn) setInfo(args [][]byte) redis.Error {
	if !redis.IsWord(args[2], "lib-name") && !redis.IsWord(args[2], "lib-ver") {
		return redis.Error(fmt.Sprintf("ERR Unrecognized option '%.128s'", args[2]))
	}
	c.out.OK()
	return ""
}
