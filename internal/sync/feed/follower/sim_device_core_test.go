package follower_test

// What the simulated cores have for devices.

import (
	"bytes"
	"context"
	"io"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/dev/feedtest"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// expiringKey is in every eventual table that a device compares, and never changes.
const expiringKey = "x"

// expiryTime is when it expires. The clock of testing/synctest starts in the year 2000.
func expiryTime() time.Time { return time.Date(2000, 1, 1, 0, 0, 8, 0, time.UTC) }

// keysOf implements publisher.Client.Keys.
func (w *world) keysOf(_ access.Role, table string, _ kv.TableOptions) (keys access.Keys) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if table != tableName(eventual, 0) || w.unreadable == [numKeys]bool{} {
		return access.Keys{All: true}
	}
	for key, isUnreadable := range w.unreadable {
		if !isUnreadable {
			keys.Prefixes = append(keys.Prefixes, strconv.Itoa(key))
		}
	}
	keys.Prefixes = append(keys.Prefixes, expiringKey)
	return keys
}

func (c *core) ResumeKeys(ctx context.Context, t feed.Table, token string, _ access.Keys) (feed.Log, error) {
	return c.Resume(ctx, t, token)
}

func (c *core) OpenTable(_ context.Context, t feed.Table) (feed.TableReader, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, err := c.tableLocked(t)
	return &tableReader{liveLog{core: c, table: t}}, err
}

// HasDelivery takes a delivery's context for the number of its write.
func (c *core) HasDelivery(d push.Delivery) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	version, _ := strconv.Atoi(d.Context)
	return !c.isEmpty && c.applied[eventual] >= version
}

type tableReader struct{ liveLog }

// Keys also yields keys that do not exist, so that there are several buckets.
func (r *tableReader) Keys(keys access.Keys) iter.Seq[string] {
	return func(yield func(string) bool) {
		for key := range 40 {
			if keys.Has(strconv.Itoa(key)) && !yield(strconv.Itoa(key)) {
				return
			}
		}
		yield(expiringKey)
	}
}

func (r *tableReader) Count(keys access.Keys) int { return len(slices.Collect(r.Keys(keys))) }

func (r *tableReader) Sums(ctx context.Context, keys access.Keys, buckets int) ([]uint64, error) {
	return feedtest.Sums(ctx, r, keys, buckets)
}

func (r *tableReader) Get(ctx context.Context, key string) (kv.Entry, error) {
	n, _ := strconv.Atoi(key)
	switch {
	case key == expiringKey:
		return expiring(key, expiryTime()), nil
	case n >= numKeys:
		return kv.Entry{}, nil
	}
	r.pause(ctx, r.catchUpTime)
	e, err := r.read(ctx, n)
	if err != nil {
		return kv.Entry{}, err
	}
	return *e, nil
}

// enlarge pads two of five versions, one for each lane of downloads.
func (w *world) enlarge(e *kv.Entry) *kv.Entry {
	if version, _ := strconv.Atoi(string(e.Value)); w.hasLarge && e.Exists() && version%5 < 2 {
		e.Siblings[0].Dot = strings.Repeat(".", []int{17 << 10, 129 << 10}[version%5])
	}
	return w.asDocument(e)
}

// OpenEntry cuts a third of the responses, and lets time pass before the device sees any.
func (w *world) OpenEntry(ctx context.Context, addr, feedID string, r feed.EntryRequest) (io.ReadCloser, error) {
	w.pause(ctx, w.latency)
	w.mu.Lock()
	p, isCut, share := w.coreAt(addr).publisher, w.random.IntN(3) == 0, w.random.Float64()
	if w.random.IntN(2) == 0 { // the core ends the response after its first entry, and only that is ever continued
		r.More = nil
	}
	w.continuedFetches += min(r.Offset, 1)
	w.noteFetchLocked(r)
	w.mu.Unlock()
	var blocks bytes.Buffer
	if err := p.SendEntry(ctx, "", feedID, r, &blocks); err != nil {
		return nil, err
	}
	if isCut {
		blocks.Truncate(int(share * float64(blocks.Len())))
	}
	w.pause(ctx, 4*w.latency)
	return io.NopCloser(feed.Decompress(&blocks)), ctx.Err()
}
