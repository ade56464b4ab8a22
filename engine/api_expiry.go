package engine

import (
	"context"
	"time"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/counter"
	"github.com/kvnode/kvnode/kv"
)

// Expire sets a key's time to live, as an update at its home node; see [kv.Updater].
func (e *Engine) Expire(ctx context.Context, table, key string, ttl time.Duration, opts ...kv.WriteOption) (kv.Written, error) {
	o := kv.GatherOptions(opts...)
	o.TTL = &ttl
	return e.expire(ctx, table, key, o, func(kv.KV) error { return nil })
}

// expire gives a key the time to live in o. It calls prepare with what it is about to write again.
func (e *Engine) expire(ctx context.Context, table, key string, o kv.WriteOptions, prepare func(kv.KV) error) (kv.Written, error) {
	t, err := e.updatable(ctx, table, key, o, "expiry")
	if err != nil {
		return kv.Written{}, err
	}
	if t.hasTypedValues() {
		return e.rewriteRedis(ctx, t, key, operationFor(t, o), o.TTL)
	}
	return e.update(ctx, t, key, operationFor(t, o), func(there kv.Entry) (replica.Write, error) {
		if !there.Exists() {
			return replica.Write{}, kv.ErrNotFound
		}
		if t.isThreeWay() { // rewritten siblings would have no records, and so merge differently
			if err := e.shared.store.checkResolved(t, there, kv.WriteOptions{}); err != nil {
				return replica.Write{}, err
			}
		}
		item := e.shared.store.rewriteOf(t, there)
		if err := prepare(item); err != nil {
			return replica.Write{}, err
		}
		w, err := writeOf(item)
		end := e.shared.expiryAfter(*o.TTL)
		eachExpiry(&w, func(m *replica.Instant) { *m = end })
		return w, err
	})
}

// Persist removes a key's time to live; see Expire.
func (e *Engine) Persist(ctx context.Context, table, key string, opts ...kv.WriteOption) (kv.Written, error) {
	return e.Expire(ctx, table, key, kv.Forever, opts...)
}

// rewriteOf returns the write that leaves a key as readers see it now. Unresolved siblings remain
// siblings. In a counter table a plain number is converted to the counter format, because writing a
// plain number would reset the counter and discard concurrent increments.
func (s *store) rewriteOf(t *table, there kv.Entry) kv.KV {
	if !isDecided(there) {
		return there.KV()
	}
	if _, isNumber := counter.Plain(there.Value); isNumber && s.isCounter(t) {
		if c, err := counter.Parse(there.Value, uint64(there.Siblings[len(there.Siblings)-1].Stamp)); err == nil {
			there.Value = c.Bytes()
		}
	}
	return kv.KV{Key: there.Key, Value: there.Value}
}

// applyTTL gives each value without an expiry time the TTL of the write options, or else that of
// the table.
func (sh *sharedState) applyTTL(t *table, ws []replica.Write, kvs []kv.KV, o kv.WriteOptions) {
	end := sh.expiryAfter(ttlOf(t, o))
	for i := range kvs {
		eachExpiry(&ws[i], func(m *replica.Instant) {
			if t.noteGivenExpiry(ws[i].Key, *m); m.IsNever() && !kvs[i].Persistent {
				*m = end
			}
		})
	}
}

// withTTL sets the TTL of the operation's value. It is counted from when the home node decides,
// since the request may be queued there.
func (op operation) withTTL(ttl time.Duration) operation {
	if ttl != kv.Forever {
		op.TTL = ttl
	}
	return op
}

// isPlain reports whether kvs is a single value with no expiry setting of its own.
func isPlain(kvs []kv.KV) bool {
	return len(kvs) == 1 && len(kvs[0].Siblings) == 0 && kvs[0].Expires.IsZero() && !kvs[0].Persistent
}

// eachExpiry calls visit with the expiry time of each value of a write.
func eachExpiry(w *replica.Write, visit func(*replica.Instant)) {
	if w.Fork == nil {
		visit(&w.Ends)
		return
	}
	for i := range w.Fork.Siblings {
		if v := &w.Fork.Siblings[i]; !v.Deleted {
			visit(&v.Ends)
		}
	}
}

// ttlOf returns the time to live of a write.
func ttlOf(t *table, o kv.WriteOptions) time.Duration {
	if o.TTL != nil {
		return *o.TTL
	}
	if ttl, err := t.options.TTL.Duration(); err == nil {
		return ttl
	}
	return kv.Forever // a TTL format of a later release
}

// expiryAfter returns the cluster time at which ttl will have passed.
func (sh *sharedState) expiryAfter(ttl time.Duration) replica.Instant {
	if ttl == kv.Forever {
		return replica.Instant{}
	}
	return replica.InstantOf(sh.time().UnixMilli() + ttl.Milliseconds())
}

// unexpired returns versions, or nil if the key has expired. It reads the clock only for keys with
// an expiry time.
func (sh *sharedState) unexpired(t *table, versions []replica.Version) []replica.Version {
	rule := t.expiryRule()
	if rule.ExpiryOf(versions).IsNever() {
		return versions
	}
	return rule.Unexpired(versions, sh.time())
}

// showExpiry fills in the expiry fields of an entry.
func (sh *sharedState) showExpiry(e *kv.Entry, t *table, versions []replica.Version) {
	end := t.expiryRule().ExpiryOf(versions)
	if end.IsNever() {
		e.Persistent = len(versions) > 0 && t.options.TTL != ""
		return
	}
	e.Expires = timeOf(end)
	e.TTL = max(e.Expires.Sub(timeOf(sh.time())), kv.MinTTL)
}

// maxInstant is the last millisecond of the year 9999, the latest time that JSON can represent.
const maxInstant = 253402300799999

// instantAt converts a time to an expiry time. The zero time means never.
func instantAt(t time.Time) replica.Instant {
	if t.IsZero() {
		return replica.Instant{}
	}
	return replica.InstantOf(min(t.UnixMilli(), maxInstant))
}

// timeOf is the inverse of instantAt.
func timeOf(m replica.Instant) time.Time {
	if m.IsNever() {
		return time.Time{}
	}
	return time.UnixMilli(m.UnixMilli()).UTC()
}

const (
	// expireKeys is the base number of expired keys that one tick deletes. While there is a
	// backlog, the tick also deletes as many as writers have added, so the sweep keeps up without
	// taking much time from other work.
	expireKeys = 128
	// maxExpireKeys bounds the total for one tick, so that heartbeats are not delayed.
	maxExpireKeys = 8192
)

// sweeper deletes expired keys. Readers do not see an expired key even before it is deleted.
type sweeper struct {
	*env

	members  *membership
	outgoing *outgoing

	// sweeps counts the sweeps, to rotate the partition that is swept first.
	sweeps int
	// carryOver is extra budget for the next sweeps: the number of expiring keys that were added
	// during a backlog, less those for which a sweep has already had extra budget.
	carryOver int
}

// sweep deletes a batch of expired keys. One member sweeps each replicated table, though it is
// harmless if several do, as on the sides of a network split.
func (s *sweeper) sweep() {
	parts := s.expiring()
	if len(parts) == 0 || !s.members.mayBeHome() || s.outgoing.isWindowFull() {
		return
	}
	clocks := &s.process.clusterClock
	now, isConfirmed := clocks.safeTime(s.shared.published.Load(), s.now, s.wall)
	settled, ownTime := clocks.settled(now, s.now), clocks.withoutJumps(now, s.now)
	isUnsettled := s.shared.store.clusterTime.Load().isUnsettled
	s.sweeps++
	budget := min(expireKeys+s.carryOver, maxExpireKeys)
	s.carryOver -= budget - expireKeys
	for i := 0; i < len(parts) && budget > 0; i++ {
		at := parts[(s.sweeps+i)%len(parts)]
		budget -= s.expire(at.t, at.p, func(r *replica.Replica) (keys []string) {
			switch {
			case !isConfirmed:
				return r.ExpireOwn(now, budget, at.p.givenExpiries.contains)
			case isUnsettled:
				// A cache starts after a night. Its old keys must wait, but its new ones must not pile up meanwhile.
				keys = r.ExpireOwn(ownTime, budget, at.p.givenExpiries.contains)
			}
			return append(keys, r.Expire(settled, budget-len(keys))...)
		})
	}
	if budget > 0 {
		s.carryOver = 0 // the backlog is gone
	} else {
		s.noteActivity()
	}
}

type tablePart struct {
	t *table
	p *partition
}

// expiring lists the partitions that have keys with an expiry time and that this node must sweep.
func (s *sweeper) expiring() (parts []tablePart) {
	for _, t := range s.shared.store.tablesWhere((*table).hasHadExpiries) {
		for _, p := range t.parts {
			if p.expires.Load() && s.members.homeOf(t, "") == s.shared.cfg.Actor {
				parts = append(parts, tablePart{t, p})
				p.update(func(r *replica.Replica) { s.carryOver += r.TakeFreshEndings() })
			}
		}
	}
	return parts
}

// expire has remove delete expired keys of a partition, and returns their number.
func (s *sweeper) expire(t *table, p *partition, remove func(*replica.Replica) []string) int {
	var keys []string
	p.update(func(r *replica.Replica) {
		if keys = remove(r); !t.isReplicated() {
			dropReplicationState(r)
		}
	})
	if len(keys) > 0 && t.isReplicated() {
		s.shared.store.markToSend(p)
	}
	t.counts.expired.Add(uint64(len(keys)))
	s.outgoing.changed(p, keys)
	return len(keys)
}
