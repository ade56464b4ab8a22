package publisher

// The core's side of a comparison; see package feed.
//
// The core first computes its own sums, and then sends the buckets that differ. No table is ordered by bucket, and
// sorting all of its keys for every device would take too much memory. So that takes up to maxPasses passes through
// the readable keys. Each collects those of the next buckets, and then reads their entries bucket by bucket. A key
// that changes meanwhile is also in a Live section, which the device applies last.

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/base/cputime"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

const (
	// A pass collects about minPassKeys, or more if it would otherwise take over maxPasses.
	minPassKeys, maxPasses = 16 << 10, 16
	// Estimates of the memory of a placedKey, with room to grow, and of a bucket with its number and both its sums.
	bytesPerPlacedKey, bytesPerBucket = 32, 28
)

// comparison is a Compare section that has been sent.
type comparison struct {
	id      uint64
	buckets int
	// sums has room for the device's answer. hasSums, which Publisher.mu guards, says that it was put there.
	sums    chan *feed.Sums
	hasSums bool
}

// placedKey is a key with its bucket. The key shares its memory with the table's.
type placedKey struct {
	bucket int
	key    string
}

// acceptSumsLocked passes a device's sums to the catch-up that waits for them, and ignores all others.
func (d *device) acceptSumsLocked(s *feed.Sums) {
	if c := d.comparison; s != nil && c != nil && c.id == s.Comparison && !c.hasSums {
		s = new(*s)
		s.Buckets = slices.Clone(s.Buckets[:min(len(s.Buckets), c.buckets)])
		c.sums <- s
		c.hasSums = true
	}
}

// resumeDevice is Source.Resume for the keys that a device's copy has, and that stay in its feed.
func (c *catchUp) resumeDevice(ctx context.Context) (feed.Log, error) {
	keys := c.copiedKeys()
	token, isOfKeys := cutScope(c.copy.Token, keys)
	if c.copy.MustCompare || !isOfKeys {
		return nil, feed.ErrCannotResume
	}
	return c.publisher.cfg.Devices.ResumeKeys(ctx, c.table, token, feed.Intersect(keys, c.table.Access.Read))
}

func (c *catchUp) compareEventual(ctx context.Context) error {
	table, err := c.publisher.cfg.Devices.OpenTable(ctx, c.table)
	if err != nil {
		return err
	}
	return c.compare(ctx, table, c.peers.cluster)
}

func (c *catchUp) compareStrong(ctx context.Context, view feed.StrongView) error {
	c.endTurn() // it may have tried to resume
	table := &strongTable{view: view, table: c.table}
	err := c.compare(ctx, table, new(c.publisher.cfg.Source.Cluster()))
	return cmp.Or(err, table.err)
}

// strongTable implements feed.TableReader. A feed has either all keys of a strong table or none.
type strongTable struct {
	view  feed.StrongView
	table feed.Table
	// err is set if Keys has missed some.
	err error
}

func (t *strongTable) Keys(access.Keys) iter.Seq[string] {
	return func(yield func(string) bool) {
		err := t.view.Scan(t.table, func(e *kv.Entry) bool { return yield(strings.Clone(e.Key)) })
		t.err = cmp.Or(t.err, err)
	}
}

func (t *strongTable) Get(_ context.Context, key string) (kv.Entry, error) {
	return t.view.Get(t.table, key)
}

func (t *strongTable) Count(keys access.Keys) (n int) {
	for range t.Keys(keys) {
		n++
	}
	return n
}

func (t *strongTable) Sums(ctx context.Context, _ access.Keys, buckets int) ([]uint64, error) {
	sums := feed.Sums{Buckets: make([]uint64, buckets)}
	err := t.view.Scan(t.table, func(e *kv.Entry) bool {
		if e.Exists() {
			sums.Add(e)
		}
		return ctx.Err() == nil
	})
	return sums.Buckets, cmp.Or(err, ctx.Err())
}

// compare takes the place of a full copy for a device.
func (c *catchUp) compare(ctx context.Context, table feed.TableReader, cluster *feed.Cluster) error {
	c.mode, c.turn = feed.FullCopy, c.publisher.comparisonTurn
	if c.awaitTurn(ctx); c.err != nil {
		return c.err
	}
	watch := cputime.Start()
	numKeys := table.Count(c.table.Access.Read)
	counted := &countedTable{TableReader: table, spent: watch.Elapsed()}
	if c.device.charge != nil {
		defer func() { c.device.charge(c.table.Name, counted.spent) }()
	}
	passes := min(1+numKeys/minPassKeys, maxPasses)
	theirs, buckets, err := c.beginComparison(ctx, feed.BucketsFor(numKeys), cluster)
	if err != nil {
		return err
	}
	bytes := int64(buckets*bytesPerBucket + numKeys/passes*bytesPerPlacedKey)
	if err := c.reserve(ctx, bytes); err != nil {
		return err
	}
	defer c.publisher.cfg.Memory.Release(bytes)
	if c.startChunk(ctx); c.err != nil {
		return c.err
	}
	watch = cputime.Start()
	ours, err := table.Sums(ctx, c.table.Access.Read, buckets)
	counted.spent += watch.Elapsed()
	if err != nil {
		return err
	}
	for due := range slices.Chunk(differingBuckets(ours, theirs), (buckets+passes-1)/passes) {
		if c.err == nil {
			c.sendBuckets(ctx, counted, due, c.keysOfBuckets(counted, due, buckets), theirs)
		}
	}
	return c.err
}

func differingBuckets(ours []uint64, theirs *feed.Sums) (buckets []int) {
	for bucket, sum := range ours {
		if sum != theirs.Of(bucket) {
			buckets = append(buckets, bucket)
		}
	}
	return buckets
}

// countedTable estimates the processor time of a comparison, which also waits for the device.
type countedTable struct {
	feed.TableReader

	spent time.Duration
}

func (t *countedTable) Get(ctx context.Context, key string) (kv.Entry, error) {
	const timePerEntry, timePerByte = 5 * time.Microsecond, 10 * time.Nanosecond
	e, err := t.TableReader.Get(ctx, key)
	t.spent += timePerEntry + time.Duration(len(e.Value))*timePerByte
	return e, err
}

// beginComparison sends the Compare section, and returns the device's sums and the number of their buckets.
func (c *catchUp) beginComparison(ctx context.Context, wantedBuckets int, cluster *feed.Cluster) (_ *feed.Sums, buckets int, err error) {
	if offered := c.offeredSums(wantedBuckets); offered != nil {
		buckets = len(offered.Buckets)
		return offered, buckets, c.sendCompare(ctx, feed.OfferedComparison, buckets, cluster)
	}
	asked, err := c.askForSums(ctx, wantedBuckets, cluster)
	return asked, wantedBuckets, err
}

func (c *catchUp) sendCompare(ctx context.Context, id uint64, buckets int, cluster *feed.Cluster) error {
	section := feed.Section{Kind: feed.Compare, Table: c.table.Name, Comparison: id, Buckets: buckets}
	c.next = chunk{sections: section.Append(nil), cluster: cluster, asksForSums: id != feed.OfferedComparison, written: make(chan struct{}, 1)}
	err := c.send(ctx)
	c.next.asksForSums = false
	return err
}

// askForSums waits for as long as the feed lasts, because the sums may take
// minutes on a slow link, and it holds neither memory nor its turn meanwhile.
func (c *catchUp) askForSums(ctx context.Context, buckets int, cluster *feed.Cluster) (*feed.Sums, error) {
	asked := &comparison{id: 1, buckets: buckets, sums: make(chan *feed.Sums, 1)}
	c.publisher.mu.Lock()
	if last := c.device.comparison; last != nil {
		asked.id = last.id + 1
	}
	c.device.comparison = asked
	c.publisher.mu.Unlock()

	if err := errors.Join(c.sendCompare(ctx, asked.id, buckets, cluster), ctx.Err()); err != nil { // the select would choose at random
		return nil, err
	}
	select {
	case sums := <-asked.sums:
		return sums, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// keysOfBuckets returns the readable keys of some of the buckets, sorted by bucket and key.
func (c *catchUp) keysOfBuckets(table *countedTable, due []int, buckets int) (keys []placedKey) {
	watch, isDue := cputime.Start(), make([]bool, buckets)
	for _, bucket := range due {
		isDue[bucket] = true
	}
	for key := range table.Keys(c.table.Access.Read) {
		if bucket := feed.BucketOf(key, buckets); isDue[bucket] {
			keys = append(keys, placedKey{bucket, key})
		}
	}
	slices.SortFunc(keys, func(a, b placedKey) int { return cmp.Or(a.bucket-b.bucket, strings.Compare(a.key, b.key)) })
	table.spent += watch.Elapsed()
	return keys
}

// sendBuckets sends the buckets that are due, including those that have become empty.
func (c *catchUp) sendBuckets(ctx context.Context, table feed.TableReader, due []int, keys []placedKey, theirs *feed.Sums) {
	for i := 0; i < len(due) && c.err == nil; i++ {
		n := 0
		for n < len(keys) && keys[n].bucket == due[i] {
			n++
		}
		c.sendBucket(ctx, table, due[i], keys[:n], theirs.Of(due[i]))
		keys = keys[n:]
		c.err = cmp.Or(c.err, ctx.Err())
	}
}

func (c *catchUp) sendBucket(ctx context.Context, table feed.TableReader, bucket int, keys []placedKey, theirs uint64) {
	maxInlineBytes := feed.MaxInlineBytes
	if theirs != 0 {
		maxInlineBytes = maxComparedInlineBytes
	}
	c.next.sections = feed.StartBucket(feed.EndSection(c.next.sections, ""), c.table.Name, bucket)
	for i := 0; i < len(keys) && c.err == nil; i++ {
		if e, err := table.Get(ctx, keys[i].key); err != nil {
			c.err = err
		} else if e.Exists() {
			c.addUpTo(ctx, &e, maxInlineBytes)
		}
	}
	c.sendIfFull(ctx)
}
