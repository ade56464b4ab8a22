package server

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/kvnode/kvnode/internal/redis"
	"github.com/kvnode/kvnode/internal/resp"
)

// maxListedChannels keeps a list of the longest names within one reply.
const maxListedChannels = 20_000

// channels holds the subscribers at this node. It is safe for concurrent use.
type channels struct {
	// relay is nil while the node restarts.
	relay atomic.Pointer[Relay]

	mu          sync.RWMutex // guards subscribers; taken before Server.mu and outbox.mu
	subscribers [2]map[string]map[*conn]struct{}
}

func (all *channels) addLocked(c *conn, by selector, name string) {
	own := &c.subscriptions
	if _, isSubscribed := own.names[by][name]; !isSubscribed {
		own.names[by], own.bytes = with(own.names[by], name, struct{}{}), own.bytes+subscriptionBytes+len(name)
		all.subscribers[by] = with(all.subscribers[by], name, with(all.subscribers[by][name], c, struct{}{}))
	}
}

func (all *channels) remove(c *conn, by selector, name string) {
	own := &c.subscriptions
	if _, isSubscribed := own.names[by][name]; !isSubscribed {
		return
	}
	own.names[by], own.bytes = without(own.names[by], name), own.bytes-subscriptionBytes-len(name)
	all.mu.Lock()
	defer all.mu.Unlock()
	if without(all.subscribers[by][name], c) == nil {
		all.subscribers[by] = without(all.subscribers[by], name)
	}
}

// with and without change a map that is nil while it is empty, since maps do not shrink.
func with[K comparable, V any](m map[K]V, key K, value V) map[K]V {
	if m == nil {
		m = map[K]V{}
	}
	m[key] = value
	return m
}

func without[K comparable, V any](m map[K]V, key K) map[K]V {
	if delete(m, key); len(m) == 0 {
		return nil
	}
	return m
}

// publish sends a message to all nodes, and returns the number of its receivers at this one.
func (all *channels) publish(channel, payload []byte) int {
	if r := all.relay.Load(); r != nil {
		r.broadcast([]byte(messageFrame), channel, payload)
	}
	return all.deliver(string(channel), payload)
}

func (all *channels) deliver(channel string, payload []byte) (receivers int) {
	all.mu.RLock()
	defer all.mu.RUnlock()
	receivers = push(all.subscribers[byName][channel], payload, "message", channel)
	for pattern, conns := range all.subscribers[byPattern] {
		if redis.Pattern(pattern).Matches(channel) {
			receivers += push(conns, payload, "pmessage", pattern, channel)
		}
	}
	return receivers
}

func push(conns map[*conn]struct{}, payload []byte, header ...string) int {
	if len(conns) == 0 {
		return 0
	}
	var message resp.Writer
	message.Array(len(header) + 1)
	message.Strings(header...)
	message.Bulk(payload)
	for c := range conns {
		if message.Bytes[0] = byte(resp.Array); c.subscriptions.isRESP3.Load() {
			message.Bytes[0] = byte(resp.Push)
		}
		if !c.outbox.push(message.Bytes) {
			c.drop("it has not read 64 MiB of messages")
		}
		c.server.limitMemory()
	}
	return len(conns)
}

// count returns the number of subscribers of the named channels, or of those that match an optional
// pattern. Of the latter it returns at most one more than maxListedChannels.
func (all *channels) count(by selector, names [][]byte) map[string]int64 {
	all.mu.RLock()
	defer all.mu.RUnlock()
	counts, pattern := map[string]int64{}, redis.Pattern("*")
	if by == byName {
		for _, name := range names {
			counts[string(name)] = int64(len(all.subscribers[byName][string(name)]))
		}
		return counts
	}
	if len(names) > 0 {
		pattern = redis.Pattern(names[0])
	}
	for name, conns := range all.subscribers[byName] {
		if len(counts) <= maxListedChannels && pattern.Matches(name) {
			counts[name] = int64(len(conns))
		}
	}
	return counts
}

func (all *channels) countEverywhere(ctx context.Context, by selector, names [][]byte) map[string]int64 {
	counts := all.count(by, names)
	if r := all.relay.Load(); r != nil {
		r.addCounts(ctx, counts, by, names)
	}
	return counts
}
