// Package tables gives the shards of package strong the verbs of package kv: tables with names and
// options, entries, conditions, watches and transactions.
//
// The meta group decides which tables there are. A decision takes effect when its record is copied
// to the shard of the data, where every transaction reads it like a key. So no verb asks two groups,
// and nothing is written to a table after its drop.
package tables

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/shard"
)

// format is the version of rows and tokens.
const format = 1

// The tables that have no name. Their numbers are on disc.
const (
	decided   shard.Table = iota // in the meta group, by name: record
	published                    // by name: record
	litter                       // by number: the record of a dropped table that may still have keys
	receipts                     // by the hash of an idempotency key: receipt
	adoptions                    // by the label of a group that was adopted, and "ceded" if this one has ceded its tables

	lastReserved shard.Table = 15
)

// Store is the consistent tables as one node serves them. Its verbs heed [kv.Terms]. It is safe for
// concurrent use if the node is.
type Store struct {
	meta, data strong.Client
	clock      clock
	queues     *strong.Queues
	copies     Copies // nil where the node knows of no others
	rivals     Rivals // likewise
	// records were lately decoded: every verb needs one.
	records [16]atomic.Pointer[decoded]
	sighted atomic.Pointer[sighting]

	decisions *decisions
	directory *directory
	swept     atomic.Pointer[sweepProgress]
}

// Copies is a node that finds out how far the other copies are.
type Copies interface {
	// AwaitCopies returns when all connected copies have a version, or with kv.ErrNotAcknowledged. It
	// says how many have it, the one here included.
	AwaitCopies(ctx context.Context, v shard.Version) (int, error)
}

// New returns the tables of a node.
func New(node strong.Caller) *Store {
	s := &Store{meta: strong.Client{Node: node, Shard: strong.Meta}, clock: clock{Caller: node}}
	s.decisions, s.directory = new(decisions), new(directory)
	s.data = strong.Client{Node: &s.clock, Shard: strong.Data}
	scheduler, _ := node.(strong.Scheduler)
	s.queues = strong.NewQueues(s.data, scheduler)
	s.copies, _ = node.(Copies)
	s.rivals, _ = node.(Rivals)
	return s
}

// spread waits until a write has got as far as it was asked to.
func (s *Store) spread(ctx context.Context, out outcome) (acked int, err error) {
	if !out.waitsForAll || s.copies == nil {
		return 1, nil
	}
	return s.copies.AwaitCopies(ctx, out.version)
}

// view returns the data as the terms ask for them, to be closed.
func (s *Store) view(ctx context.Context) (*shard.View, error) {
	terms := kv.CallOptionsOf(ctx)
	view, staleness, err := s.data.View(ctx, strong.Read{Local: terms.Local, AtLeast: shard.Version(terms.AtLeast)})
	switch {
	case errors.Is(err, kv.ErrNoQuorum) && terms.AtLeast > 0:
		return nil, &lateError{terms.AtLeast, err}
	case err != nil:
		return nil, err
	case terms.Local:
		view = view.AsOf(s.clock.shardTime())
	default:
		staleness = 0
	}
	report(ctx, view.Version(), staleness)
	return view, nil
}

// lateError is about a version that a read has waited for in vain. Whether a majority is there, nobody has found out.
type lateError struct {
	version uint64
	err     error
}

func (e *lateError) Error() string {
	return fmt.Sprintf("version %d has not reached this node: no answer has named so high a version yet, or the node reaches no majority", e.version)
}

func (e *lateError) Unwrap() error { return e.err }

// read calls a function with a table at one version.
func (s *Store) read(ctx context.Context, table string, do func(*shard.View, record) error) error {
	return s.readFound(ctx, table, s.usable, do)
}

// readFound is read with another way to find the table.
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

func report(ctx context.Context, v shard.Version, staleness time.Duration) {
	if tell := kv.CallOptionsOf(ctx).Report; tell != nil {
		tell(kv.VersionInfo{Version: uint64(v), Staleness: staleness})
	}
}

// clock learns the shard's time from the replies that pass through it.
type clock struct {
	strong.Caller
	// began is the shard's time when the node started.
	began atomic.Int64
}

func (c *clock) Call(ctx context.Context, call strong.Call) strong.Reply {
	reply := c.Caller.Call(ctx, call)
	if reply.View != nil {
		c.began.Store(int64(reply.Time) - int64(c.Now()))
	}
	return reply
}

// shardTime estimates the shard's time now.
func (c *clock) shardTime() shard.Time { return shard.Time(c.began.Load() + int64(c.Now())) }

func (c *clock) until(t shard.Time) time.Duration { return time.Duration(t - c.shardTime()) }
