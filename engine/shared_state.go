package engine

import (
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/receipt"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/internal/features/history"
)

// sharedState is the part of an incarnation that any goroutine may use: the step, the calls of clients and
// the workers. Each field is either constant once the incarnation runs, or safe for concurrent use. Writers read
// frozen under the locks of their partitions.
//
// It has no reference to the step's state. Its methods reach that only by passing an input to notify.
type sharedState struct {
	cfg     Config
	codec   codec
	store   *store
	journal *journal
	loader  *loader
	// notify passes an input to the step, from any other goroutine.
	notify   func(Input)
	userTags userTags
	// published is the latest snapshot of the membership, for client goroutines.
	published atomic.Pointer[clusterView]
	// firstRegistration is the dot with which this node has joined, until a member is known to have it.
	firstRegistration atomic.Pointer[clock.Dot]
	// publishedRoundTrips has the round-trip time to each peer, or is nil if none was measured.
	publishedRoundTrips atomic.Pointer[map[clock.Actor]time.Duration]
	// laggingSince has the time of the oldest write that each other site lacks, if any; see site_lag.go.
	laggingSince atomic.Pointer[map[string]time.Time]
	// frozen is set while the node shuts down and accepts no more data.
	frozen atomic.Bool
	// isCatchingUp is the result of repairs.hasLargeTransfer after the last step.
	isCatchingUp atomic.Bool
	// linkReport is nil unless links are missing.
	linkReport atomic.Pointer[linkReport]
	// unresolvedCounts is the latest snapshot of unresolvedKeys.counts, or nil.
	unresolvedCounts atomic.Pointer[unresolvedCounts]
	// auditFindings counts corrupt keys and diverged partitions, for Status.
	auditFindings atomic.Int64
	// unsentBytes is what the Redis batches hold that have run at this home node and are not answered yet.
	// retainedBytes is what their answers hold while a requester may ask for them again.
	unsentBytes, retainedBytes atomic.Int64
	receipts                   receiptTotals
	history                    *history.Store
}

func newSharedState(cfg Config, resolver Resolver) *sharedState {
	sh := &sharedState{
		cfg: cfg, codec: codec{record.NewCodec()}, notify: func(Input) {}, receipts: receiptTotals{totals: receipt.NewTotals()},
	}
	if cfg.Legacy != nil {
		sh.store, sh.journal = cfg.Legacy.store, cfg.Legacy.journal
		sh.store.adopt(cfg.Actor)
	} else {
		sh.store, sh.journal = newStore(cfg.Actor), newJournal()
	}
	sh.store.spill.useScratchOf(cfg.Disk)
	if cfg.Journal != nil && sh.journal.log != cfg.Journal { // calls to an earlier incarnation may still read it
		sh.journal.log = cfg.Journal
	}
	if works := cfg.Disk != nil && !cfg.DiskFails; !works || !sh.store.hasDisk() {
		sh.store.resetDisk(works && cfg.Legacy == nil)
	}
	sh.history = sh.openHistory()
	sh.loader = newLoader(sh.store, resolver, cfg.Now, sh.report)
	sh.loader.memory = cfg.Memory
	sh.store.now.Store(&sh.cfg.Now)
	sh.store.clusterTime.CompareAndSwap(nil, &clockReading{time: cfg.Now().UnixMilli(), at: cfg.Now()})
	return sh
}

func (sh *sharedState) report(events ...Event) {
	for _, e := range events {
		sh.cfg.Events(e)
	}
}

// stamp returns the timestamp for records and writes. It must not be used to measure intervals; use
// now for that.
func (sh *sharedState) stamp() clock.Timestamp { return clock.TimestampOf(sh.cfg.Now()) }

func (sh *sharedState) unixMilli() uint64 { return uint64(sh.cfg.Now().UnixMilli()) }

// time returns the current cluster time. Safe for concurrent use.
func (sh *sharedState) time() replica.Instant {
	last := sh.store.clusterTime.Load()
	fraction := time.Duration(last.at.Nanosecond()) % time.Millisecond // which last.time has dropped
	return replica.InstantOf(last.time + (fraction + sh.cfg.Now().Sub(last.at)).Milliseconds())
}

// everyPartition lists the replicated partitions: the catalogue first, then by table and index.
func (sh *sharedState) everyPartition() []*partition {
	tables := sh.store.allTables()
	out := append(make([]*partition, 0, 1+len(tables)*Partitions), sh.store.catalogue)
	for _, t := range tables {
		if t.isReplicated() {
			out = append(out, t.parts[:]...)
		}
	}
	return out
}

// isFrozen reports whether a partition accepts no more data. The catalogue never freezes, because
// it tells who else is restarting.
func (sh *sharedState) isFrozen(p *partition) bool {
	return sh.frozen.Load() && p != sh.store.catalogue
}
