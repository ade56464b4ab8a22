// Package localtables keeps a read replica's own keys of the cluster's local tables.
//
// The definition of a local table is replicated, but each node has its own keys. A replica learns the
// definitions from its feed, and keeps the keys in an engine that has no network, disk or handlers.
// The engine starts when a local table is first used. Before each use, its table is created, replaced
// or altered to match the feed. Tables that have left the feed are dropped once a second.
package localtables

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/node/handlers"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/kv"
)

const (
	dropInterval = time.Second
	// keyOverheadBytes estimates the memory of a key beyond its bytes and those of its value.
	keyOverheadBytes = 100
)

// Tables holds the local tables of one replica. It is safe for concurrent use.
type Tables struct {
	name     string
	follower *follower.Follower
	maxBytes int64
	dropper  sync.WaitGroup

	mu       sync.Mutex // guards the fields below
	engine   *engine.Engine
	defined  map[string]feed.Table // as the engine has them
	isClosed bool
}

// New returns the local tables of the named replica. They take no more keys beyond maxBytes.
func New(name string, f *follower.Follower, maxBytes int64) *Tables {
	return &Tables{name: name, follower: f, maxBytes: maxBytes, defined: map[string]feed.Table{}}
}

// Route returns the engine that has a table, or nil if the table is not local.
func (t *Tables) Route(ctx context.Context, name string) (*engine.Engine, error) {
	if table, _, err := t.follower.Describe(ctx, name); err != nil || !kinds.Has(table.Options, kinds.Unreplicated) {
		return nil, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.startLocked(); err != nil {
		return nil, err
	}
	return t.engine, t.updateLocked(ctx, name)
}

// RouteGrowth is Route for a write that may add data. It fails once the local tables are full.
func (t *Tables) RouteGrowth(ctx context.Context, name string) (*engine.Engine, error) {
	e, err := t.Route(ctx, name)
	if e == nil || err != nil {
		return nil, err
	}
	tables, err := e.Tables(ctx)
	var bytes int64
	for _, table := range tables {
		bytes += table.Bytes + int64(table.Keys)*keyOverheadBytes
		for _, x := range table.Indexes {
			bytes += x.Bytes
		}
	}
	if bytes >= t.maxBytes {
		return nil, fmt.Errorf("%w (the replica's local tables have reached %d bytes: delete keys, or raise --max-bytes)", kv.ErrOverloaded, t.maxBytes)
	}
	return e, err
}

// Close releases the keys.
func (t *Tables) Close() (err error) {
	defer t.dropper.Wait()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.engine != nil {
		_, err = t.engine.Close()
	}
	t.engine, t.defined, t.isClosed = nil, nil, true
	return err
}

func (t *Tables) startLocked() error {
	switch {
	case t.isClosed:
		return kv.ErrClosed
	case t.engine != nil:
		return nil
	}
	actor, err := clock.NewActor(rand.Reader)
	if err != nil {
		return fmt.Errorf("generate an actor ID: %w", err)
	}
	// The resolver needs no host, because no plugin is ever installed.
	e, err := engine.Open(engine.Config{Name: t.name, Actor: actor, Secret: []byte(rand.Text())}, noPeers{}, handlers.Resolver{})
	if err != nil {
		return fmt.Errorf("start the engine of local tables: %w", err)
	}
	t.engine = e
	t.dropper.Go(func() { t.dropUntil(e.Done()) })
	return e.AwaitReady(context.Background()) // it has no peers to wait for
}

// updateLocked makes the engine's table match the feed.
func (t *Tables) updateLocked(ctx context.Context, name string) (err error) {
	wanted, _ := t.follower.Snapshot().Table(name)
	current, exists := t.defined[name]
	if current.Equal(wanted) {
		return nil
	}
	ctx = context.WithoutCancel(ctx) // the outcome must be known
	if exists && (current.ID != wanted.ID || !kinds.Has(wanted.Options, kinds.Unreplicated)) {
		if err := t.engine.DropTable(ctx, name); err != nil && !errors.Is(err, kv.ErrNoTable) {
			return err
		}
		delete(t.defined, name)
		exists = false
	}
	switch o := optionsFor(wanted.Options); {
	case !kinds.Has(wanted.Options, kinds.Unreplicated):
		return nil
	case exists:
		_, err = t.engine.AlterTable(ctx, name, o)
	default:
		_, err = t.engine.CreateTable(ctx, name, o)
	}
	if err != nil {
		return err
	}
	t.defined[name] = feed.Table{Name: name, ID: wanted.ID, Options: wanted.Options, Indexes: t.defined[name].Indexes}
	if err := t.engine.SetIndexes(ctx, name, wanted.Indexes); err != nil {
		return err
	}
	t.defined[name] = wanted
	return nil
}

// optionsFor leaves out the options that need a disk, a handler, peers or a restart.
func optionsFor(o kv.TableOptions) kv.TableOptions {
	if o.Unresolved == kv.RestartNode {
		o.Unresolved = kv.LWW
	}
	if o.TTL == "" {
		o.TTL = kv.NoTTL // an empty one would leave an earlier value unchanged
	}
	return kv.TableOptions{Local: true, Type: o.Type, Unresolved: o.Unresolved, Deletes: o.Deletes, TTL: o.TTL}
}

func (t *Tables) dropUntil(done <-chan struct{}) {
	for {
		select {
		case <-done:
			return
		case <-time.After(dropInterval):
		}
		t.mu.Lock()
		for name := range t.defined {
			_ = t.updateLocked(context.Background(), name) // it is repeated, and the next use reports it
		}
		t.mu.Unlock()
	}
}

// noPeers is the network of an engine that has none.
type noPeers struct{}

func (noPeers) Broadcast(int, []byte) error      { return nil }
func (noPeers) Send(string, int, []byte) error   { return nil }
func (noPeers) Listen(func(string, int, []byte)) {}
func (noPeers) SetRoutes([]string) error         { return nil }
