package redisserver

// The commands of pub/sub. channels.go has the subscribers of this node, and relay.go the other nodes.
//
// Redis Cluster keeps the messages of a shard channel within one shard. Here they reach all nodes, and
// differ from others only in their separate namespace, which no pattern matches.

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/kv"
)

const (
	// channelsTable is the name whose rights apply to all channels. No such table need exist.
	channelsTable = "pubsub"
	// subscriptionBytes is the memory of a subscription, apart from its name.
	subscriptionBytes = 320
	// maxChannelArguments bounds the time for which one command blocks all publishers.
	maxChannelArguments = 10_000
)

// selector says whether a subscription has a channel's name, a pattern or a shard channel's name.
type selector int

const (
	byName selector = iota
	byPattern
	byShard
	numSelectors
)

func (s selector) prefix() string { return [...]string{"", "p", "s"}[s] }

// subscriptions are those of one connection.
type subscriptions struct {
	names [numSelectors]map[string]struct{}
	bytes int
	// numEvents counts those to Sentinel's events.
	numEvents int
	isRESP3   atomic.Bool // for publishers
}

func (s *subscriptions) count() int { return s.countLike(byName) + s.countLike(byShard) }

// countLike returns the number that a confirmation has: shard channels are counted on their own.
func (s *subscriptions) countLike(by selector) int {
	if by == byShard {
		return len(s.names[byShard])
	}
	return len(s.names[byName]) + len(s.names[byPattern])
}

// needRight reports whether any of them can receive users' messages.
func (s *subscriptions) needRight() bool { return s.count() > s.numEvents }

func isEvent(by selector, name string) bool { return by != byShard && redis.IsSentinelEvent(name) }

// isOnlyListening reports whether the client could not tell replies from messages.
func (c *conn) isOnlyListening() bool { return !c.out.IsRESP3 && c.subscriptions.count() > 0 }

func (c *conn) mayPublish() bool {
	return c.server.cfg.Users == nil || c.user.Check(gateway.Put.Right(channelsTable)) == nil
}

// checkSubscription lets every user subscribe to Sentinel's events, as clients do when they connect.
func (c *conn) checkSubscription(by selector, names [][]byte) redis.Error {
	switch {
	case slices.ContainsFunc(names, isKeyspaceEvent):
		return "ERR there are no keyspace events: use 'kvnode watch', or a watch over HTTP"
	case len(names) <= maxChannelArguments && !slices.ContainsFunc(names, func(name []byte) bool { return !isEvent(by, string(name)) }):
		return ""
	}
	return c.checkChannels(names)
}

func (c *conn) checkChannels(names [][]byte) redis.Error {
	if len(names) > maxChannelArguments || slices.ContainsFunc(names, func(name []byte) bool { return len(name) > kv.MaxKeyBytes }) {
		return redis.Error(fmt.Sprintf("ERR a command names at most %d channels or patterns, of at most %d bytes each", maxChannelArguments, kv.MaxKeyBytes))
	}
	return c.authorize(gateway.Watch, channelsTable)
}

func isKeyspaceEvent(name []byte) bool {
	return bytes.HasPrefix(name, []byte("__keyspace@")) || bytes.HasPrefix(name, []byte("__keyevent@")) || bytes.HasPrefix(name, []byte("__key*"))
}

func subscribe(by selector) handler {
	return func(c *conn, args [][]byte) redis.Error {
		if err := c.checkSubscription(by, args[1:]); err != "" {
			return err
		}
		if !c.hasRoomToSubscribe(args[1:]) {
			return unavailable + "the node has no memory free for more subscriptions (see --max-memory)"
		}
		defer c.closeOnLoss()
		all := &c.server.channels
		all.mu.Lock()
		defer all.mu.Unlock()
		for _, name := range args[1:] {
			all.addLocked(c, by, string(name))
			c.confirm(by, "subscribe", string(name))
		}
		c.queueReplies() // before the first message
		return ""
	}
}

func (c *conn) hasRoomToSubscribe(names [][]byte) bool {
	c.countMemory()
	return !c.server.usage.wouldBeAt(reservesAll, len(names)*subscriptionBytes+resp.CommandSize(names))
}

func unsubscribe(by selector) handler {
	return func(c *conn, args [][]byte) redis.Error {
		var names []string
		for _, name := range args[1:] {
			names = append(names, string(name))
		}
		if names == nil {
			names = slices.Sorted(maps.Keys(c.subscriptions.names[by]))
		}
		for _, name := range names {
			c.server.channels.remove(c, by, name)
			c.confirm(by, "unsubscribe", name)
		}
		if len(names) == 0 {
			c.confirm(by, "unsubscribe")
		}
		c.closeOnLoss()
		return ""
	}
}

func (c *conn) unsubscribeAll() {
	for by, names := range c.subscriptions.names {
		for name := range names {
			c.server.channels.remove(c, selector(by), name)
		}
	}
}

// confirm writes the reply for one name, or for none.
func (c *conn) confirm(by selector, action string, name ...string) {
	c.out.Push(3)
	c.out.Strings(by.prefix() + action)
	if c.out.Strings(name...); len(name) == 0 {
		c.out.Null()
	}
	c.out.Int(int64(c.subscriptions.countLike(by)))
}

func numSubscribers(by selector) handler {
	return func(c *conn, args [][]byte) redis.Error {
		if err := c.checkChannels(args[2:]); err != "" {
			return err
		}
		counts := c.server.channels.countEverywhere(c.ctx, countQuery{by: by, names: args[2:]})
		c.out.Array(2 * len(args[2:]))
		for _, name := range args[2:] {
			c.out.Bulk(name)
			c.out.Int(counts[string(name)])
		}
		return ""
	}
}

func listChannels(by selector) handler {
	return func(c *conn, args [][]byte) redis.Error {
		if len(args) > 3 {
			return redis.ErrArity("pubsub|" + string(bytes.ToLower(args[1])))
		}
		if err := c.checkChannels(args[2:]); err != "" {
			return err
		}
		return c.writeChannels(c.server.channels.countEverywhere(c.ctx, countQuery{by: by, isListing: true, names: args[2:]}))
	}
}

func (c *conn) writeChannels(counts map[string]int64) redis.Error {
	if len(counts) > maxListedChannels {
		return redis.Error(fmt.Sprintf("ERR more than %d channels match: use a narrower pattern", maxListedChannels))
	}
	names, size := slices.Sorted(maps.Keys(counts)), 0
	for _, name := range names {
		size += len(name)
	}
	if size = listingBytes(len(names), size); size > c.smallReplyBytes() {
		if err := c.reserveReply(size, size); err != nil {
			return replyTo(err)
		}
	}
	c.writeList(names)
	return ""
}
