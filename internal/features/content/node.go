package content

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/features/content/chunkstore"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/ref"
)

// alarmInterval is the least time between two alarms about the same problem.
const alarmInterval = 10 * time.Minute

// Network carries requests to other members.
type Network interface {
	// Call has the member with this ID serve a request. After an error the request may or may not
	// have been served. It does not retain the request's data.
	Call(ctx context.Context, id string, r Request) (Response, error)
}

// Scheduler provides time and concurrency.
type Scheduler interface {
	Now() time.Time
	// Sleep waits, or returns the error of ctx.
	Sleep(ctx context.Context, d time.Duration) error
	// Each calls do with the numbers below n, possibly concurrently, and waits for all calls.
	Each(n int, do func(i int))
}

// Config configures a Node. There are no defaults.
type Config struct {
	// Name is this member's name.
	Name      string
	Store     *chunkstore.Store
	Cluster   source.Cluster
	Network   Network
	Scheduler Scheduler
	Counters  *Counters
	// HasLostKeys reports whether this node's tables are incomplete because its disk was damaged.
	HasLostKeys func() bool
	// HasMarker reports whether a marker is one of the cluster's.
	HasMarker func(ref.Marker) bool
	// Alarm tells the operator of a problem.
	Alarm func(error)
	// Key is the key of content hashes, or empty.
	Key []byte
	// Grace is how long a collection waits before it deletes.
	Grace time.Duration
	// ReplaceAfter is how long a holder may be down before the next member replaces it.
	ReplaceAfter time.Duration
	// BytesPerSecond limits repair, handoff and scrub together.
	BytesPerSecond int64
	// Memory is the node's memory limit, or nil. If there is one, EvictableBytes returns the part of the
	// node's data that gives way to other data.
	Memory         *memlimit.Limit
	EvictableBytes func() int64
}

// Counters counts what background work has done. They outlive a Node.
type Counters struct {
	// RepairedChunks counts the chunks that were fetched or accepted in a handoff.
	RepairedChunks atomic.Int64
	CollectedBytes atomic.Int64
	ScrubbedBytes  atomic.Int64
}

// Node runs the protocols for chunks during one incarnation of a member. It is safe for concurrent
// use, but only one collection and one repair may run at a time.
type Node struct {
	cfg       Config
	store     *chunkstore.Store
	cluster   source.Cluster
	limiter   *rate.Limiter
	buffers   sync.Pool // of chunks
	readers   sync.Pool // of uploads
	isLeaving atomic.Bool
	// uploads, downloads and spare are budgets of memory; see memory.go.
	uploads, downloads, spare *budget
	// parked is the size of the chunks of paused downloads.
	parked atomic.Int64
	// losses counts the calls of NoteLoss.
	losses atomic.Int64
	// hasSwept is set when a collection has made the results of the last scan obsolete.
	hasSwept atomic.Bool
	// needsRoom holds a request for a collection that does not wait for the grace period.
	needsRoom chan struct{}

	mu        sync.Mutex           // guards the fields below
	open      map[ref.Hash]int     // how many open puts use each chunk
	downSince map[string]time.Time // by member name
	// lost has the missing chunks that no member had, and emptyIDs the members without any; see last_copy.go.
	lost      map[ref.Hash]bool
	emptyIDs  []string
	nextAlarm map[string]time.Time // by problem
	findings  findings
}

// NewNode returns a node. It starts nothing; see [Node.Run].
func NewNode(cfg Config) *Node {
	return &Node{
		cfg: cfg, store: cfg.Store, cluster: cfg.Cluster, open: map[ref.Hash]int{}, nextAlarm: map[string]time.Time{},
		limiter: rate.NewLimiter(rate.Limit(cfg.BytesPerSecond), ref.ChunkBytes),
		uploads: newBudget("uploads", budgetBytes, cfg.Memory), downloads: newBudget("downloads", budgetBytes, cfg.Memory),
		spare: newBudget("transfers", spareBytes, cfg.Memory), needsRoom: make(chan struct{}, 1), lost: map[ref.Hash]bool{},
	}
}

// throttle waits until background work may move a chunk of this size.
func (n *Node) throttle(ctx context.Context, size int) error {
	now := n.cfg.Scheduler.Now()
	if delay := n.limiter.ReserveN(now, size).DelayFrom(now); delay > 0 {
		return n.cfg.Scheduler.Sleep(ctx, delay)
	}
	return ctx.Err()
}

// alarm reports a problem, unless it has done so recently.
func (n *Node) alarm(problem string, cause error) {
	now := n.cfg.Scheduler.Now()
	n.mu.Lock()
	isDue := !now.Before(n.nextAlarm[problem])
	if isDue {
		n.nextAlarm[problem] = now.Add(alarmInterval)
	}
	n.mu.Unlock()
	if isDue {
		n.cfg.Alarm(fmt.Errorf("%s: %w", problem, cause))
	}
}
