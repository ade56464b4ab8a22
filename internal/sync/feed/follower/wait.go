package follower

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

const (
	// readTimeout is the longest that a read waits for the copy.
	readTimeout = 5 * time.Second
	// writeSyncTimeout is the longest that a write waits for its sync.
	writeSyncTimeout = time.Second
)

// Read returns a Reader of a table's copy, or the zero Reader if the read must be forwarded. It takes
// no lock and does not allocate unless it has to wait.
func (f *Follower) Read(ctx context.Context, name string) (Reader, error) {
	o := kv.CallOptionsOf(ctx)
	r, waits, err := f.Snapshot().Route(f.Now(), name, o, NoSync)
	if waits {
		return f.awaitRead(ctx, name, o)
	}
	return r, err
}

func (f *Follower) awaitRead(ctx context.Context, name string, o kv.CallOptions) (r Reader, err error) {
	ctx, cancel := f.limitRead(ctx)
	defer cancel()
	sync := f.requestSync()
	err = f.await(ctx, func(s *Snapshot) (waits bool, err error) {
		r, waits, err = s.Route(f.Now(), name, o, sync)
		return waits, err
	})
	if err != nil && f.device != nil && f.Snapshot().hasStarted { // without an answer, the copy decides
		r, _, err = f.Snapshot().Route(f.Now(), name, o, 0)
	}
	return r, err
}

// Describe is [Snapshot.Table], but first waits up to 5 s for the announcements. If a selected table
// is unknown it syncs, because the table may just have been created.
func (f *Follower) Describe(ctx context.Context, name string) (t feed.Table, isKnown bool, err error) {
	s := f.Snapshot()
	if t, isKnown = s.Table(name); isKnown || s.answered.id != 0 && !s.selection.Has(name) {
		return t, isKnown, nil
	}
	return f.awaitDescription(ctx, name)
}

func (f *Follower) awaitDescription(ctx context.Context, name string) (t feed.Table, isKnown bool, err error) {
	ctx, cancel := f.limitRead(ctx)
	defer cancel()
	sync := f.requestSync()
	err = f.await(ctx, func(s *Snapshot) (bool, error) {
		if t, isKnown = s.Table(name); isKnown || s.answered.id >= sync || s.answered.id != 0 && s.Core == (Core{}) {
			return false, nil
		}
		return true, s.unannounced(name)
	})
	if s := f.Snapshot(); f.device != nil && s.hasStarted { // without an answer, the copy decides
		t, isKnown = s.Table(name)
		return t, isKnown, nil
	}
	return t, isKnown, err
}

// AwaitView returns a snapshot in which the first copies are complete, and the strong tables have at
// least the given version.
func (f *Follower) AwaitView(ctx context.Context, version uint64) (*Snapshot, error) {
	var last *Snapshot
	check := func(s *Snapshot) (bool, error) {
		if last = s; s.hasStarted && s.position.Version < version {
			return true, s.behind(version)
		}
		return s.checkStarted()
	}
	if waits, err := check(f.Snapshot()); !waits {
		return last, err
	}
	ctx, cancel := f.limitRead(ctx)
	defer cancel()
	err := f.await(ctx, check)
	return last, err
}

// AwaitReady waits until [Snapshot.CheckReady] succeeds.
func (f *Follower) AwaitReady(ctx context.Context) error {
	return f.await(ctx, func(s *Snapshot) (bool, error) { return s.CheckReady(f.Now()) })
}

// AwaitTables selects tables and waits until all have a copy. It keeps waiting for one that does not
// exist, but fails at once for one that the replica can neither copy nor forward.
func (f *Follower) AwaitTables(ctx context.Context, names []string) (err error) {
	for _, name := range names {
		if !tablerules.IsName(name) {
			return fmt.Errorf("table %.128q: %w", name, kv.ErrBadTableName)
		}
	}
	if f.step(func(time.Duration) { err = f.machine.Select(names) }); err != nil {
		return err
	}
	sync := f.requestSync()
	return f.await(ctx, func(s *Snapshot) (bool, error) {
		var missing []error
		for _, name := range names {
			if t := s.tables[name]; t.hasCopy() || t.isForwarded() {
				continue
			}
			waits, err := s.whyMissing(name, sync)
			if !waits && s.tables[name] != nil {
				return false, err
			}
			missing = append(missing, err)
		}
		return len(missing) > 0, errors.Join(missing...)
	})
}

// AwaitCore waits until there is a core to which requests can be forwarded.
func (f *Follower) AwaitCore(ctx context.Context) (Core, error) { return f.AwaitOtherCore(ctx, Core{}) }

// AwaitOtherCore is AwaitCore after a request has failed. It waits for a new connection.
func (f *Follower) AwaitOtherCore(ctx context.Context, failed Core) (core Core, err error) {
	err = f.await(ctx, func(s *Snapshot) (bool, error) {
		if core = s.Core; core == (Core{}) || core == failed {
			return true, s.notReady("no node can be reached, so nothing was sent")
		}
		return false, nil
	})
	return core, err
}

// Sync waits until reads show everything that a core had at some time after the call.
func (f *Follower) Sync(ctx context.Context) error {
	defer f.AddWaiter()()
	sync := f.requestSync()
	return f.await(ctx, func(s *Snapshot) (bool, error) {
		if s.Covers(sync, "") {
			return false, nil
		}
		return true, s.notReady("the sync is not complete")
	})
}

// SyncWrite waits for a limited time until reads show a write that a core has answered, and reports
// whether they do. name is the table that was written, or empty for any. Only that core is certain to
// have the write. An answer on another connection is worth waiting for, but does not count.
func (f *Follower) SyncWrite(ctx context.Context, core Core, name string) (isShown bool) {
	ctx, cancel := context.WithTimeout(ctx, writeSyncTimeout)
	defer cancel()
	sync := f.requestSync()
	err := f.await(ctx, func(s *Snapshot) (bool, error) {
		isShown = s.Core == core
		return !s.Covers(sync, name), nil
	})
	if isShown = isShown && err == nil; !isShown {
		f.numLate.Add(1)
	}
	return isShown
}

// SyncEdits is SyncWrite for a page of edits, whose consumer will read their keys from the copy.
func (f *Follower) SyncEdits(ctx context.Context, core Core, name string) error {
	if f.SyncWrite(ctx, core, name) {
		return nil
	}
	return reword.As("replica not ready: its copy does not have these edits yet: ask again with the same cursor, or at a node", kv.ErrNotReady)
}

// NumLateWrites counts the calls of SyncWrite that have returned false.
func (f *Follower) NumLateWrites() uint64 { return f.numLate.Load() }

func (f *Follower) requestSync() (id uint64) {
	f.step(func(now time.Duration) { id = f.machine.RequestSync(now) })
	return id
}

// await calls check with each new snapshot while that asks to wait, and returns its last error. If ctx
// is done first, the error also matches that of ctx.
func (f *Follower) await(ctx context.Context, check func(*Snapshot) (waits bool, _ error)) error {
	for {
		p := f.current.Load()
		if p.snapshot.isClosed {
			return errClosed
		}
		waits, err := check(p.snapshot)
		if !waits {
			return err
		}
		select {
		case <-p.replaced:
		case <-ctx.Done():
			if err == nil {
				return ctx.Err()
			}
			return reword.As(err.Error(), err, ctx.Err())
		}
	}
}
