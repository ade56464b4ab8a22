// Package tablecopy implements 'kvnode table copy', as a client of scans and watches.
//
// A copy takes a resume token first. It then deletes the keys of the destination that the source lacks,
// and scans the source page by page. Before each page it catches up: it resumes a watch from its token,
// applies the changes up to kv.Synced, and keeps the new token. So there is no gap between scan and
// watch, the token stays fresh however long the scan takes, and no response stays open for long.
// Following is catching up again and again. If the source no longer has the changes since the token,
// the copy starts over, as it does if a restart may have cost the destination keys. If the source may
// have lost keys, the copy fails instead.
//
// One goroutine writes one batch at a time, which orders the writes to each key and bounds the memory. A
// change may overwrite a newer value from a page, but then the change to that value follows. The reverse
// would be a loss, and is possible only at a node that lags behind the token. Therefore each step starts
// by catching up, which waits for the node, and a step that changes nodes starts again.
//
// To finish, the source's node fetches the writes of all other members, and the copy catches up once
// more. A key that the destination cannot hold is remembered until it changes, and fails the copy if it
// remains.
//
// copier.go has these steps, apply.go turns entries into writes, source.go and destination.go have the
// requests of each side, and restarts.go notices when a side has lost keys.
package tablecopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	// followPause is the time between two rounds of following, and followNoteInterval the least time
	// between two messages about them.
	followPause        = 200 * time.Millisecond
	followNoteInterval = 10 * time.Second
	// maxScans is how often in a row a copy starts before it concludes that it cannot keep up.
	maxScans = 3
)

// copier is one run of the command.
type copier struct {
	sh   *shell.Shell
	from *source
	to   *destination

	// token is the source's resume token. All changes up to it have been applied.
	token string
	// scans counts the scans that have begun since the copy was last following.
	scans int
	// skipped has the reason for each key that the destination lacks because it cannot hold it.
	skipped map[string]error
	// isSourceLost is set if the copy has failed because the source was dropped, replaced or emptied.
	isSourceLost bool

	keys, changes, removed int // see resultJSON
}

// run copies the table and, with follow, its changes until ctx is done. Every write that was
// acknowledged before the returned time has been applied, or its key is in c.skipped.
func (c *copier) run(ctx context.Context, follow bool) (asOf time.Time, err error) {
	for {
		if err = c.scan(ctx); err != nil && ctx.Err() != nil {
			return asOf, errors.New("interrupted before all keys were copied")
		}
		if err == nil && follow {
			err = c.follow(ctx)
		}
		if err == nil {
			asOf = time.Now()
			err = c.finish(context.WithoutCancel(ctx))
		}
		switch _, isExplained := errors.AsType[*shell.KeyError](err); {
		case err == nil, isExplained:
			return asOf, err
		case !errors.Is(err, errGap) && !errors.Is(err, errDestinationRestarted), ctx.Err() != nil:
			c.isSourceLost = hasLostKeys(err) || errors.Is(err, errGap) && hasLostKeys(c.from.checkIntact(context.WithoutCancel(ctx), c.from.node()))
			return asOf, shell.TableError("copy", c.from.name, err)
		case c.scans >= maxScans && errors.Is(err, errGap):
			return asOf, fmt.Errorf("%s changes faster than it can be copied: try again when it has fewer writes", c.from.name)
		}
		c.sh.Notef("%s: copying all keys again", err)
	}
}

// step runs do at a node that has everything that has been applied so far.
func (c *copier) step(ctx context.Context, do func() error) error {
	return c.from.try(ctx, func() error {
		if err := c.catchUp(ctx); err != nil {
			return err
		}
		return do()
	})
}

// catchUp applies the changes between the token and now.
func (c *copier) catchUp(ctx context.Context) error {
	var b batch
	applyUpTo := func(token string) error {
		n := len(b.entries)
		err := c.flush(ctx, &b)
		if err == nil {
			c.token, c.changes = token, c.changes+n
		}
		return err
	}
	token, err := c.from.changes(ctx, c.token, func(change kv.Change) error {
		if b.add(change.Entry) {
			return applyUpTo(change.Token)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return applyUpTo(token)
}

// scan makes the destination equal to the source, whatever it has.
func (c *copier) scan(ctx context.Context) error {
	c.scans, c.keys, c.token = c.scans+1, 0, kv.SinceNow
	clear(c.skipped)
	progress := c.sh.NewProgress("copying")
	defer progress.Stop()
	// Copying a source that has lost keys would delete them in the destination, which may have the only copy.
	if err := c.step(ctx, func() error { return c.from.checkIntact(ctx, c.from.node()) }); err != nil {
		return err
	}
	var checked string
	if err := c.step(ctx, func() error { return c.prune(ctx, &checked, progress) }); err != nil {
		return err
	}
	for cursor := ""; ; {
		if err := c.step(ctx, func() error { return c.copyPage(ctx, &cursor) }); err != nil || cursor == "" {
			return err
		}
		total := max(c.from.info.Keys, c.keys, 1)
		progress.Update(float64(c.keys)/float64(total), fmt.Sprintf("copied %d of about %d keys", c.keys, total))
	}
}

// prune deletes the keys of the destination that the source lacks, by reading the keys of both in order.
// It starts at the key checked, and advances that. Each side is one response, because every page of an
// unordered table would examine all its keys.
func (c *copier) prune(ctx context.Context, checked *string, progress *shell.Progress) error {
	q := kv.Query{KeysOnly: true, From: *checked}
	next, stop := iter.Pull2(c.from.node().Scan(ctx, c.from.name, q))
	defer stop()
	wanted := keyCursor{next: next}
	var stale []string
	removeUpTo := func(key string) error {
		err := c.to.remove(ctx, stale)
		if err == nil {
			*checked, c.removed, stale = key, c.removed+len(stale), nil
		}
		return err
	}
	for e, err := range c.to.client.Scan(ctx, c.to.name, q) {
		if err != nil {
			return c.to.explainRead(err)
		}
		progress.Update(0, "comparing the keys of both tables")
		isWanted, err := wanted.seek(e.Key)
		if err != nil {
			return err
		}
		if !isWanted {
			stale = append(stale, e.Key)
		}
		if len(stale) == batchKeys {
			err = removeUpTo(e.Key)
		}
		if err != nil {
			return err
		}
	}
	return removeUpTo(*checked)
}

// keyCursor moves forwards through a scan.
type keyCursor struct {
	next  func() (kv.Entry, error, bool)
	key   string
	atEnd bool
}

// seek reports whether the scan has a key, which must be greater than those of earlier calls.
func (k *keyCursor) seek(key string) (bool, error) {
	for !k.atEnd && k.key < key {
		e, err, ok := k.next()
		if err != nil {
			return false, err
		}
		k.key, k.atEnd = e.Key, !ok
	}
	return k.key == key, nil
}

// copyPage copies the page after a cursor, and advances the cursor. It is empty after the last page.
func (c *copier) copyPage(ctx context.Context, cursor *string) error {
	var (
		b         batch
		keys      int
		unwritten error
	)
	next, err := c.from.node().ScanEach(ctx, c.from.name, kv.Query{AnyOrder: true, Limit: batchKeys, After: *cursor}, func(e kv.Entry) bool {
		if keys++; b.add(e) && keys < batchKeys { // the cursor follows the last entry, and is read first
			unwritten = c.flush(ctx, &b)
		}
		return unwritten == nil
	})
	if err := cmp.Or(unwritten, err); err != nil {
		return err
	}
	if err := c.flush(ctx, &b); err != nil {
		return err
	}
	*cursor, c.keys = next, c.keys+keys
	return nil
}

// follow applies changes until stop is done. That does not interrupt a write, whose outcome would be
// unknown.
func (c *copier) follow(stop context.Context) error {
	c.sh.Notef("copied %s, and following the changes: to switch over, stop the writers of %s and then press Ctrl-C",
		shell.Plural(c.keys, "key"), c.from.name)
	ctx := context.WithoutCancel(stop)
	retriedAt, notedAt, noted := -1, c.changes, time.Now()
	for isStopped := false; !isStopped; isStopped = !wait.Sleep(stop, followPause) {
		err := c.step(ctx, func() error {
			if err := c.from.checkRestarts(ctx, c.from.node()); err != nil || c.changes == retriedAt {
				return err
			}
			// A duplicate is often none in the source: the key that had its value was not updated yet.
			return c.retrySkipped(ctx, func(reason error) bool { return errors.Is(reason, kv.ErrDuplicate) })
		})
		if err != nil {
			return err
		}
		// Any other error matters only to the next write, or to finish.
		if errors.Is(c.to.checkRestarts(ctx, c.to.client), errRestarted) {
			return errDestinationRestarted
		}
		c.scans, retriedAt = 0, c.changes
		if c.changes > notedAt && time.Since(noted) >= followNoteInterval {
			c.sh.Notef("following: %s applied", shell.Plural(c.changes, "change"))
			notedAt, noted = c.changes, time.Now()
		}
	}
	c.sh.Notef("catching up; interrupt again to stop at once")
	return nil
}

// finish applies every write that any node has acknowledged by now.
func (c *copier) finish(ctx context.Context) error {
	var absent []string
	err := c.step(ctx, func() (err error) {
		if absent, err = c.from.gather(ctx); err != nil {
			return err
		}
		if err := c.catchUp(ctx); err != nil {
			return err
		}
		return c.retrySkipped(ctx, func(error) bool { return true })
	})
	if err == nil && len(absent) > 0 {
		return &shell.ExitError{Code: rest.ExitUnavailable, Err: fmt.Errorf(
			"members that are down or not ready may have writes that were not copied: start %s, or use 'kvnode cluster forget'", shell.JoinList(absent),
		)}
	}
	if err != nil {
		return err
	}
	return c.to.confirm(ctx)
}
