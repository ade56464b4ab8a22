package handlers

// Recent verdicts.
//
// On a hot key, a node merges many sets of siblings that have edits in common, and merges an earlier set
// again to find the base of a late write. A read repeats the trial of a device's write, and the merger and a
// reader may start on the same set at once. A verdict depends only on the module and the input, so all but the
// smallest calls are remembered for a few seconds.

import (
	"context"
	"fmt"
	"hash/maphash"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/model/ownrules"
	"github.com/kvnode/kvnode/plugins"
)

const (
	// minRecentBytes is the size of an input from which a call takes much longer than remembering it.
	minRecentBytes = 1 << 10
	// The verdicts take at most maxRecentBytes, and one part in recentShare of the node's limit.
	maxRecentBytes = 32 << 20
	recentShare    = 64
	// recentCallBytes is what a call counts for besides its value. It covers a message or the overlaps.
	recentCallBytes = 8 << 10
	// recentLifetime is the time after which all verdicts are forgotten. An erased value may stay in
	// the caches of merges for ten seconds.
	recentLifetime = 5 * time.Second
)

// RecentVerdicts lets calls with the same input share one run of the handler. It is safe for concurrent use.
type RecentVerdicts struct {
	memory *memlimit.Limit
	// seeds are secret, so that no client can prepare two inputs with the same ID.
	seeds [2]maphash.Seed
	bytes atomic.Int64
	runs  atomic.Int64

	mu    sync.Mutex // guards what follows, and changes of bytes
	calls map[callID]*recentCall
	// ended lists the calls that have a verdict, oldest first.
	ended       []callID
	isScheduled bool // a call of expire is pending
}

// callID identifies a call by 128 bits of hash, so that its input need not be kept.
type callID struct {
	module *plugins.Module
	hash   [2]uint64
}

// recentCall has its result once done is closed.
type recentCall struct {
	done       chan struct{}
	verdict    plugins.Verdict
	hasVerdict bool
}

func (c *recentCall) size() int64 { return int64(len(c.verdict.Value)) + recentCallBytes }

// NewRecentVerdicts returns an empty cache. It counts against the memory limit, which may be nil.
func NewRecentVerdicts(memory *memlimit.Limit) *RecentVerdicts {
	r := &RecentVerdicts{memory: memory, seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}, calls: map[callID]*recentCall{}}
	memory.Track(memlimit.Caches, r.bytes.Load)
	return r
}

// resolve is m.Resolve, except that the verdict's slices may be shared. r may be nil. Modules with
// ResetNone always run, because their verdicts are discarded if they turn out to be impure.
func (r *RecentVerdicts) resolve(ctx context.Context, m *plugins.Module, in plugins.Input) (plugins.Verdict, error) {
	if r == nil {
		return m.Resolve(ctx, in)
	}
	if in.Size() < minRecentBytes || m.Limits().Reset == plugins.ResetNone || ownrules.IsTraced(ctx) {
		return r.run(ctx, m, in)
	}
	id := callID{m, [2]uint64{hashOf(r.seeds[0], &in), hashOf(r.seeds[1], &in)}}
	call, isFirst := r.join(id)
	if isFirst {
		defer r.end(id, call)
		v, err := r.run(ctx, m, in)
		call.verdict, call.hasVerdict = v, err == nil
		return v, err
	}
	select {
	case <-call.done:
		if call.hasVerdict {
			return call.verdict, nil
		}
	case <-ctx.Done():
		return plugins.Verdict{}, fmt.Errorf("%w: wait for the same call: %w", plugins.ErrHost, ctx.Err())
	}
	return r.run(ctx, m, in) // the other call may have failed for a reason of its own, such as its context
}

func (r *RecentVerdicts) run(ctx context.Context, m *plugins.Module, in plugins.Input) (plugins.Verdict, error) {
	r.runs.Add(1)
	return m.Resolve(ctx, in)
}

// NumRuns counts the calls that have run a handler, because no verdict was remembered.
func (r *RecentVerdicts) NumRuns() int64 { return r.runs.Load() }

// hashOf hashes all of an input.
func hashOf(seed maphash.Seed, in *plugins.Input) uint64 {
	var h maphash.Hash
	h.SetSeed(seed)
	addBytes := func(b []byte) {
		maphash.WriteComparable(&h, len(b))
		// Write would hash 128 bytes at a time, which is several times slower.
		maphash.WriteComparable(&h, unsafe.String(unsafe.SliceData(b), len(b)))
	}
	addVersion := func(v *plugins.Version) {
		maphash.WriteComparable(&h, [3]uint64{v.Time, v.Origin, v.Expires})
		maphash.WriteComparable(&h, v.Deleted)
		addBytes(v.Value)
	}
	addBytes(in.Key)
	addBytes(in.Config)
	maphash.WriteComparable(&h, [3]bool{in.New, in.Base != nil, in.RemovalsWin})
	maphash.WriteComparable(&h, [2]int{len(in.Stamps), in.Edit})
	for _, s := range in.Stamps {
		maphash.WriteComparable(&h, s)
	}
	if in.Base != nil {
		addVersion(in.Base)
	}
	for i := range in.Versions {
		addVersion(&in.Versions[i])
	}
	return h.Sum64()
}

// join returns a call that is running or has ended. If there is none, the caller must run it and call end.
func (r *RecentVerdicts) join(id callID) (_ *recentCall, isFirst bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if call, ok := r.calls[id]; ok {
		return call, false
	}
	call := &recentCall{done: make(chan struct{})}
	r.calls[id] = call
	return call, true
}

func (r *RecentVerdicts) end(id callID, call *recentCall) {
	r.mu.Lock()
	defer r.mu.Unlock()
	close(call.done)
	if !call.hasVerdict || call.size() > r.maxBytes() {
		delete(r.calls, id)
		return
	}
	r.ended = append(r.ended, id)
	r.bytes.Add(call.size())
	r.trimLocked(r.maxBytes())
	if !r.isScheduled {
		r.isScheduled = true
		time.AfterFunc(recentLifetime, r.expire)
	}
}

func (r *RecentVerdicts) maxBytes() int64 {
	if limit := r.memory.Bytes(); limit > 0 {
		return min(limit/recentShare, maxRecentBytes)
	}
	return maxRecentBytes
}

func (r *RecentVerdicts) expire() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.trimLocked(0)
	r.ended, r.isScheduled = nil, false
}

func (r *RecentVerdicts) trimLocked(maxBytes int64) {
	for r.bytes.Load() > maxBytes {
		oldest := r.ended[0]
		r.bytes.Add(-r.calls[oldest].size())
		delete(r.calls, oldest)
		r.ended = r.ended[1:]
	}
}
