package main

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kvnode/kvnode/kv"
)

const (
	// shardPrefix begins the names of the rows about sharded tables.
	shardPrefix  = "shards-"
	shardWriters = 64
	// spreadRate is the writes a second with which clusters of different sizes are compared. At full
	// speed each size would have another rate, and so another number of writes in each log entry.
	spreadRate = 500
)

// shardRow is a row about a sharded table, and its targets.
type shardRow struct {
	name, title              string
	members, shards, writers int
	run                      func(shardTrial, context.Context) (figures, error)
	bounds                   figures
}

// shardTrial is a shardRow that is being measured. Its table starts with one empty shard.
type shardTrial struct {
	shardCluster

	shards, writers int
}

func shardRows() []shardRow {
	const puts, spread, pause = "64 clients put, ", "500 puts a second, 16 shards, ", "splits and merges, "
	return []shardRow{
		{"put-1", puts + "1 shard", 3, 1, shardWriters, shardTrial.putAtLeader, figures{rateToPuts: 0.8}},
		{"put-16", puts + "16 shards", 3, 16, shardWriters, shardTrial.putAtLeader, figures{rateToPuts: 0.3}},
		{"put-remote", puts + "at a node without a copy", 4, 1, shardWriters, shardTrial.putWithoutCopy, figures{rateToPuts: 0.4}},
		{"idle", "64 idle shards", 3, kv.MaxShards, 0, shardTrial.idle, figures{coreShare: 5, extraResident: 64}},
		{"nodes-3", spread + "3 nodes", 3, 16, shardWriters, shardTrial.putEverywhere, nil},
		{"nodes-6", spread + "6 nodes", 6, 16, shardWriters, shardTrial.putEverywhere, figures{mostCopies: 9}},
		{"nodes-9", spread + "9 nodes", 9, 16, shardWriters, shardTrial.putEverywhere, nil},
		{"exact", "1,000 clients increment, from 1 to 16 shards and back", 3, 16, 1000, shardTrial.exact, nil},
		{"pause-1", pause + "1 client", 3, 2, 1, shardTrial.handoverPause, figures{slowest: 100}},
		{"pause-1000", pause + "1,000 clients", 3, 2, 1000, shardTrial.handoverPause, figures{slowest: 700}},
		{"pause-kill", "the leader is killed during a split, 1 client", 3, 2, 1, shardTrial.failoverPause, figures{slowest: 3000}},
	}
}

func shardTrials() (trials []trial) {
	for _, r := range shardRows() {
		trials = append(trials, row{section: "Sharded tables", title: r.title, maxRounds: 3, measure: r.measure}.on(shardPrefix+r.name, strongHTTPSystem)...)
	}
	return trials
}

func shardTargets() (all []target) {
	for _, r := range shardRows() {
		all = append(all, absoluteTargets(trialID{shardPrefix + r.name, strongHTTPSystem}, "sharded tables: "+r.title, r.bounds)...)
	}
	return all
}

func (r shardRow) measure(ctx context.Context, s *site) (figures, error) {
	c, err := startShardCluster(ctx, s, r.members)
	if err != nil {
		return nil, err
	}
	return r.run(shardTrial{c, min(r.shards, s.keys(r.shards)), min(r.writers, s.keys(r.writers))}, ctx)
}

func (t shardTrial) numKeys() int { return t.site.keys(loadKeys) }

func (t shardTrial) splitAndSettle(ctx context.Context) (placement, error) {
	if err := t.split(ctx, t.numKeys(), t.shards); err != nil {
		return placement{}, err
	}
	return t.settle(ctx)
}

func (t shardTrial) putAtLeader(ctx context.Context) (figures, error) {
	return t.comparePuts(ctx, func(p placement) int { return slices.Index(p.leaders, slices.Max(p.leaders)) })
}

func (t shardTrial) putWithoutCopy(ctx context.Context) (figures, error) {
	return t.comparePuts(ctx, func(p placement) int { return slices.Index(p.copies, 0) })
}

// comparePuts compares puts at the chosen member with those to the unsharded table at its leader.
func (t shardTrial) comparePuts(ctx context.Context, choose func(placement) int) (figures, error) {
	p, err := t.splitAndSettle(ctx)
	if err != nil {
		return nil, err
	}
	unsharded, err := t.unsharded(ctx)
	if err != nil {
		return nil, err
	}
	baseline, err := t.measurePuts(ctx, 0, unsharded)
	if err != nil {
		return nil, err
	}
	t.entry = choose(p)
	f, err := t.measurePuts(ctx, 0, t.shardCluster)
	if err == nil {
		f[rateToPuts], f[cpuToPuts] = f[rate]/baseline[rate], f[serverCPU]/baseline[serverCPU]
	}
	return f, err
}

func (t shardTrial) putEverywhere(ctx context.Context) (figures, error) {
	p, err := t.splitAndSettle(ctx)
	if err != nil {
		return nil, err
	}
	entries := slices.Repeat([]shardCluster{t.shardCluster}, len(t.clients))
	for member := range entries {
		entries[member].entry = member
	}
	idleShare, err := t.idleShare(ctx, t.site.Duration)
	if err != nil {
		return nil, err
	}
	f, err := t.measurePuts(ctx, time.Second/spreadRate, entries...)
	if err == nil {
		f[mostCopies], f[coreShare] = float64(slices.Max(p.copies)), idleShare
	}
	return f, err
}

// measurePuts spreads the writers evenly over the entries, which must have the same table. The
// interval is that of their crowd.
func (t shardTrial) measurePuts(ctx context.Context, interval time.Duration, entries ...shardCluster) (figures, error) {
	s, d := t.site, data{keys: t.numKeys(), size: usualSize, serials: make([]uint64, t.numKeys())}
	s.cluster = entries[0]
	if err := d.fill(ctx, s); err != nil {
		return nil, err
	}
	writers := crowd{timeEvery: 1, interval: interval}
	for i, entry := range entries {
		all := load{clients: t.writers}.operations(ctx, entry, d)
		writers.clients = append(writers.clients, all[i*t.writers/len(entries):(i+1)*t.writers/len(entries)]...)
	}
	if _, err := writers.run(s.Duration); err != nil {
		return nil, err
	}
	before, beforeErr := t.readServers(processorMicros)
	done, runErr := writers.run(s.Duration)
	after, afterErr := t.readServers(processorMicros)
	if err := errors.Join(beforeErr, runErr, afterErr); err != nil {
		return nil, err
	}
	f := done.figures()
	most, sum := growth(before, after)
	f[busiestCPU], f[serverCPU] = most/float64(done.done), sum/float64(done.done)
	return f, d.verify(ctx, s)
}

// idle counts memory from the point at which the store of shards is open and has one shard.
func (t shardTrial) idle(ctx context.Context) (figures, error) {
	withOne, err := t.readServers((*process).resident)
	if err != nil {
		return nil, err
	}
	if _, err := t.splitAndSettle(ctx); err != nil {
		return nil, err
	}
	share, shareErr := t.idleShare(ctx, t.site.idleTime())
	withAll, err := t.readServers((*process).resident)
	bytes, _ := growth(withOne, withAll)
	return figures{coreShare: share, extraResident: bytes / (1 << 20)}, errors.Join(shareErr, err)
}

// idleShare lets the nodes settle for d, and returns the percentage of a core that the busiest one
// uses for as long again.
func (t shardTrial) idleShare(ctx context.Context, d time.Duration) (float64, error) {
	if err := pause(ctx, d); err != nil {
		return 0, err
	}
	before, beforeErr := t.readServers(processorMicros)
	err := pause(ctx, d)
	after, afterErr := t.readServers(processorMicros)
	most, _ := growth(before, after)
	return 100 * most / micros(d), errors.Join(beforeErr, err, afterErr)
}

func (t shardTrial) readServers(read func(*process) (float64, error)) (values []float64, err error) {
	values = make([]float64, len(t.site.servers))
	for i := 0; i < len(values) && err == nil; i++ {
		values[i], err = read(t.site.servers[i])
	}
	return values, err
}

func processorMicros(p *process) (float64, error) {
	used, err := processorTime(p.cmd.Process.Pid)
	return micros(used), err
}

// growth returns the largest increase between two readings, and the sum of all.
func growth(before, after []float64) (most, sum float64) {
	for i := range before {
		most, sum = max(most, after[i]-before[i]), sum+after[i]-before[i]
	}
	return most, sum
}

// exact fails unless every reply, every read, the final values and a watch agree with what the
// clients have counted.
func (t shardTrial) exact(ctx context.Context) (figures, error) {
	changes, err := t.clients[1].WatchSince(ctx, table, kv.Pattern{}, kv.SinceNow)
	if err != nil {
		return nil, err
	}
	watched, endKey := map[string]int64{}, keyOf(t.writers)
	var watcher errgroup.Group // after a failure, it ends with ctx
	watcher.Go(func() error { return countChanges(changes, watched, endKey) })
	counters := t.newCounters(0)
	for i, c := range counters {
		c.member, c.readsBack = i%len(t.clients), true
	}
	f, err := t.countDuring(ctx, counters, func() error { return t.splitAndMerge(ctx, t.writers) })
	if err != nil {
		return nil, err
	}
	if err := t.put(ctx, endKey, []byte("end"), kv.AckQuorum); err != nil {
		return nil, err
	}
	if err := watcher.Wait(); err != nil {
		return nil, fmt.Errorf("watch: %w", err)
	}
	for _, c := range counters {
		if watched[c.key] != c.count {
			return nil, wrongResultf("the watch has %d of the %d changes of %s", watched[c.key], c.count, c.key)
		}
	}
	return f, nil
}

// countChanges checks that each key counts up from 1, until endKey is written.
func countChanges(changes iter.Seq2[kv.Change, error], counts map[string]int64, endKey string) error {
	for c, err := range changes {
		switch {
		case err != nil || c.Entry.Key == endKey:
			return err
		case c.Mark != "":
			continue
		}
		counts[c.Entry.Key]++
		if err := checkCounter(c.Entry.Key, c.Entry.Value, counts[c.Entry.Key]); err != nil {
			return err
		}
	}
	return errors.New("it has ended early")
}

func (t shardTrial) splitAndMerge(ctx context.Context, keys int) error {
	if err := t.split(ctx, keys, t.shards); err != nil {
		return err
	}
	return t.merge(ctx, keys, t.shards)
}

// handoverPause moves the upper half of the table, with all counters, to a new shard and back.
func (t shardTrial) handoverPause(ctx context.Context) (figures, error) {
	const repetitions = 3
	d := data{keys: t.numKeys(), size: usualSize}
	if err := d.fill(ctx, t.site); err != nil {
		return nil, err
	}
	return t.countDuring(ctx, t.newCounters(d.keys), func() (err error) {
		for i := 0; i < repetitions && err == nil; i++ {
			err = t.splitAndMerge(ctx, d.keys)
		}
		return err
	})
}

// failoverPause kills the source's leader while it copies rows. The table is not scaled, so that the
// copy lasts long enough.
func (t shardTrial) failoverPause(ctx context.Context) (figures, error) {
	d := data{keys: loadKeys, size: 2 << 10}
	p, err := t.settle(ctx)
	if err := errors.Join(err, d.fill(ctx, t.site)); err != nil {
		return nil, err
	}
	leader := slices.Index(p.leaders, 1)
	t.entry = (leader + 1) % len(t.clients)
	return t.countDuring(ctx, t.newCounters(d.keys), func() error {
		splitting, cancel := context.WithCancel(ctx)
		defer cancel()
		var splitter errgroup.Group
		splitter.Go(func() error {
			defer cancel()
			return t.split(splitting, d.keys, t.shards)
		})
		if err := t.site.await(splitting, func() error { return t.checkCopying(splitting) }); err != nil {
			return errors.Join(err, splitter.Wait())
		}
		t.site.servers[leader].kill()
		// Without the third node the split may wait or be withdrawn, so its outcome is ignored.
		err := pause(ctx, 3*time.Second)
		cancel()
		_ = splitter.Wait()
		return err
	})
}

func (t shardTrial) checkCopying(ctx context.Context) error {
	shards, err := t.clients[t.entry].Shards(ctx, table)
	if err == nil && !strings.HasPrefix(shards[0].Activity, "splitting at") {
		return errors.New("the shard was not seen splitting")
	}
	return err
}

// ownCounter is a key that only one client increments.
type ownCounter struct {
	key    string
	member int
	count  int64
	// readsBack makes the client read each of its writes at the next member.
	readsBack bool
}

func (t shardTrial) newCounters(firstKey int) (all []*ownCounter) {
	for i := range t.writers {
		all = append(all, &ownCounter{key: keyOf(firstKey + i), member: t.entry})
	}
	return all
}

// countDuring increments the counters for as long as work runs, and checks their final values.
func (t shardTrial) countDuring(ctx context.Context, counters []*ownCounter, work func() error) (figures, error) {
	clients := crowd{timeEvery: 1}
	for _, c := range counters {
		clients.clients = append(clients.clients, func() error { return t.increment(ctx, c) })
	}
	if _, err := clients.run(t.site.Duration); err != nil {
		return nil, err
	}
	var over atomic.Bool
	var worker errgroup.Group
	worker.Go(func() error {
		defer over.Store(true)
		return work()
	})
	done, err := clients.runUntil(&over)
	err = errors.Join(err, worker.Wait())
	for i := 0; i < len(counters) && err == nil; i++ {
		err = t.readCounter(ctx, t.entry, counters[i])
	}
	f := done.figures()
	f[slowest] = micros(slices.Max(done.latencies)) / 1000
	return f, err
}

func (t shardTrial) increment(ctx context.Context, c *ownCounter) error {
	sum, err := t.clients[c.member].Incr(ctx, table, c.key, 1)
	switch c.count++; {
	case err != nil:
		return err
	case sum.Number != c.count:
		return wrongResultf("increment %d of %s was answered with %d", c.count, c.key, sum.Number)
	case c.readsBack:
		return t.readCounter(ctx, (c.member+1)%len(t.clients), c)
	}
	return nil
}

func (t shardTrial) readCounter(ctx context.Context, member int, c *ownCounter) error {
	value, err := t.get(ctx, member, c.key)
	if err != nil {
		return err
	}
	return checkCounter(c.key, value, c.count)
}

func checkCounter(key string, value []byte, want int64) error {
	if string(value) != strconv.FormatInt(want, 10) {
		return wrongResultf("%s is %q instead of %d", key, value, want)
	}
	return nil
}
