package redis

import (
	"iter"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/features/redis/value"
)

// Command describes a command.
type Command struct {
	// Name is in lower case.
	Name string
	// Arity counts the arguments, including the name. If it is negative, its magnitude is a minimum.
	Arity int

	flags Flags
	keys  keyLayout
	// run is nil for a command that only the server implements.
	run commandFunc
}

// commandFunc either writes a reply, or returns an error and has changed nothing.
type commandFunc func(tx *Tx, args [][]byte) Error

// Flags are properties of a command.
type Flags uint8

// The flags.
const (
	// Read and Write say how a command uses the selected table.
	Read Flags = 1 << iota
	Write
	// NoScript keeps a command out of scripts, although it can be in a batch.
	NoScript
	// Unqueued commands run at once after MULTI.
	Unqueued
	// Anonymous commands work before login.
	Anonymous
	// Subscribed commands work on a RESP2 connection that has subscriptions.
	Subscribed
	// Removes marks the writes that add no data, and so work while the memory is full.
	Removes
)

// keyLayout says which arguments are keys.
type keyLayout uint8

const (
	noKeys keyLayout = iota
	oneKey
	allKeys
	keysAndValues
	twoKeys
	// countedKeys follow their number, and so have no fixed positions.
	countedKeys
)

// byName is not a literal, because scripts look commands up, which would be an initialization cycle.
var byName = map[string]*Command{} //nolint:gochecknoglobals // only init changes it

func init() { //nolint:gochecknoinits // see byName
	for _, c := range Commands() {
		byName[c.Name] = &c
	}
}

// Commands returns all commands.
func Commands() []Command {
	return slices.Concat(keyCommands(), collectionCommands(), otherCommands())
}

// Lookup returns the command with a name in any case, or nil.
func Lookup(name []byte) *Command {
	var lower [16]byte
	if len(name) > len(lower) {
		return nil
	}
	for i, c := range name {
		lower[i] = c | 0x20 // names have only letters, and nothing else becomes one
	}
	return byName[string(lower[:len(name)])]
}

// Is reports whether the command has any of the flags.
func (c *Command) Is(flags Flags) bool { return c.flags&flags != 0 }

// RunsInBatch reports whether a Tx can run the command.
func (c *Command) RunsInBatch() bool { return c.run != nil }

// Accepts reports whether the command may have n arguments, including its name.
func (c *Command) Accepts(n int) bool { return n == c.Arity || c.Arity < 0 && n >= -c.Arity }

// KeyRange returns the positions of the keys as COMMAND does, where -1 is the last argument.
func (c *Command) KeyRange() (first, last, step int) {
	r := [...][3]int{oneKey: {1, 1, 1}, allKeys: {1, -1, 1}, keysAndValues: {1, -1, 2}, twoKeys: {1, 2, 1}, countedKeys: {}}[c.keys]
	return r[0], r[1], r[2]
}

// Keys yields the arguments that are keys.
func (c *Command) Keys(args [][]byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		first, last, step := c.KeyRange()
		if c.keys == countedKeys {
			keys, _ := countedKeysOf(args)
			slices.Values(keys)(yield)
		}
		for i := first; i > 0 && i < len(args) && yield(args[i]) && i != last; {
			i += step
		}
	}
}

// IsWord reports whether an argument is a keyword, in any case.
func IsWord(arg []byte, word string) bool {
	return len(arg) == len(word) && strings.EqualFold(string(arg), word)
}

func keyCommands() []Command {
	return []Command{
		{"get", 2, Read, oneKey, get},
		{"mget", -2, Read, allKeys, mget},
		{"strlen", 2, Read, oneKey, strlen},
		{"getrange", 4, Read, oneKey, getRange},
		{"set", -3, Write, oneKey, set},
		{"setnx", 3, Write, oneKey, setNX},
		{"setex", 4, Write, oneKey, setWithExpiry(seconds)},
		{"psetex", 4, Write, oneKey, setWithExpiry(milliseconds)},
		{"getset", 3, Write, oneKey, getSet},
		{"getdel", 2, Write | Removes, oneKey, getDel},
		{"getex", -2, Write | Removes, oneKey, getEx},
		{"mset", -3, Write, keysAndValues, mset},
		{"msetnx", -3, Write, keysAndValues, msetNX},
		{"append", 3, Write, oneKey, appendString},
		{"incr", 2, Write, oneKey, increment(1)},
		{"decr", 2, Write, oneKey, increment(-1)},
		{"incrby", 3, Write, oneKey, increment(1)},
		{"decrby", 3, Write, oneKey, increment(-1)},
		{"incrbyfloat", 3, Write, oneKey, incrByFloat},

		{"exists", -2, Read, allKeys, exists},
		{"type", 2, Read, oneKey, typeOf},
		{"del", -2, Write | Removes, allKeys, del},
		{"unlink", -2, Write | Removes, allKeys, del},
		{"rename", 3, Write, allKeys, rename},
		{"renamenx", 3, Write, allKeys, renameNX},
		{"ttl", 2, Read, oneKey, ttl(seconds)},
		{"pttl", 2, Read, oneKey, ttl(milliseconds)},
		{"expiretime", 2, Read, oneKey, ttl(unixSeconds)},
		{"pexpiretime", 2, Read, oneKey, ttl(unixMilliseconds)},
		{"expire", -3, Write | Removes, oneKey, expire(seconds)},
		{"pexpire", -3, Write | Removes, oneKey, expire(milliseconds)},
		{"expireat", -3, Write | Removes, oneKey, expire(unixSeconds)},
		{"pexpireat", -3, Write | Removes, oneKey, expire(unixMilliseconds)},
		{"persist", 2, Write | Removes, oneKey, persist},
	}
}

func collectionCommands() []Command {
	return []Command{
		{"hget", 3, Read, oneKey, reading(value.Hash, hget)},
		{"hmget", -3, Read, oneKey, reading(value.Hash, hmget)},
		{"hgetall", 2, Read, oneKey, reading(value.Hash, hgetAll)},
		{"hexists", 3, Read, oneKey, reading(value.Hash, hasFields)},
		{"hlen", 2, Read, oneKey, reading(value.Hash, countFields)},
		{"hkeys", 2, Read, oneKey, reading(value.Hash, hkeys)},
		{"hvals", 2, Read, oneKey, reading(value.Hash, hvals)},
		{"hscan", -3, Read, oneKey, scanFields(value.Hash)},
		{"hset", -4, Write, oneKey, hset},
		{"hmset", -4, Write, oneKey, hset},
		{"hsetnx", 4, Write, oneKey, changing(value.Hash, hsetNX)},
		{"hdel", -3, Write | Removes, oneKey, changing(value.Hash, removeFields)},
		{"hincrby", 4, Write, oneKey, hincrBy},
		{"hincrbyfloat", 4, Write, oneKey, hincrByFloat},
		{"hstrlen", 3, Read, oneKey, reading(value.Hash, hstrlen)},
		{"hrandfield", -2, Read, oneKey, hrandField},

		{"sismember", 3, Read, oneKey, reading(value.Set, hasFields)},
		{"smismember", -3, Read, oneKey, reading(value.Set, smisMember)},
		{"smembers", 2, Read, oneKey, reading(value.Set, smembers)},
		{"scard", 2, Read, oneKey, reading(value.Set, countFields)},
		{"sscan", -3, Read, oneKey, scanFields(value.Set)},
		{"sadd", -3, Write, oneKey, changing(value.Set, sadd)},
		{"srem", -3, Write | Removes, oneKey, changing(value.Set, removeFields)},
		{"srandmember", -2, Read, oneKey, srandMember},
		{"spop", -2, Write | Removes, oneKey, spop},
		{"smove", 4, Write, twoKeys, smove},
		{"sunion", -2, Read, allKeys, replying(union)},
		{"sinter", -2, Read, allKeys, replying(intersection)},
		{"sdiff", -2, Read, allKeys, replying(difference)},
		{"sintercard", -3, Read, countedKeys, sinterCard},
		{"sunionstore", -3, Write, allKeys, storing(union)},
		{"sinterstore", -3, Write, allKeys, storing(intersection)},
		{"sdiffstore", -3, Write, allKeys, storing(difference)},
	}
}

func otherCommands() []Command {
	return []Command{
		{"ping", -1, Subscribed, noKeys, ping},
		{"echo", 2, 0, noKeys, echo},
		{"time", 1, 0, noKeys, currentTime},
		{"publish", 3, 0, noKeys, publish},
		{"spublish", 3, 0, noKeys, publishSharded},
		{"role", 1, NoScript, noKeys, role},

		{"eval", -3, Write | NoScript, noKeys, eval},
		{"evalsha", -3, Write | NoScript, noKeys, missingScript},
		{"watch", -2, Read | NoScript | Unqueued, allKeys, watch},
		{"unwatch", 1, NoScript, noKeys, unwatch},

		{"multi", 1, Unqueued, noKeys, nil},
		{"exec", 1, Unqueued, noKeys, nil},
		{"discard", 1, Unqueued, noKeys, nil},
		{"keys", 2, Read, noKeys, nil},
		{"scan", -2, Read, noKeys, nil},
		{"dbsize", 1, Read, noKeys, nil},
		{"flushdb", -1, Write, noKeys, nil},
		{"flushall", -1, Write, noKeys, nil},
		{"hello", -1, Anonymous, noKeys, nil},
		{"auth", -2, Anonymous, noKeys, nil},
		{"quit", -1, Anonymous | Subscribed | Unqueued, noKeys, nil},
		{"reset", 1, Anonymous | Subscribed | Unqueued, noKeys, nil},
		{"select", 2, 0, noKeys, nil},
		{"info", -1, 0, noKeys, nil},
		{"command", -1, 0, noKeys, nil},
		{"client", -2, 0, noKeys, nil},
		{"config", -2, 0, noKeys, nil},
		{"function", -2, 0, noKeys, nil},
		{"script", -2, 0, noKeys, nil},
		{"subscribe", -2, Subscribed, noKeys, nil},
		{"psubscribe", -2, Subscribed, noKeys, nil},
		{"ssubscribe", -2, Subscribed, noKeys, nil},
		{"unsubscribe", -1, Subscribed, noKeys, nil},
		{"punsubscribe", -1, Subscribed, noKeys, nil},
		{"sunsubscribe", -1, Subscribed, noKeys, nil},
		{"pubsub", -2, 0, noKeys, nil},
		{"sentinel", -2, 0, noKeys, nil},
	}
}
