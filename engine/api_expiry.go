package engine

import (
	"context"
	"time"

	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/counter"
)

// Expire lets a key end after a time from now, as an update at its home; see [kv.Updater].
func (e *Engine) Expire(ctx context.Context, table, key string, ttl time.Duration, opts ...WriteOption) (Written, error) {
	o := GatherOptions(opts...)
	o.TTL = &ttl
	t, err := e.updatable(ctx, table, key, o, "expiry")
	if err != nil {
		return Written{}, err
	}
	return e.update(ctx, t, key, operationFor(t, o), func(there Entry) (replica.Write, error) {
		if !there.Exists() {
			return replica.Write{}, ErrNotFound
		}
		w, err := writeOf(e.core.store.rewriteOf(t, there))
		end := e.core.expiryAfter(ttl)
		eachExpiry(&w, func(m *replica.Instant) { *m = end })
		return w, err
	})
}

// Persist lets a key stay for good; see Expire.
func (e *Engine) Persist(ctx context.Context, table, key string, opts ...WriteOption) (Written, error) {
	return e.Expire(ctx, table, key, kv.Forever, opts...)
}

// rewriteOf is what has to be written for a key to stay as readers see it. Siblings that nobody has
// decided stay siblings. The plain number of a counter becomes its line: written anew it would set
// aside what others count meanwhile.
func (s *store) rewriteOf(t *table, there Entry) KV {
	if !isDecided(there) {
		return there.KV()
	}
	if _, isNumber := counter.Plain(there.Value); isNumber && s.isCounter(t) {
		if c, err := counter.Parse(there.Value, uint64(there.Siblings[len(there.Siblings)-1].Stamp)); err == nil {
			there.Value = c.Bytes()
		}
	}
	return KV{Key: there.Key, Value: there.Value}
}

// applyTTL gives the values that have no end that of the write or the table.
func (en *env) applyTTL(t *table, ws []replica.Write, kvs []KV, o WriteOptions) error {
	end, expires := en.expiryAfter(ttlOf(t, o)), false
	for i := range kvs {
		eachExpiry(&ws[i], func(m *replica.Instant) {
			if m.IsNever() && !kvs[i].Persistent {
				*m = end
			}
			expires = expires || !m.IsNever()
		})
	}
	if !expires {
		return nil
	}
	return en.requireReleaseFour("expiry")
}

// withTTL lets the value of a task end after the time to live of the write, counted from when its home
// decides: it may have to wait there.
func (op operation) withTTL(ttl time.Duration) operation {
	if ttl != kv.Forever {
		op.TTL = ttl
	}
	return op
}

// isPlain says whether there is just one value, which says nothing of its end.
func isPlain(kvs []KV) bool {
	return len(kvs) == 1 && len(kvs[0].Siblings) == 0 && kvs[0].Expires.IsZero() && !kvs[0].Persistent
}

// eachExpiry visits the moments of the values of a write.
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

// ttlOf is the time to live of a write.
func ttlOf(t *table, o WriteOptions) time.Duration {
	if o.TTL != nil {
		return *o.TTL
	}
	if ttl, err := t.options.TTL.Duration(); err == nil {
		return ttl
	}
	return kv.Forever // of a later release
}

func validTTL(ttl time.Duration) bool {
	return ttl == kv.Forever || ttl >= kv.MinTTL && ttl <= kv.MaxTTL
}

// expiryAfter is the moment at which a time from now is over.
func (en *env) expiryAfter(ttl time.Duration) replica.Instant {
	if ttl == kv.Forever {
		return replica.Instant{}
	}
	return replica.InstantOf(en.time().UnixMilli() + ttl.Milliseconds())
}

// unexpired returns the versions of a key, or none when it has ended. Most keys need no clock for that.
func (en *env) unexpired(versions []replica.Version) []replica.Version {
	if replica.ExpiryOf(versions).IsNever() {
		return versions
	}
	return replica.Unexpired(versions, en.time())
}

// showExpiry tells in an entry when its versions end.
func (en *env) showExpiry(e *Entry, t *table, versions []replica.Version) {
	end := replica.ExpiryOf(versions)
	if end.IsNever() {
		e.Persistent = len(versions) > 0 && t.options.TTL != ""
		return
	}
	e.Expires = timeOf(end)
	e.TTL = max(e.Expires.Sub(timeOf(en.time())), kv.MinTTL)
}

// maxInstant is the last one that JSON can name, at the end of the year 9999.
const maxInstant = 253402300799999

// instantAt is the moment of a time; the zero time never comes.
func instantAt(t time.Time) replica.Instant {
	if t.IsZero() {
		return replica.Instant{}
	}
	return replica.InstantOf(min(t.UnixMilli(), maxInstant))
}

// timeOf is the reverse of instantAt.
func timeOf(m replica.Instant) time.Time {
	if m.IsNever() {
		return time.Time{}
	}
	return time.UnixMilli(m.UnixMilli()).UTC()
}

const (
	// expireKeys is how many keys that have ended a tick deletes, besides as many as have come while
	// some were left: so it keeps up with their writers, and takes little from others.
	expireKeys = 128
	// maxExpireKeys bounds both together, so that heartbeats go on.
	maxExpireKeys = 8192
)

// sweeper deletes keys that have ended. Readers do not see them before that either.
type sweeper struct {
	*env

	members  *membership
	outgoing *outgoing

	// sweeps counts them, so that each partition is the first now and then.
	sweeps int
	// carryOver is how many keys have come while others were left, and were not made up for.
	carryOver int
}

// sweep deletes some. Of replicated tables one member does that; no harm is done where several do.
func (s *sweeper) sweep() {
	parts := s.expiring()
	if len(parts) == 0 || !s.members.mayBeHome() || s.outgoing.isWindowFull() {
		return
	}
	now, agreed := s.store.clusterClock.agreed(s.published.Load(), s.now, s.wall)
	if !agreed {
		return
	}
	s.sweeps++
	budget := min(expireKeys+s.carryOver, maxExpireKeys)
	s.carryOver -= budget - expireKeys
	for i := 0; i < len(parts) && budget > 0; i++ {
		at := parts[(s.sweeps+i)%len(parts)]
		budget -= s.expire(at.t, at.p, now, budget)
	}
	if budget > 0 {
		s.carryOver = 0 // none is left
	} else {
		s.noteActivity()
	}
}

type tablePart struct {
	t *table
	p *partition
}

// expiring lists the partitions with keys that end and are this node's to delete.
func (s *sweeper) expiring() (parts []tablePart) {
	for _, t := range s.store.sortedTables() {
		for _, p := range t.parts {
			if p.expires.Load() && s.members.homeOf(t, "") == s.cfg.Actor {
				parts = append(parts, tablePart{t, p})
				p.update(func(r *replica.Replica) { s.carryOver += r.TakeFreshEndings() })
			}
		}
	}
	return parts
}

// expire deletes up to limit keys of a partition, and returns how many.
func (s *sweeper) expire(t *table, p *partition, now replica.Instant, limit int) int {
	var keys []string
	p.update(func(r *replica.Replica) {
		if keys = r.Expire(now, limit); t.options.Local {
			dropReplicationState(r)
		}
	})
	if len(keys) > 0 && !t.options.Local {
		s.store.markToSend(p)
	}
	s.outgoing.changed(p, keys)
	return len(keys)
}
