package sim

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

const (
	// expiryTable holds the keys of the expiry checks. The watcher does not mirror it.
	expiryTable shard.Table = countedTables
	// burstKeys is more than one log entry removes.
	burstKeys = 1010
)

// burst writes keys that expire together, and reads every version until they are gone. No view may
// show only some of them.
func (w *world) burst(ctx context.Context, c strong.Client) error {
	writes, ttl := make([]shard.Write, burstKeys), ms+w.upTo(500*ms)
	for i := range writes {
		writes[i] = shard.Write{Key: expiryTable.Key(strconv.Itoa(1000 + i)), TTL: ttl}
	}
	written, err := c.Write(ctx, nil, writes...)
	first, last := writes[0].Key, writes[burstKeys-1].Key
	for next, end := written, w.now+3*time.Second; err == nil && w.now < end; {
		var view *shard.View
		if view, _, err = c.View(ctx, strong.Read{Local: true, AtLeast: next}); err != nil {
			break
		}
		next = view.Version() + 1
		isGone := w.checkBurst(view, first, last)
		if view.Close(); isGone {
			return w.writeExpired(ctx, c, shard.Read{Key: last, Version: written})
		}
	}
	return err
}

// checkBurst reports whether the keys of the burst have expired.
func (w *world) checkBurst(view *shard.View, first, last shard.Key) bool {
	a, errA := view.Get(first)
	b, errB := view.Get(last)
	size, err := view.Size(expiryTable)
	switch err = errors.Join(errA, errB, err); {
	case err != nil:
		w.fail("read the keys that expire together: %w", err)
	case !view.HidesExpired(): // some member has not reported since the bootstrap
		return false
	case a.Version != b.Version || size.Keys != int64(min(a.Version, 1))*burstKeys:
		w.fail("version %d shows %d of %d keys that expire together, the first with version %d and the last with %d",
			view.Version(), size.Keys, burstKeys, a.Version, b.Version)
	}
	return a.Version == 0
}

func (w *world) writeExpired(ctx context.Context, c strong.Client, expired shard.Read) error {
	w.counts["burst expired"]++
	_, err := c.Write(ctx, []shard.Read{expired}, shard.Write{Key: expired.Key, Delete: true})
	if err == nil {
		w.fail("a condition is met on %v, which has expired", expired.Key)
	}
	return err
}

// timeProbe is the expiry time that a key was given, and the interval in which it was written.
type timeProbe struct {
	expires      shard.Time
	began, ended time.Duration
}

// restartInTurn performs a rolling restart of an idle cluster. The shard's time must keep up with
// real time, and a member that is cut off afterwards must still let a key expire.
func (h *history) restartInTurn(ctx context.Context) {
	w, o := h.w, &h.operator
	for _, seat := range o.seats {
		n := w.named(seat.Node)
		n.crash()
		n.speed = 1
		n.start()
	}
	if !w.within(convergeTimeout, o.isConverged) || len(o.member().status(strong.Data).Roster.Voters) < 3 {
		return
	}
	w.counts["rolling restart"]++
	before := w.probeTime(ctx, o.member(), time.Hour)
	w.sleep(w.upTo(3 * time.Second))
	for _, seat := range o.seats {
		h.injector.inject(pick(w, Restart, Crash), w.named(seat.Node), w.upTo(500*ms))
		w.within(convergeTimeout, o.isConverged)
	}
	const ttl = time.Second
	n := o.member()
	after := w.probeTime(ctx, n, ttl)
	passed := time.Duration(after.expires-before.expires) + time.Hour - ttl
	if passed < after.began-before.ended-time.Second || passed > after.ended-before.began {
		w.fail("%v of the shard's time have passed in a rolling restart of %v", passed, after.began-before.ended)
	}
	w.net.isolate(n, 2*ttl)
	w.sleep(ttl + 200*ms)
	w.checkExpiredLocally(ctx, n)
}

func (w *world) probeTime(ctx context.Context, n *node, ttl time.Duration) (s timeProbe) {
	write := shard.Write{Key: expiryTable.Key("stamp"), TTL: ttl}
	for s.expires == 0 {
		s.began = w.now
		version, err := n.client().Write(ctx, nil, write)
		s.ended = w.now
		if e, unread := n.getLocally(ctx, write.Key); err == nil && unread == nil && e.Version == version {
			s.expires = e.Ends
		} else {
			w.sleep(50 * ms)
		}
	}
	return s
}

func (w *world) checkExpiredLocally(ctx context.Context, n *node) {
	if e, err := n.getLocally(ctx, expiryTable.Key("stamp")); e.Version != 0 || err != nil && !errors.Is(err, kv.ErrNotReady) {
		w.fail("%s is cut off and shows a key after its expiry time: version %d, error %v", n.name, e.Version, err)
	}
}

// getLocally does a local read in the way that package tables does.
func (n *node) getLocally(ctx context.Context, k shard.Key) (shard.Entry, error) {
	reply := n.Call(ctx, strong.Call{Shard: strong.Data, Read: strong.Read{Local: true}})
	if reply.Err != nil {
		return shard.Entry{}, reply.Err
	}
	view := reply.View.AsOf(reply.Time)
	defer view.Close()
	return view.Get(k)
}
