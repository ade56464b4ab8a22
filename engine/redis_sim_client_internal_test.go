package engine

// The clients of the simulation in redis_sim_internal_test.go.

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/kv"
)

const (
	simSets      = 8
	readAccounts = "MGET account0 account1 account2 account3"
	slowScript   = "EVAL slow 0"
)

// simClient is one connection.
type simClient struct {
	*simTask

	result redis.Result
	// ownKey is a key that no other client sets.
	ownKey string
}

// work runs until the node is down. A client that is only counting keeps one key so busy that even
// a short overlap of two home nodes shows.
func (c *simClient) work(isCounting bool) {
	actions := []func(){c.lock, c.transfer, c.transfer, c.addMember, c.emptySet, c.setOwnKey, c.extendOthersKey, c.useSession}
	pause := 300 * time.Millisecond
	if c.w.isWhole {
		actions = append(actions, c.tally, c.tally, c.tally)
	}
	if isCounting {
		actions, pause = []func(){c.increment}, 100*time.Millisecond
	}
	for ; ; c.sleep(c.w.upTo(pause)) {
		if c.await(func() bool { return c.n.isDown || c.w.isBusy && c.n.servesTable() }); c.n.isDown {
			return
		}
		c.w.numWorking++
		actions[c.w.rand.IntN(len(actions))]()
		c.w.numWorking--
	}
}

func encodeCommands(commands ...string) (encoded []byte) {
	for _, command := range commands {
		encoded = resp.AppendCommand(encoded, strings.Fields(command)...)
	}
	return encoded
}

// scalarsOf flattens replies. A null is the empty string.
func scalarsOf(replies []byte) (scalars []string) {
	for len(replies) > 0 {
		reply, size := resp.ParseReply(replies)
		if replies = replies[size:]; reply.Type != resp.Array {
			scalars = append(scalars, string(reply.Bytes))
		}
	}
	return scalars
}

func sumOfReplies(replies ...string) (sum int) {
	for _, reply := range replies {
		n, _ := strconv.Atoi(reply) // an absent key counts as 0
		sum += n
	}
	return sum
}

func (c *simClient) newCall() *simCall {
	return &simCall{simTask: c.simTask, deadline: c.w.now + redis.Timeout}
}

func (c *simClient) read(commands ...string) []string {
	err := RedisTables(c.n.engine).Run(c.newCall(), simTable, &redis.Batch{Commands: encodeCommands(commands...)}, &c.result)
	c.w.check(promiseMerged, err == nil, "%s cannot read: %v", c.n.name, err)
	return scalarsOf(c.result.Replies)
}

// write runs a batch, which is an EXEC if it has watches. It adds a counter of the batch's own, which
// shows in the end how often it was applied. There are no replies unless it is known to be applied.
func (c *simClient) write(watches []redis.Watch, commands ...string) (replies []string, applied simRange) {
	w, call, began, marker := c.w, c.newCall(), c.w.now, c.w.unique("batch")
	if commands = slices.Insert(commands, 0, "INCR "+marker); w.chance(0.05) && !strings.HasPrefix(commands[len(commands)-1], "EVAL") {
		commands = append(commands, slowScript)
	}
	if c.await(func() bool { return !c.n.isInScript || c.n.grant() == nil }); c.n.isDown {
		return nil, applied
	}
	b := &redis.Batch{Commands: encodeCommands(commands...), Writes: true, IsTransaction: watches != nil, Watches: watches}
	err := RedisTables(c.n.engine).Run(call, simTable, b, &c.result)
	switch {
	case errors.Is(err, kv.ErrNotAcknowledged) || err == nil && c.n.isDown:
		w.count("in doubt", c.n.name, began, commands, err)
		w.check(promiseCertain, call.wasBehindScript, "%s is in doubt about %s: %v", c.n.name, marker, err)
		applied.most = 1
	case err != nil:
		w.count("refused", c.n.name, began, commands, err)
		w.check(promiseMerged, errors.Is(err, kv.ErrOverloaded) || errors.Is(err, kv.ErrNotReady) || errors.Is(err, kv.ErrClosed), "not UNAVAILABLE: %v", err)
	case len(scalarsOf(c.result.Replies)) == 1:
		w.count("aborted transfer")
	default:
		replies, applied = scalarsOf(c.result.Replies)[1:], simRange{1, 1}
		w.check(promiseMerged, !strings.Contains(string(c.result.Replies), "-CONFLICT"), "%s has no verdict for %q", c.n.name, commands)
		w.count("acknowledged", c.n.name, began, commands, replies)
		w.check(promiseMerged, c.read("GET " + marker)[0] == "1", "%s does not read its own %s", c.n.name, marker)
	}
	// The step must end a forwarded call by itself, since only it can tell UNAVAILABLE from INDOUBT.
	// It cannot if this node is the home, and the batch has left the step while a script has the mutex.
	isInTime := w.now <= call.deadline && (call.err == nil || !call.isForwarded || call.wasBehindScript)
	w.check(promiseMerged, isInTime || c.n.isDown || c.n.resumedAt > began, "%s has not answered %s in time", c.n.name, marker)
	w.counters[marker] = applied
	return replies, applied
}

func (c *simClient) increment() {
	w, floor := c.w, c.w.highestReply
	replies, applied := c.write(nil, "INCR counter")
	if w.counters["counter"] = w.counters["counter"].plus(applied); replies == nil {
		return
	}
	n := sumOfReplies(replies[0])
	w.check(promiseOrdered, n > floor, "INCR returns %d after %d was acknowledged", n, floor)
	w.check(promiseExclusive, !w.isReplied[n], "INCR returns %d twice", n)
	w.highestReply, w.isReplied[n] = max(w.highestReply, n), true
}

// lock takes the lock for a while. Instead of letting it expire, clients release it for an owner who has given up.
func (c *simClient) lock() {
	w, token := c.w, c.w.unique("token")
	replies, _ := c.write(nil, "SET lock "+token+" NX GET")
	if replies != nil && replies[0] == "" {
		w.count("lock taken")
		w.check(promiseExclusive, w.holder == "", "%s and %s both hold the lock", w.holder, token)
		w.holder = token
		c.sleep(w.upTo(500 * time.Millisecond))
		w.holder = ""
	}
	if w.isGivenUp[token] = true; replies == nil {
		return
	}
	if owner := cmp.Or(replies[0], token); w.isGivenUp[owner] {
		c.write(nil, "EVAL unlock 1 lock "+owner)
	} else {
		w.count("lock refused")
	}
}

func (c *simClient) transfer() {
	accounts, amount := c.w.rand.Perm(4), 1+c.w.rand.IntN(1000)
	from, to := fmt.Sprint("account", accounts[0]), fmt.Sprint("account", accounts[1])
	balances := c.read("WATCH "+from+" "+to, "GET "+from, "GET "+to)[1:]
	replies, _ := c.write(c.result.Watches, readAccounts,
		fmt.Sprintf("SET %s %d", from, sumOfReplies(balances[0])-amount), fmt.Sprintf("SET %s %d", to, sumOfReplies(balances[1])+amount))
	if replies != nil {
		c.w.count("transfer")
		c.w.check(promiseExclusive, sumOfReplies(replies[:4]...) == 0, "a transfer finds the balances %v", replies[:4])
	}
}

func (c *simClient) addMember() {
	member := fmt.Sprint("set", c.w.rand.IntN(simSets), " ", c.w.unique("member"))
	_, applied := c.write(nil, "SADD "+member)
	c.w.additions[member] = applied
}

func (c *simClient) emptySet() {
	set := fmt.Sprint("set", c.w.rand.IntN(simSets))
	var commands []string
	for _, member := range c.read("SMEMBERS " + set) {
		commands = append(commands, "SREM "+set+" "+member)
	}
	if commands == nil {
		return
	}
	replies, applied := c.write(nil, slices.Clone(commands)...)
	for i, command := range commands {
		if member := strings.TrimPrefix(command, "SREM "); replies == nil || replies[i] == "1" {
			c.w.counts["removed member"] += applied.least
			c.w.removals[member] = c.w.removals[member].plus(applied)
		}
	}
}

// setOwnKey uses Put, which the home node applies in its step, even while a script is running.
func (c *simClient) setOwnKey() {
	if c.ownKey == "" {
		c.ownKey = c.w.unique("own")
	}
	text := c.w.unique("text")
	c.w.nextToBeSet = c.ownKey
	if c.sleep(c.w.upTo(200 * time.Millisecond)); c.n.isDown {
		return
	}
	if _, err := c.n.engine.Put(c.newCall(), simTable, []kv.KV{{Key: c.ownKey, Value: []byte(text)}}); err != nil {
		c.ownKey = "" // the write may still be applied
		return
	}
	c.sleep(c.w.upTo(300 * time.Millisecond))
	got := c.read("GET " + c.ownKey)[0]
	c.w.check(promiseMerged, got == text, "%s has set %s to %s, and reads %q", c.n.name, c.ownKey, text, got)
}

// extendOthersKey writes back the value that it has read, which must not undo a Put.
func (c *simClient) extendOthersKey() {
	c.write(nil, "EXPIRE "+cmp.Or(c.w.nextToBeSet, "own")+" 100000", slowScript)
}

// useSession leaves siblings that merge to something deleted or expired, if the network is split.
func (c *simClient) useSession() {
	commands := []string{"DEL session%d", "HINCRBY session%d visits 1", "HINCRBY session%d visits 1", "PEXPIRE session%d 3000"}
	c.write(nil, fmt.Sprintf(commands[c.w.rand.IntN(len(commands))], c.w.rand.IntN(4)))
}
