package tables

// Watches of sharded tables.
//
// A watch follows the change logs of all shards of its table, and its resume token has a position in
// each. A shard's descriptor is a row like any other, so fences and activations appear in those logs:
//
//   - At the fence of a split, the watch adds the new shard.
//   - At the activation of a merge, it waits until it has passed the fence of the source. Otherwise it
//     could deliver the changes to a key out of order. It then forgets the source.
//
// Invariant: after kv.Synced, every change is emitted exactly once, and in order within its key group.

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/internal/multiraft"
	"github.com/kvnode/kvnode/internal/strong/internal/sharding"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

var errShardGone = reword.As("a shard no longer has the changes that this watch needs: read the table again, and watch from there", kv.ErrCompacted)

// shardPosition is like position, for one shard.
type shardPosition struct {
	id      shard.ID
	version shard.Version
	key     string
}

// shardedToken is how far a watcher has read. It has no positions before and during the initial scan.
// It travels as the key of a resumeToken without a table, so that each kind of table takes the other's
// tokens for those of a dropped predecessor.
type shardedToken struct {
	tableID uint64
	// repair identifies the table's latest repair, across which no watch can continue.
	repair    shard.Version
	positions []*shardPosition
}

func (t *shardedToken) code(c *codec.Coder) {
	c.Numbers(&t.tableID)
	codec.Number(c, &t.repair)
	codec.List(c, &t.positions, func(at **shardPosition, c *codec.Coder) {
		p := codec.Ensure(at)
		codec.Number(c, &p.id)
		codec.Number(c, &p.version)
		codec.Bytes(c, &p.key)
	})
}

func (t *shardedToken) find(id shard.ID) int {
	return slices.IndexFunc(t.positions, func(p *shardPosition) bool { return p.id == id })
}

// shardedWatcher uses a watcher to filter and emit changes, but not to read them.
type shardedWatcher struct {
	watcher
	shardedToken

	of           shardedTable
	subscription *sharding.Subscription
	// isWaiting says that a merge has held up a shard in the current pass, and hasMoved that any
	// position has advanced in it.
	isWaiting, hasMoved bool
}

func (t shardedTable) watch(ctx context.Context, selection backend.Selection, since string) (iter.Seq2[kv.Change, error], error) {
	w := &shardedWatcher{of: t, store: t.store, Selection: selection, isLocal: isLocalRead(ctx)}
	w.token = func() resumeToken { return resumeToken{key: string(codec.Encode(w.code))} }
	chain, err := w.openChain(ctx)
	if err != nil {
		return nil, err
	}
	sharding.CloseChain(chain)
	if err := w.seek(since); err != nil {
		return nil, err
	}
	return func(yield func(kv.Change, error) bool) {
		w.subscription = t.shards.cluster.Subscribe(spanOf(sharding.Rows, w.Range))
		defer w.subscription.Close()
		w.run(yield, func() error { return cmp.Or(w.advance(ctx), ctx.Err()) })
	}, nil
}

// openChain returns a view of each shard, and moves the watcher to those views.
func (w *shardedWatcher) openChain(ctx context.Context) ([]sharding.Link, error) {
	chain, err := w.of.shards.cluster.Chain(ctx, &w.of.Definition, strong.Read{Local: w.isLocal})
	w.shardedToken = shardedToken{tableID: w.of.ID}
	for _, link := range chain {
		err = cmp.Or(err, w.takeRecord(link.Descriptor))
		w.repair = max(w.repair, link.Repair)
		w.positions = append(w.positions, &shardPosition{id: link.Shard.ID, version: link.View.Version()})
	}
	if err != nil {
		sharding.CloseChain(chain)
	}
	return chain, err
}

func (w *shardedWatcher) takeRecord(d *sharding.Descriptor) error {
	r, err := w.store.recordOf(d)
	if err != nil || r.isCeded {
		return cmp.Or(err, errCeded)
	}
	w.table = r
	return w.store.checkName(r.name)
}

// seek replaces the current positions by those of a resume token.
func (w *shardedWatcher) seek(since string) error {
	if since == kv.SinceNow {
		return nil
	}
	if w.positions = nil; since == kv.SinceStart {
		return nil
	}
	body, err := watchToken.Unwrap(w.of.Name, since)
	var outer resumeToken
	var t shardedToken
	isOwn := codec.Decode(body, outer.code) == nil && outer.table == 0 && codec.Decode([]byte(outer.key), t.code) == nil
	if isOwn && t.tableID == w.tableID && t.repair == w.repair {
		w.positions = t.positions
	}
	w.isResumed = true
	return err
}

// advance visits each shard once, and waits if that has brought nothing.
func (w *shardedWatcher) advance(ctx context.Context) (err error) {
	if w.positions == nil {
		err = w.restart(ctx)
	} else {
		err = w.pass(ctx)
	}
	switch isGone := errors.Is(err, kv.ErrCompacted) || sharding.MustReroute(err); {
	case errors.Is(err, multiraft.ErrViewLost): // another copy takes over
	case isGone && w.isResumed && !w.isSynced:
		w.positions = nil
	case isGone:
		return errShardGone
	case err != nil:
		return err
	case !w.isSynced && !w.isWaiting:
		w.isSynced = w.emit(kv.Change{Mark: kv.Synced})
	case w.at.version > w.tokenVersion && w.store.clock.Now()-w.tokenAt >= progressInterval:
		w.emit(kv.Change{Mark: kv.Progressed})
	case !w.hasMoved && w.isSynced:
		w.subscription.Wait(ctx, progressInterval)
	case !w.hasMoved:
		pause(ctx, w.store.data)
	}
	return nil
}

// restart emits all entries, from the same views that give it its positions.
func (w *shardedWatcher) restart(ctx context.Context) error {
	chain, err := w.openChain(ctx)
	if err != nil {
		w.positions = nil
		return err
	}
	defer sharding.CloseChain(chain)
	positions := w.positions
	w.positions, w.isWaiting = nil, false
	w.emit(kv.Change{Mark: kv.Restarted})
	for _, link := range chain {
		err := link.View.Scan(spanOf(sharding.Rows, intersect(link.Range, w.Range)), store.Ascending, func(e shard.Entry) bool {
			return w.emitEntry(w.store.inOwnTime(e, link.Shard))
		})
		if err != nil {
			return err
		}
	}
	w.positions = positions
	return nil
}

// pass reads each shard that has changes for the watcher. Until kv.Synced it reads all of them, and
// makes sure that their views are current.
func (w *shardedWatcher) pass(ctx context.Context) error {
	w.isWaiting, w.hasMoved = false, false
	for i := 0; i < len(w.positions) && w.err == nil; i++ {
		p := w.positions[i]
		read, mustRead, err := w.nextRead(ctx, p)
		if mustRead {
			err = w.readShard(ctx, p, read)
		}
		switch isUnreachable := errors.Is(err, kv.ErrNoQuorum); {
		case isUnreachable && w.of.shards.cluster.IsLost(w.tableID, p.id): // after its merge, so no repair has followed
			return errShardGone
		case isUnreachable && w.isLocal && !mustRead:
		case err != nil:
			return err
		}
		i = slices.Index(w.positions, p) // a merge may have removed an earlier one
	}
	return nil
}

func (w *shardedWatcher) nextRead(ctx context.Context, p *shardPosition) (_ strong.Read, mustRead bool, _ error) {
	if !w.isSynced {
		return strong.Read{Local: w.isLocal, AtLeast: p.version}, true, nil
	}
	from, to, err := w.subscription.Next(ctx, p.id, p.version)
	w.moveTo(p, from)
	return strong.Read{Local: true, AtLeast: to}, to > from, err
}

func (w *shardedWatcher) readShard(ctx context.Context, p *shardPosition, read strong.Read) error {
	h := w.of.shards.cluster.Shard(p.id)
	view, _, err := strong.Client{Node: h, Shard: p.id}.View(ctx, read)
	if err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	defer view.Close()
	before, continues := *p, true
	err = view.Changes(p.version, func(e shard.Entry) bool {
		continues = w.change(p, w.store.inOwnTime(e, h))
		return continues
	})
	if err == nil && continues {
		w.moveTo(p, view.Version())
	}
	w.hasMoved = w.hasMoved || *p != before
	return err
}

// moveTo records that the watcher has seen all changes of a shard up to a version.
func (w *shardedWatcher) moveTo(p *shardPosition, v shard.Version) {
	if v > p.version {
		p.version, p.key = v, ""
		w.at.version++ // only tells whether the latest token is out of date
	}
}

// change processes one entry of a shard's change log, and reports whether the next may follow.
func (w *shardedWatcher) change(p *shardPosition, e shard.Entry) bool {
	switch w.moveTo(p, e.Version-1); {
	case e.Key == sharding.DescriptorKey:
		return w.followDescriptor(p, e)
	case e.Key.Table() != sharding.Rows || e.Key.Name() <= p.key:
		return true
	}
	p.key = e.Key.Name()
	return w.emitEntry(e)
}

func (w *shardedWatcher) followDescriptor(p *shardPosition, e shard.Entry) bool {
	var d sharding.Descriptor
	if w.fail(decode(e, d.Code)); w.err == nil {
		w.fail(w.takeRecord(&d))
	}
	switch source := w.find(d.Change.MergedFrom); {
	case d.Change.SplitTo != 0 && w.find(d.Change.SplitTo) < 0:
		w.positions = append(w.positions, &shardPosition{id: d.Change.SplitTo, version: sharding.FirstVersion})
	case d.Change.MergedFrom == 0:
	case source < 0 || w.positions[source].version < d.Change.Fence:
		w.isWaiting = true
		return false
	default:
		w.positions = slices.Delete(w.positions, source, source+1)
		w.subscription.Forget(d.Change.MergedFrom)
	}
	w.moveTo(p, e.Version)
	return w.err == nil
}
