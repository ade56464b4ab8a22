package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/readreplica"
	"github.com/kvnode/kvnode/rest"
)

const (
	// replicaPrefix begins the names of the rows about read replicas.
	replicaPrefix = "replica-"

	// A steady load is steadyRate writes a second to steadyKeys keys. Few keys are written twice
	// within one frame, which would carry only the second write.
	steadyRate    = 2000
	steadyKeys    = 2000
	steadyWriters = 32
	// minRate is a target too: cores that fall behind the load would seem cheap.
	minRate = 0.95 * steadyRate
)

// replicaRow is a row that starts with cores that have some keys, and its targets.
type replicaRow struct {
	name, title, system string
	keys                int
	run                 func(replicaTrial, context.Context) (figures, error)
	bounds              figures
}

// replicaTrial is a replicaRow that is being measured.
type replicaTrial struct {
	*replicaCluster

	data data
}

func replicaRows() []replicaRow {
	const steady = ", 2,000 writes a second"
	return []replicaRow{
		{"cpu", "10 replicas" + steady, replicaSystem, steadyKeys, replicaTrial.tenReplicas, figures{rate: minRate, cpuToBaseline: 1.25}},
		{"feeds", "250 feeds" + steady, replicaSystem, steadyKeys, replicaTrial.busyFeeds, figures{rate: minRate, extraShare: 25}},
		{"feeds-idle", "250 feeds, idle", replicaSystem, steadyWriters, replicaTrial.idleFeeds, figures{extraShare: 3}},
		{"stalled", "a feed is not read" + steady, replicaSystem, steadyKeys, replicaTrial.stalledLatency, figures{p99ToBaseline: 1.1}},
		{"stalled-memory", "a feed is not read, 600,000 writes", replicaSystem, loadKeys, replicaTrial.stalledMemory, figures{extraHeap: 64}},
		{"put", "a write with sync", replicaSystem, steadyKeys, replicaTrial.syncedWrite, figures{extraP50: 4000}},
		// Allocations are rounded to hundredths, so only none is within this bound.
		{"value", "`Value`, 100,000 keys", replicaLibSystem, 100_000, replicaTrial.value, figures{p50: 2, allocations: 0.001}},
		{"lag", "a write appears" + steady, replicaLibSystem, steadyKeys, replicaTrial.lag, figures{p99: 50_000}},
		{"copy", "a full copy of a million keys", replicaLibSystem, 1_000_000, replicaTrial.fullCopy, figures{elapsed: 20_000, live: 300}},
		{"failover", "a core is killed, until all replicas have resumed", replicaLibSystem, loadKeys, replicaTrial.failover, figures{elapsed: 5000}},
	}
}

func replicaTrials() (trials []trial) {
	for _, r := range replicaRows() {
		section := "Read replicas: processes and feeds"
		if r.system == replicaLibSystem {
			section = "Read replicas: embedded"
		}
		trials = append(trials, row{section: section, title: r.title, maxRounds: 3, measure: r.measure}.on(replicaPrefix+r.name, r.system)...)
	}
	for _, n := range []int{1, 64} {
		l := load{members: 9, clients: n, level: kv.AckAll}
		r := l.row("Read replicas: writes with nine copies", counted(n, "writer"))
		r.measure = func(ctx context.Context, s *site) (figures, error) {
			s.cores = map[string]int{httpSystem: l.members, replicaSystem: numCores, redisSystem: 1}[s.System]
			return l.measure(ctx, s)
		}
		trials = append(trials, r.on(fmt.Sprint(replicaPrefix, "nine-", n), httpSystem, replicaSystem, redisSystem)...)
	}
	return trials
}

func replicaTargets() (all []target) {
	for _, r := range replicaRows() {
		all = append(all, absoluteTargets(trialID{replicaPrefix + r.name, r.system}, "read replicas: "+r.title, r.bounds)...)
	}
	return all
}

func (r replicaRow) measure(ctx context.Context, s *site) (figures, error) {
	keys := stock(max(steadyWriters, s.keys(r.keys)))
	if err := keys.fill(ctx, s, numCores); err != nil {
		return nil, err
	}
	c, ok := s.cluster.(*replicaCluster)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	return r.run(replicaTrial{c, keys.data()}, ctx)
}

// steadyLoad returns clients that write at steadyRate.
func (t replicaTrial) steadyLoad(ctx context.Context) crowd {
	l := load{clients: steadyWriters, level: kv.AckAll}
	return crowd{clients: l.operations(ctx, t.replicaCluster, t.data), timeEvery: 1, interval: time.Second / steadyRate}
}

// writeSteadily measures a steady load, and checks that all members have its writes.
func (t replicaTrial) writeSteadily(ctx context.Context) (figures, error) {
	s, writers := t.site, t.steadyLoad(ctx)
	if _, err := writers.run(s.Duration / 5); err != nil {
		return nil, err
	}
	s.cores = numCores
	f, err := writers.timed(s, s.Duration)
	return f, errors.Join(err, t.data.verify(ctx, s))
}

// tenReplicas compares the cores' processor time for a write with and without replica processes.
func (t replicaTrial) tenReplicas(ctx context.Context) (figures, error) {
	without, err := t.writeSteadily(ctx)
	if err := errors.Join(err, t.site.growTo(ctx, numCores+10)); err != nil {
		return nil, err
	}
	with, err := t.writeSteadily(ctx)
	return figures{rate: with[rate], cpuToBaseline: with[coresCPU] / without[coresCPU]}, err
}

func (t replicaTrial) busyFeeds(ctx context.Context) (figures, error) {
	var last tally
	writers := t.steadyLoad(ctx)
	extra, err := t.costOfFeeds(ctx, func(d time.Duration) (err error) {
		last, err = writers.run(d)
		return err
	})
	if err != nil {
		return nil, err
	}
	return figures{rate: last.figures()[rate], extraShare: extra}, nil
}

func (t replicaTrial) idleFeeds(ctx context.Context) (figures, error) {
	extra, err := t.costOfFeeds(ctx, func(d time.Duration) error { return pause(ctx, d) })
	return figures{extraShare: extra}, err
}

// costOfFeeds returns the most that 250 feeds add to any core, in percent of a processor.
func (t replicaTrial) costOfFeeds(ctx context.Context, work func(time.Duration) error) (extra float64, err error) {
	without, err := t.processorShares(work)
	if err != nil {
		return 0, err
	}
	err = t.withFeeds(ctx, 250, func() error {
		with, err := t.processorShares(work)
		for i := range with {
			with[i] -= without[i]
		}
		extra = slices.Max(with[:])
		return err
	})
	return extra, err
}

// processorShares returns the percentage of a processor that each core uses after a warm-up.
func (t replicaTrial) processorShares(work func(time.Duration) error) (shares [numCores]float64, err error) {
	read := func() (times [numCores]time.Duration) {
		for i := 0; i < numCores && err == nil; i++ {
			times[i], err = processorTime(t.site.pids()[i])
		}
		return times
	}
	err = work(t.site.Duration) // during the first second, each feed connects for its syncs
	before, began := read(), time.Now()
	err = errors.Join(err, work(t.site.Duration))
	for i, after := range read() {
		shares[i] = 100 * (after - before[i]).Seconds() / time.Since(began).Seconds()
	}
	return shares, err
}

// overwrite writes all keys repeatedly, until it has made a scaled number of writes.
func (t replicaTrial) overwrite(ctx context.Context, writes int) (err error) {
	for n := 0; n < t.site.keys(writes) && err == nil; n += t.data.keys {
		err = t.data.fill(ctx, t.site)
	}
	return err
}

// stalledLatency compares writes at a core whose feed is read with those at one whose feed is not.
func (t replicaTrial) stalledLatency(ctx context.Context) (figures, error) {
	var latencies []float64
	write := func() error {
		if err := t.overwrite(ctx, 100_000); err != nil { // more than the sockets can buffer
			return err
		}
		f, err := t.writeSteadily(ctx)
		latencies = append(latencies, f[p99])
		return err
	}
	if err := t.withFeeds(ctx, 1, write); err != nil {
		return nil, err
	}
	stalled, err := t.openFeed(ctx, 0)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(write(), stalled.Close()); err != nil {
		return nil, err
	}
	return figures{p99: latencies[1], p99ToBaseline: latencies[1] / latencies[0]}, nil
}

// stalledMemory writes more than the ring buffer holds. It compares the peak heap of core 2, whose
// feed is not read, with that of core 1, whose feed is. Neither has clients.
func (t replicaTrial) stalledMemory(ctx context.Context) (figures, error) {
	stalled, err := t.openFeed(ctx, 2)
	if err != nil {
		return nil, err
	}
	err = t.withFeeds(ctx, 2, func() error { return t.overwrite(ctx, 600_000) })
	baseline, baselineErr := peakLiveHeap(t.site.servers[1].log)
	peak, peakErr := peakLiveHeap(t.site.servers[2].log)
	return figures{extraHeap: (peak - baseline) / (1 << 20)}, errors.Join(err, baselineErr, peakErr, stalled.Close())
}

// syncedWrite compares one client's writes at a replica process with those at a core.
func (t replicaTrial) syncedWrite(ctx context.Context) (figures, error) {
	if err := t.site.growTo(ctx, numCores+1); err != nil {
		return nil, err
	}
	client := t.clients[0]
	writer := crowd{timeEvery: 1, clients: []operation{func() error {
		key := rand.IntN(t.data.keys)
		written, err := client.Put(ctx, table, []kv.KV{{Key: keyOf(key), Value: label(newValue(usualSize), key, 0)}})
		if written.Late {
			return errors.New("a write was late")
		}
		return err
	}}}
	direct, directErr := writer.timed(t.site, t.site.Duration/2)
	client = t.replicas[0]
	f, err := writer.timed(t.site, t.site.Duration)
	return figures{rate: f[rate], p50: f[p50], p99: f[p99], extraP50: f[p50] - direct[p50]}, errors.Join(directErr, err, t.data.verify(ctx, t.site))
}

// embeddedReads is a cluster whose reads go to a replica in this process.
type embeddedReads struct {
	cluster

	replica *readreplica.Replica
}

func (e embeddedReads) get(ctx context.Context, _ int, key string) ([]byte, error) {
	return e.replica.Value(ctx, table, key)
}

func (t replicaTrial) value(ctx context.Context) (figures, error) {
	r, err := t.embed(ctx, nil)
	if err != nil {
		return nil, err
	}
	reader := load{clients: 1, reads: 100}.operations(ctx, embeddedReads{replica: r}, t.data)
	alone := *t.site
	alone.servers = nil // reading their usage would count as allocations
	f, err := crowd{clients: reader, timeEvery: 61}.measure(&alone)
	return figures{rate: f[rate], p50: f[p50], p99: f[p99], allocations: f[allocations]}, err
}

// lag times writes from their start until a replica shows them, during a steady load.
func (t replicaTrial) lag(ctx context.Context) (figures, error) {
	r, err := t.embed(ctx, nil)
	if err != nil {
		return nil, err
	}
	probes := crowd{timeEvery: 1, interval: 7 * time.Millisecond} // out of step with the frames
	for i := range 16 {
		probes.clients = append(probes.clients, func() error { return t.propagate(ctx, 0, fmt.Sprint("probe", i), r) })
	}
	var background errgroup.Group
	background.Go(func() error {
		_, err := t.steadyLoad(ctx).run(t.site.Duration)
		return err
	})
	f, err := probes.timed(t.site, t.site.Duration)
	return figures{p50: f[p50], p99: f[p99]}, errors.Join(err, background.Wait())
}

// propagate writes a new value at a core, and waits until the replicas show it.
func (t replicaTrial) propagate(ctx context.Context, core int, key string, replicas ...*readreplica.Replica) error {
	value := newValue(usualSize)
	if _, err := t.clients[core].Put(ctx, table, []kv.KV{{Key: key, Value: value}}, rest.WithAck(kv.AckLocal)); err != nil {
		return err
	}
	lacksValue := func(r *readreplica.Replica) bool {
		got, err := r.Value(ctx, table, key)
		return err != nil || !bytes.Equal(got, value)
	}
	for slices.ContainsFunc(replicas, lacksValue) {
		if err := pause(ctx, time.Millisecond); err != nil {
			return fmt.Errorf("a replica lacks the last write of %s: %w", key, err)
		}
	}
	return nil
}

// fullCopy measures a new replica's time until it is ready, and its heap beyond keys and values.
func (t replicaTrial) fullCopy(ctx context.Context) (figures, error) {
	before, began := ownLiveHeap(), time.Now()
	r, err := t.embed(ctx, nil)
	if err != nil {
		return nil, err
	}
	f := figures{elapsed: micros(time.Since(began)) / 1000}
	f[live] = (ownLiveHeap()-before)/float64(t.data.keys) - float64(len(keyOf(0))+usualSize)
	status, err := r.Status(ctx)
	if err != nil {
		return nil, err
	}
	return f, stock(t.data.keys).check("the replica", status.Keys)
}

func ownLiveHeap() float64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc)
}

// failover kills the core of one of six replicas, and waits until all show a later write.
func (t replicaTrial) failover(ctx context.Context) (figures, error) {
	var fullCopies atomic.Int64
	replicas := make([]*readreplica.Replica, 6)
	for i := range replicas {
		var err error
		if replicas[i], err = t.embed(ctx, func(e readreplica.Event) {
			if e.Kind == readreplica.FullCopy {
				fullCopies.Add(1)
			}
		}); err != nil {
			return nil, err
		}
	}
	status, err := replicas[0].Status(ctx)
	if err != nil {
		return nil, err
	}
	var core int
	if _, err := fmt.Sscanf(status.ReadReplica.Core, "n%d", &core); err != nil {
		return nil, fmt.Errorf("find a replica's core: %w", err)
	}
	began := time.Now()
	t.site.servers[core].kill()
	err = t.propagate(ctx, (core+1)%numCores, "probe", replicas...)
	f := figures{elapsed: micros(time.Since(began)) / 1000}
	for _, r := range replicas {
		r.Close() // waits for its events
	}
	if n := int(fullCopies.Load()); n != len(replicas) {
		return nil, fmt.Errorf("%d replicas made %d full copies", len(replicas), n)
	}
	return f, err
}
