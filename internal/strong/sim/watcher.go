package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/check"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
)

// watcher maintains a mirror of all tables from their changes, which it fetches from varying nodes.
// It also writes keys with a time to live, and checks that they expire, and not too early.
type watcher struct {
	w      *world
	at     shard.Version
	mirror map[shard.Key]mirrored
	feed   check.Feed[shard.Key]
	// leases maps the value of each key with a time to live (a lease) to the earliest time at which
	// it may expire.
	leases map[string]time.Duration
	// hasBurst says that many keys were set to expire at once. Leases may then be absent before
	// they are removed.
	hasBurst bool
	// mayOmit says that the change log is so small that a page may lack room for previous values.
	mayOmit bool
}

type mirrored struct {
	version shard.Version
	value   string
}

func newWatcher(w *world) watcher {
	return watcher{w: w, mirror: map[shard.Key]mirrored{}, leases: map[string]time.Duration{}}
}

func (wt *watcher) lease(ctx context.Context, c strong.Client) error {
	w := wt.w
	if !wt.hasBurst && w.chance(0.01) {
		wt.hasBurst = true
		return w.burst(ctx, c)
	}
	value, ttl := strconv.FormatInt(w.nextSeq(), 10), ms+w.upTo(time.Second)
	wt.leases[value] = w.now + time.Duration(float64(ttl)/maxSpeed)
	_, err := c.Write(ctx, nil, shard.Write{Key: nth(leaseTable, w.rand.IntN(2)), Value: []byte(value), TTL: ttl})
	return err
}

func (wt *watcher) follow(ctx context.Context, c strong.Client) (err error) {
	c.Node = timeoutCaller{c.Node, 200 * ms}
	wt.at, err = c.Changes(ctx, wt.at, wt.take)
	read := strong.Read{Local: true, AtLeast: wt.at}
	if gap, ok := errors.AsType[*shard.CompactedError](err); ok {
		read.AtLeast = gap.Version
	} else if err != nil || !wt.w.chance(0.1) {
		return err
	}
	return wt.compare(ctx, c, read)
}

func (wt *watcher) take(e shard.Entry) {
	w := wt.w
	if e.Key.Table() == expiryTable {
		return
	}
	wt.checkPrevious(e)
	old, isThere := wt.mirror[e.Key]
	change := check.Change[shard.Key]{Key: e.Key, Version: uint64(e.Version), Value: string(e.Value), IsGone: e.Fate != shard.Stored}
	switch err := wt.feed.Take(change, uint64(wt.at)); {
	case err != nil:
		w.fail("%w", err)
	case e.Fate == shard.Stored:
		wt.mirror[e.Key] = mirrored{e.Version, string(e.Value)}
	// An expired key may be missing from the mirror because a scan had already skipped it.
	case !isThere && wt.hasBurst && e.Fate == shard.Expired && e.Key.Table() == leaseTable:
	case !isThere:
		w.fail("a watcher sees %v go, and has not seen it come", e.Key)
	case e.Fate == shard.Expired && (e.Key.Table() != leaseTable || w.now < wt.leases[old.value]):
		w.fail("%v has expired before its time", e.Key)
	default:
		delete(wt.mirror, e.Key)
	}
	w.counts["changes watched"]++
}

// compare checks the mirror against a scan. If the change log does not reach back far enough, it
// resets the mirror from the scan.
func (wt *watcher) compare(ctx context.Context, c strong.Client, read strong.Read) error {
	view, _, err := c.View(ctx, read)
	if err != nil {
		return err
	}
	defer view.Close()
	scanned := make(map[shard.Key]mirrored, len(wt.mirror))
	err = errors.Join(view.Changes(wt.at, func(e shard.Entry) bool {
		wt.take(e)
		return true
	}), view.Scan(shard.Span{From: registerTable.Key(""), To: endOfTables.Key("")}, store.Ascending, func(e shard.Entry) bool {
		scanned[e.Key] = mirrored{e.Version, string(e.Value)}
		return true
	}))
	if err == nil {
		wt.addUnremoved(scanned)
	}
	switch {
	case errors.Is(err, shard.ErrCompacted):
		wt.w.counts["watcher fell out of the log"]++
	case err != nil:
		return err
	case !maps.Equal(scanned, wt.mirror):
		wt.w.fail("at version %d a scan finds other keys than the changes have led to", view.Version())
	}
	wt.at, wt.mirror = view.Version(), scanned
	return nil
}

// addUnremoved adds to a scan the leases that may have expired but are not removed yet.
func (wt *watcher) addUnremoved(scanned map[shard.Key]mirrored) {
	for k, m := range wt.mirror {
		if _, isThere := scanned[k]; !isThere && wt.hasBurst && k.Table() == leaseTable && wt.w.now >= wt.leases[m.value] {
			scanned[k] = m
		}
	}
}

// finish does a final comparison. It fails as long as a key with a time to live remains.
func (wt *watcher) finish(ctx context.Context, c strong.Client) error {
	if err := wt.compare(ctx, c, strong.Read{}); err != nil {
		return err
	}
	for k := range wt.mirror {
		if k.Table() == leaseTable {
			return fmt.Errorf("%v does not expire", k)
		}
	}
	return nil
}
