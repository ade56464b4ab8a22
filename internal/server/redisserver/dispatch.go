package redisserver

import (
	"fmt"
	"strings"

	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/users/access"
)

// handler implements a command outside a batch. It either writes a reply or returns an error.
type handler func(c *conn, args [][]byte) redis.Error

func handlers() map[string]handler {
	return map[string]handler{
		"hello": (*conn).hello, "auth": (*conn).auth, "quit": (*conn).quit, "reset": (*conn).reset, "ping": (*conn).ping,
		"multi": (*conn).multi, "exec": (*conn).exec, "discard": (*conn).discard, "watch": (*conn).watch, "unwatch": (*conn).unwatch,
		"select": (*conn).selectTable, "keys": (*conn).keys, "scan": (*conn).scan, "dbsize": (*conn).dbSize,
		"flushdb": (*conn).flushDB, "flushall": (*conn).flushAll, "info": (*conn).info,
		"subscribe": subscribe(byName), "unsubscribe": unsubscribe(byName),
		"psubscribe": subscribe(byPattern), "punsubscribe": unsubscribe(byPattern),
		"ssubscribe": subscribe(byShard), "sunsubscribe": unsubscribe(byShard),

		"client": oneOf(
			subcommand{"id", 2, (*conn).clientID}, subcommand{"getname", 2, (*conn).getName},
			subcommand{"setname", 3, (*conn).setName}, subcommand{"setinfo", 4, (*conn).setInfo}),
		"command":  oneOf(subcommand{"info", -1, (*conn).commandInfo}, subcommand{"count", 2, (*conn).commandCount}),
		"config":   oneOf(subcommand{"get", -3, (*conn).configGet}),
		"function": oneOf(subcommand{"flush", -2, (*conn).functionFlush}),
		"pubsub": oneOf(
			subcommand{"numsub", -2, numSubscribers(byName)}, subcommand{"channels", -2, listChannels(byName)},
			subcommand{"shardnumsub", -2, numSubscribers(byShard)}, subcommand{"shardchannels", -2, listChannels(byShard)}),
		"sentinel": oneOf(
			subcommand{"get-master-addr-by-name", 3, (*conn).masterAddress}, subcommand{"master", 3, (*conn).master},
			subcommand{"masters", 2, (*conn).masters}, subcommand{"sentinels", 3, (*conn).sentinels},
			subcommand{"replicas", 3, (*conn).replicas}, subcommand{"slaves", 3, (*conn).replicas}),
		"script": oneOf(
			subcommand{"load", 3, (*conn).scriptLoad}, subcommand{"exists", -3, (*conn).scriptExists},
			subcommand{"flush", -2, (*conn).scriptFlush}),
	}
}

// dispatch adds a command to the batch or the transaction, or runs it.
func (c *conn) dispatch(args [][]byte) {
	command := redis.Lookup(args[0])
	if command == nil && (redis.IsWord(args[0], "post") || redis.IsWord(args[0], "host:")) {
		c.server.warn("an HTTP request has reached the Redis port", "from", c.socket.RemoteAddr().String())
		c.isDone = true // or a web page could send commands in its body
		return
	}
	switch err := c.admit(command, args); {
	case err != "":
		c.fail(c.noteRefusal(command, err))
	case c.transaction.isOpen && !command.Is(redis.Unqueued):
		c.enqueue(command, args)
	case command.RunsInBatch() && (command.Is(redis.Write) || c.server.handlers[command.Name] == nil):
		c.addToBatch(command, args)
	default:
		c.runPending()
		if err := c.server.handlers[command.Name](c, args); err != "" {
			c.fail(err)
		}
	}
	c.maybeSendReplies()
}

// admit makes the checks that apply to every command.
func (c *conn) admit(command *redis.Command, args [][]byte) redis.Error {
	switch {
	case command == nil:
		return errUnknown(args)
	case !command.Accepts(len(args)):
		return redis.ErrArity(command.Name)
	case c.parser.IsAnonymous && !command.Is(redis.Anonymous):
		return "NOAUTH Authentication required."
	case c.isOnlyListening() && !command.Is(redis.Subscribed):
		return redis.Error("ERR Can't execute '" + command.Name + "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context")
	case command.Name == "flushall": // it checks each database, whichever table is selected
		return c.requireRight(access.OnAny(access.Write))
	case command.Is(redis.Read|redis.Write) && c.table == "":
		return "ERR no table is selected, because the last SELECT has failed: repeat it"
	case command.Is(redis.Write):
		return c.authorize(gateway.Put, c.table)
	case command.Is(redis.Read):
		return c.authorize(gateway.Get, c.table)
	case command.Publishes():
		return c.authorize(gateway.Put, channelsTable)
	}
	return ""
}

// authorize checks a right, and charges the command to the user's rate. The gateway checks whole
// batches, but one forbidden command must not fail the others.
func (c *conn) authorize(verb gateway.Verb, table string) redis.Error {
	if c.server.cfg.Users == nil {
		return ""
	}
	return c.requireRight(verb.Right(table))
}

func (c *conn) requireRight(right access.Right) redis.Error {
	err := c.user.Check(right)
	if err == nil {
		err = c.user.Count()
	}
	return replyTo(err)
}

// fail answers a command with an error, after those before it.
func (c *conn) fail(err redis.Error) {
	c.runPending()
	c.writeError(err)
}

func (c *conn) maybeSendReplies() {
	if len(c.out.Bytes) >= keptBufferBytes/2 || c.held.reply > 0 {
		c.sendReplies()
	}
}

// subcommand has an arity like that of redis.Command.
type subcommand struct {
	name  string
	arity int
	run   handler
}

// oneOf returns the handler of a command with subcommands. The first is the default.
func oneOf(all ...subcommand) handler {
	return func(c *conn, args [][]byte) redis.Error {
		var names []string
		for _, sub := range all {
			if names = append(names, sub.name); len(args) > 1 && !redis.IsWord(args[1], sub.name) {
				continue
			}
			if !(&redis.Command{Arity: sub.arity}).Accepts(len(args)) {
				return redis.ErrArity(string(args[0]) + "|" + sub.name)
			}
			return sub.run(c, args)
		}
		return redis.Error(fmt.Sprintf("ERR unknown subcommand '%.128s'. Try %s.", args[1], strings.ToUpper(string(args[0])+" "+strings.Join(names, "|"))))
	}
}
