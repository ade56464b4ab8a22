// Package tables implements the verbs of package kv on top of package strong: named tables with
// options, conditional writes, transactions, watches, backup and restore.
//
// Package strong knows only numbered tables and keys. This package maps each table name to a
// record, which holds the table's number and options. A number is never reused, so a table that is
// dropped and created again starts empty. The data shard has a copy of every record, and each
// transaction reads its tables' records like any other key. Reading and writing keys therefore
// involves only one Raft group, and a transaction on a table conflicts with that table's drop.
//
// A [Store] is the entry point. The files are:
//
//	store.go      the Store, and obtaining views
//	catalogue.go  creating, altering and dropping tables
//	record.go     table records, and their options
//	layout.go     the part of a record that says where rows and indexes are
//	level.go      refusing features that some replica does not understand
//	summary.go    in-memory summaries of the records
//	tidy.go       finishing interrupted changes, and deleting the keys of dropped tables
//	read.go       reads of keys
//	scan.go       reads of ranges
//	write.go      single-table writes
//	delete_matching.go  deleting the keys that match a pattern
//	remove.go     removing one exact value from a key
//	transact.go   the path that all transactions share, and idempotency keys
//	receipt_results.go  the budget for the results that are kept for retries
//	memory.go     reserving the memory of a call
//	tx.go         Tx, for transactions written as Go functions
//	txn.go        declarative and interactive transactions
//	function.go   calls of a plugin's functions
//	index*.go     indexes: defining, maintaining, reading and building them
//	bag.go        tables with several values for each key
//	transform.go  rewriting a whole table atomically
//	job.go        running index builds and transforms in steps
//	watch.go      watches
//	feed.go       views for the feed of read replicas
//	previous.go   tables whose watches deliver previous values
//	sharded*.go   tables whose rows are in shards of their own
//	backup.go     backups
//	restore*.go   restores: checking, filling a hidden table, and swapping it in
//	adoption.go   handing the tables over to another group
package tables

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/base/readshare"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/features/redis/orderedscan"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// format is the version of the encoding of rows and tokens.
const format = 1

// The internal tables, each with its key and value. Their numbers are stored on disk.
const (
	decided       shard.Table = iota // in the meta group; name: record
	published                        // name: record
	droppedTables                    // table number: a record with that number, while the dropped table may have keys
	receipts                         // hash of an idempotency key: receipt
	adoptions                        // label of an adopted group, or "ceded" if this group has ceded its tables
	counters                         // "hidden": the number of the last hidden table
	runningJobs                      // the hidden table that a job fills: job
	jobArgs                          // the same: a transform's argument, or a build's last key
	jobHistories                     // table number: history

	// Package sharding uses 9 and 10.
	results      shard.Table = 11 // table number, hash of an idempotency key: the whole of a shortened receipt
	stagings     shard.Table = 12 // name: the staging of a restore
	lastReserved shard.Table = 15
)

// Store serves the strong tables through one node. Its methods honour the [kv.CallOptions] in their
// context. It is safe for concurrent use if the node is.
type Store struct {
	*shared

	// These are for the data shard, unless the Store has been derived for a scope; see sharded.go.
	data   strong.Client
	clock  clock
	queues *strong.Queues
	scope  *scope
}

// shared is what a Store has in common with those that are derived from it.
type shared struct {
	meta     strong.Client
	shards   atomic.Pointer[shards] // nil until the cluster has a sharded table
	replicas ReplicaWaiter          // nil if the node does not implement it
	names    NameChecker            // likewise
	observer JobObserver            // likewise
	disk     diskMeasurer           // likewise
	// records caches recently decoded records, because every verb needs one.
	records, shardedRecords [16]atomic.Pointer[decoded]
	lastLookup              atomic.Pointer[cachedRecord]
	lastAdoption            atomic.Pointer[cachedAdoption]

	rowSizes rowSizes
	large    largeQueue

	decisions *decisions
	directory *directory
	scanner   orderedscan.Scanner
	swept     atomic.Pointer[sweepProgress]
	// pendingSince is when Tidy first saw an unpublished decision that involves shards, or 0.
	pendingSince atomic.Int64

	memory *memlimit.Limit // nil if the node has no limit
	// isVolatile says that the node's store is in memory.
	isVolatile        bool
	numOmittedResults atomic.Uint64
}

// ReplicaWaiter is optionally implemented by the node passed to [New]. It is needed for kv.AckAll.
type ReplicaWaiter interface {
	// AwaitCopies waits until all connected replicas have applied a version. It returns how many
	// have, including the local one. If some do not, the error is kv.ErrNotAcknowledged.
	AwaitCopies(ctx context.Context, v shard.Version) (int, error)
}

// New returns a Store that uses node. The node may also implement [ReplicaWaiter], [NameChecker],
// [JobObserver] and [strong.Scheduler].
func New(node strong.Caller) *Store {
	s := &Store{shared: &shared{meta: strong.Client{Node: node, Shard: strong.Meta}}, clock: clock{node, new(atomic.Int64)}}
	s.decisions, s.directory, s.large.turn = new(decisions), new(directory), make(chan struct{}, 1)
	s.data = strong.Client{Node: &s.clock, Shard: strong.Data}
	scheduler, _ := node.(strong.Scheduler)
	s.queues = strong.NewQueues(s.data, scheduler)
	s.replicas, _ = node.(ReplicaWaiter)
	s.names, _ = node.(NameChecker)
	s.observer, _ = node.(JobObserver)
	s.disk, _ = node.(diskMeasurer)
	if limiter, ok := node.(memoryLimiter); ok {
		s.memory, s.isVolatile = limiter.MemoryLimit()
	}
	return s
}

// awaitReplicas waits until a write has reached its acknowledgement level.
func (s *Store) awaitReplicas(ctx context.Context, out outcome) (acked int, err error) {
	if !out.waitsForAll || s.replicas == nil {
		return 1, nil
	}
	return s.replicas.AwaitCopies(ctx, out.version)
}

// view returns a view of the data shard, as fresh as the call options require. The caller must
// close it.
func (s *Store) view(ctx context.Context) (*shard.View, error) {
	callOpts := kv.CallOptionsOf(ctx)
	if s.scope != nil {
		callOpts.Local, callOpts.AtLeast = isLocalRead(ctx), 0
	}
	view, staleness, err := s.data.View(ctx, strong.Read{Local: callOpts.Local, AtLeast: shard.Version(callOpts.AtLeast)})
	switch {
	case errors.Is(err, kv.ErrNoQuorum) && callOpts.AtLeast > 0:
		return nil, errVersionTimeout(callOpts.AtLeast, err)
	case err != nil:
		return nil, err
	case callOpts.Local:
		view = view.AsOf(s.clock.shardTime())
	default:
		staleness = 0
	}
	if callOpts.Report != nil {
		s.report(ctx, view.Version(), staleness)
	}
	return view, nil
}

// sharedView is like view, but pipelined linearizable reads of the data shard share the result; see
// package readshare. A second call may return the same view, so a caller must not loop until it
// changes. dispatch does not: it stops when it finds the same dropped table again.
func (s *Store) sharedView(ctx context.Context) (*shard.View, error) {
	if o := kv.CallOptionsOf(ctx); o.Local || o.AtLeast > 0 || s.scope != nil {
		return s.view(ctx)
	}
	view, err := readshare.Get(ctx, s, func() (*shard.View, error) {
		view, _, err := s.data.View(ctx, strong.Read{})
		return view, err
	})
	if err == nil {
		s.report(ctx, view.Version(), 0)
	}
	return view, err
}

// errVersionTimeout reports that a read timed out waiting for a minimum version. It is not known
// whether a majority is reachable.
func errVersionTimeout(version uint64, cause error) error {
	return reword.As(fmt.Sprintf("cannot read version %d or later: no write has had such a high version yet, or the node cannot reach a majority", version), cause)
}

// read runs the callback with a view and the record of a table.
func (s *Store) read(ctx context.Context, table string, do func(*shard.View, record) error) error {
	return s.readFound(ctx, table, s.usable, do)
}

// readFound is like read, but uses the given function to look up the record.
func (s *Store) readFound(ctx context.Context, table string, find func(getter, string) (record, error), do func(*shard.View, record) error) error {
	view, err := s.view(ctx)
	if err != nil {
		return err
	}
	defer view.Close()
	t, err := find(view, table)
	if err != nil {
		return err
	}
	return do(view, t)
}

// awaitRecord waits until a watch on a table's record fires, or for at most two seconds. It returns
// the record in the local replica.
func (s *Store) awaitRecord(ctx context.Context, table string, changes *strong.Watch, timeout time.Duration) (record, error) {
	reply := s.clock.Call(ctx, strong.Call{Shard: strong.Data, Timeout: timeout, Read: strong.Read{Local: true}, Watch: changes})
	if reply.Err != nil {
		return record{}, reply.Err
	}
	defer reply.View.Close()
	return s.usable(reply.View, table)
}

// isLocalRead reports whether a read of a sharded table may use any copy. A minimum version is one of
// the data shard, so only a linearizable read is certain to satisfy it.
func isLocalRead(ctx context.Context) bool {
	o := kv.CallOptionsOf(ctx)
	return o.Local && o.AtLeast == 0
}

// report tells the caller a version of the data shard, which it may pass to reads of any table.
func (s *Store) report(ctx context.Context, v shard.Version, staleness time.Duration) {
	if tell := kv.CallOptionsOf(ctx).Report; tell != nil {
		if s.scope != nil {
			v = s.scope.table.shards.cluster.MainVersion()
		}
		tell(kv.VersionInfo{Version: uint64(v), Staleness: staleness})
	}
}

// clock wraps a node, and tracks the shard's time from the replies that pass through.
type clock struct {
	strong.Caller
	// began is the shard's time when the node started.
	began *atomic.Int64
}

func (c *clock) Call(ctx context.Context, call strong.Call) strong.Reply {
	reply := c.Caller.Call(ctx, call)
	if reply.View != nil {
		c.began.Store(int64(reply.Time) - int64(c.Now()))
	}
	return reply
}

// shardTime estimates the shard's current time.
func (c *clock) shardTime() shard.Time { return shard.Time(c.began.Load() + int64(c.Now())) }

func (c *clock) until(t shard.Time) time.Duration { return time.Duration(t - c.shardTime()) }

// AddsValues reports whether a request stores a value in a user's table, or a large answer of a
// function. Other requests, such as deletes and drops, take little space and must work on a full
// disk.
func AddsValues(r *shard.Request) bool {
	return slices.ContainsFunc(r.Writes, func(w shard.Write) bool {
		return !w.Delete && w.Key.Table() > lastReserved && !isReceipt(w.Key) || storesLargeAnswer(w)
	})
}
