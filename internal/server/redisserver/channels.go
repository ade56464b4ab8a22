package redisserver

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/features/redis"
)

// maxListedChannels keeps a list of the longest names within one reply.
const maxListedChannels = 20_000

// sharedMessageBytes is the size from which the subscribers share a message, instead of a copy each.
const sharedMessageBytes = 4 << 10

// channels holds the subscribers at this node. It is safe for concurrent use.
type channels struct {
	// relay is nil while the node restarts.
	relay atomic.Pointer[Relay]

	mu          sync.RWMutex // guards subscribers; taken before Server.mu and outbox.mu
	subscribers [numSelectors]map[string]map[*conn]struct{}
}

func (all *channels) addLocked(c *conn, by selector, name string) {
	own := &c.subscriptions
	if _, isSubscribed := own.names[by][name]; !isSubscribed {
		own.names[by], own.bytes = with(own.names[by], name, struct{}{}), own.bytes+subscriptionBytes+len(name)
		all.subscribers[by] = with(all.subscribers[by], name, with(all.subscribers[by][name], c, struct{}{}))
		if isEvent(by, name) {
			own.numEvents++
		}
	}
}

func (all *channels) remove(c *conn, by selector, name string) {
	own := &c.subscriptions
	if _, isSubscribed := own.names[by][name]; !isSubscribed {
		return
	}
	own.names[by], own.bytes = without(own.names[by], name), own.bytes-subscriptionBytes-len(name)
	if isEvent(by, name) {
		own.numEvents--
	}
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
func (all *channels) publish(m redis.Message) int {
	frame, deliver := messageFrame, all.deliver
	if m.IsSharded() {
		frame, deliver = shardMessageFrame, all.deliverSharded
	}
	if r := all.relay.Load(); r != nil {
		r.broadcast([]byte(frame), m.Channel, m.Payload)
	}
	return deliver(string(m.Channel), m.Payload)
}

func (all *channels) deliverSharded(channel string, payload []byte) (receivers int) {
	all.mu.RLock()
	defer all.mu.RUnlock()
	return push(all.subscribers[byShard][channel], payload, "smessage", channel)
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

func push(conns map[*conn]struct{}, text []byte, header ...string) int {
	var resp2, resp3 chunk
	for c := range conns {
		message, isRESP3 := &resp2, c.subscriptions.isRESP3.Load()
		if isRESP3 {
			message = &resp3
		}
		if message.bytes == nil {
			*message = encodeMessage(&c.server.usage, isRESP3, header, text)
		}
		if message.bytes == nil {
			c.drop("the node has no memory free for a message to it")
		} else if !c.outbox.push(*message) {
			c.drop("it has too many unread messages")
		}
		c.server.limitMemory()
	}
	resp2.payload.release()
	resp3.payload.release()
	return len(conns)
}

// encodeMessage returns the zero chunk if a large message fits neither into the room for requests nor
// into the budget of the connections.
func encodeMessage(u *usage, isRESP3 bool, header []string, text []byte) chunk {
	w := resp.Writer{IsRESP3: isRESP3}
	w.Push(len(header) + 1)
	w.Strings(header...)
	size := len(w.Bytes) + resp.BulkSize(len(text))
	if size < sharedMessageBytes {
		w.Bulk(text)
		return chunk{bytes: w.Bytes}
	}
	isReserved := size > keptBufferBytes && u.limit.TryReserve(int64(size)) == nil
	if size > keptBufferBytes && !isReserved && u.unreserved.Load()+int64(size) > u.budget() {
		return chunk{}
	}
	w.Bytes = append(make([]byte, 0, size), w.Bytes...)
	w.Bulk(text)
	return chunk{w.Bytes, u.newPayload(w.Bytes, isReserved)}
}

// countQuery asks for the subscribers of the named channels, or in a listing of those that match an
// optional pattern.
type countQuery struct {
	by        selector // byName or byShard
	isListing bool
	names     [][]byte
}

// count answers for this node. A listing has at most one channel more than maxListedChannels.
func (all *channels) count(q countQuery) map[string]int64 {
	all.mu.RLock()
	defer all.mu.RUnlock()
	counts, pattern := map[string]int64{}, redis.Pattern("*")
	if !q.isListing {
		for _, name := range q.names {
			counts[string(name)] = int64(len(all.subscribers[q.by][string(name)]))
		}
		return counts
	}
	if len(q.names) > 0 {
		pattern = redis.Pattern(q.names[0])
	}
	for name, conns := range all.subscribers[q.by] {
		if len(counts) <= maxListedChannels && pattern.Matches(name) {
			counts[name] = int64(len(conns))
		}
	}
	return counts
}

func (all *channels) countEverywhere(ctx context.Context, q countQuery) map[string]int64 {
	counts := all.count(q)
	if r := all.relay.Load(); r != nil {
		r.addCounts(ctx, counts, q)
	}
	return counts
}
