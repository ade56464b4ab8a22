package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/internal/kinds"
	"github.com/kvnode/kvnode/kv/archive"
	"github.com/kvnode/kvnode/kv/backend"
)

// Writing the keys of a restore, in batches.

// restoreTimeout is how long the members may take to acknowledge one restored batch.
const restoreTimeout = time.Minute

// target returns the table that gets the keys of the current one in the backup.
func (o *restoration) target() (*table, error) {
	if t := o.current.staged; t != nil {
		if t.parts[0].isClosed.Load() {
			return nil, errStagingDiscarded
		}
		return t, nil
	}
	t, err := o.core.store.table(o.current.Name)
	if err != nil || !t.understandsValuesOf(o.current.Options) || kinds.Has(o.current.Options, kinds.References) && !t.hasReferences() {
		return nil, fmt.Errorf("it was dropped meanwhile: %w", ErrNoTable) // another kind of table may have the name
	}
	return t, nil
}

// add appends a key to the batch, unless it has expired.
func (o *restoration) add(ctx context.Context, w replica.Write) error {
	switch t, err := o.target(); {
	case err != nil: // flush reports it
	case o.hasExpired(t, w.Fork.Siblings):
		o.current.count.Expired++
		return nil
	case t.isThreeWay() && o.matchOrSettle(ctx, t, w):
		o.current.count.Equal++
		return nil
	}
	o.batch = append(o.batch, w)
	if o.size += writeSize(w); o.size >= backend.RestoreBytes || len(o.batch) == backend.RestoreKeys {
		return o.flush(ctx)
	}
	return nil
}

// hasExpired reports whether a key of the backup has expired. A staged table does not have its rule yet.
func (o *restoration) hasExpired(t *table, siblings []replica.Version) bool {
	if !t.isStaged || len(siblings) < 2 || o.current.Handler != nil || o.current.hasHandler {
		return o.core.unexpired(t, siblings) == nil
	}
	o.core.store.mu.RLock()
	defer o.core.store.mu.RUnlock()
	rule := replica.ExpireWithLast
	if o.core.store.newestWinsLocked(t) {
		rule = replica.ExpireWithNewest
	}
	return rule.Unexpired(siblings, o.core.time()) == nil
}

func restoredWrite(e archive.Entry) replica.Write {
	fork := &replica.Fork{New: e.New, Siblings: make([]replica.Version, len(e.Versions))}
	for i, v := range e.Versions {
		fork.Siblings[i] = restoredVersion(v)
	}
	if e.Base != nil {
		base := restoredVersion(*e.Base)
		fork.Base = &base
	}
	return replica.Write{Key: string(e.Key), Fork: fork}
}

func restoredVersion(v archive.Version) replica.Version {
	if v.Deleted {
		return replica.Version{Stamp: v.Stamp, Deleted: true}
	}
	if v.Value == nil {
		v.Value = []byte{} // an empty value is still a value
	}
	return replica.Version{Stamp: v.Stamp, Value: v.Value, Ends: instantAt(v.End())}
}

// flush writes the batch, and waits until all connected members have it.
func (o *restoration) flush(ctx context.Context) error {
	if len(o.batch) == 0 {
		return nil
	}
	ws := o.batch
	o.batch, o.size = nil, 0
	t, err := o.target()
	if err != nil {
		return fmt.Errorf("restore table %s: %w", o.current.Name, err)
	}
	if t.options.Deletes != VisibleDeletes {
		hideDeletes(ws)
	}
	done, err := o.applyWhenRoom(ctx, t, ws)
	if err != nil {
		return fmt.Errorf("restore table %s: %w", o.current.Name, err)
	}
	w := &waiter{dots: o.count(t, ws, done), level: AckAll, timeout: restoreTimeout, isStaged: t.isStaged}
	o.wakeLoop()
	if !t.isStaged && len(w.dots) > 0 {
		o.current.state = incomplete
		o.announce(t, ws, done)
	}
	if len(w.dots) == 0 || !t.isReplicated() && !t.parts[0].isPersistent() {
		return nil
	}
	if !t.isReplicated() {
		w.level = AckLocal
	}
	_, err = o.awaitWaiter(ctx, w)
	return err
}

// count counts the outcomes of a batch, and returns the dots of its new versions.
func (o *restoration) count(t *table, ws []replica.Write, done []replica.Written) (dots []waitDot) {
	count := &o.current.count
	for i, d := range done {
		if ws[i].Fork = nil; len(d.Versions) > 1 {
			ws[i].Fork = &replica.Fork{} // makes announce report the new siblings
		}
		switch {
		case !d.New:
			count.Equal++
			continue
		case !replica.IsAbsent(o.core.unexpired(t, d.Previous)):
			count.Beside++
		}
		count.Written++
		dots = append(dots, waitDot{p: t.partition(ws[i].Key), dot: d.Dot})
	}
	return dots
}

// hideDeletes removes deleted siblings and bases, for a table that hides deletes.
func hideDeletes(ws []replica.Write) {
	for _, w := range ws {
		w.Fork.Siblings = slices.DeleteFunc(w.Fork.Siblings, func(v replica.Version) bool { return v.Deleted })
		hideBase(w.Fork)
	}
}

// apply applies a batch, waiting as long as necessary for room in the send backlog.
func (o *restoration) apply(ctx context.Context, t *table, ws []replica.Write) ([]replica.Written, error) {
	if err := o.core.checkSpace(t, ws, t.options.Ack); err != nil {
		return nil, err
	}
	size := sizeOf(ws)
	for t.isReplicated() {
		err := o.awaitRoom(ctx, size)
		if err == nil {
			break
		}
		if !errors.Is(err, ErrOverloaded) || ctx.Err() != nil {
			return nil, err
		}
	}
	var done []replica.Written
	var err error
	parts := t.partitionsOf(ws)
	updateAll(parts, func() { done, err = o.core.restoreLocked(t, ws, parts) })
	if done == nil && t.isReplicated() {
		o.core.store.backlog.release(size)
	}
	return done, err
}

// restoreLocked applies every write that it can, and returns the error of one that it cannot.
func (c *Core) restoreLocked(t *table, ws []replica.Write, parts []*partition) ([]replica.Written, error) {
	if err := c.checkWritableLocked(parts); err != nil {
		return nil, err
	}
	if err := c.admitRestoredLocked(t, ws); err != nil {
		return nil, err
	}
	var refused error
	now := c.time()
	done, origin := make([]replica.Written, len(ws)), c.store.understands(releaseTwo)
	for i, w := range ws {
		w.Origin, w.Time = origin, now
		var err error
		if done[i], err = t.partition(w.Key).rep.Restore(w); err != nil {
			refused = refusal(w.Key, err)
		}
	}
	c.queue(t, ws)
	return done, refused
}
