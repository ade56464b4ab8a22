package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/kvnode/kvnode/internal/base/disk"
)

// A rebuild replaces a store that is out of date or damaged:
//
//  1. maybeStartRebuild creates store.next, and the engine writes all its data there.
//  2. finishRebuild renames store.next to store.whole, which marks it as complete.
//  3. It moves the old store away, and renames store.whole to store.
//
// After a crash, a store that still exists wins and any replacement is deleted. If there is no store,
// finishRenameLocked completes step 3.

// maxSymlinks is the number of symbolic links that Linux follows.
const maxSymlinks = 40

// errRebuildAborted is returned to an engine that has completed a replacement which is no longer wanted.
var errRebuildAborted = errors.New("the disk is not available")

// paths returns the folders of the store, of a replacement that is being written, and of a complete
// one. It follows symbolic links, so that all three are on one file system and can be renamed.
func (d *Dir) paths() (current, next, complete string) {
	current = d.storePath
	for range maxSymlinks {
		target, err := os.Readlink(current)
		if err != nil {
			break
		}
		if !filepath.IsAbs(target) {
			target = filepath.Join(filepath.Dir(current), target)
		}
		current = target
	}
	return current, current + ".next", current + ".whole"
}

// maybeStartRebuild returns an empty store for the engine to fill, if the current one needs replacing
// and the backoff has passed. Otherwise it returns nil.
func (d *Dir) maybeStartRebuild() *store {
	d.mu.Lock()
	defer d.unlock()
	d.maybeEndWaitLocked()
	d.loss.clearIfRecovered()
	if d.next != nil || d.isUpToDate && d.current.damage == nil || time.Since(d.failedAt) < d.backoff {
		return nil
	}
	if err := d.checkRoomLocked(); err != nil { // no backoff, since nothing was tried
		d.reportRefusalLocked(err)
		return nil
	}
	if err := d.openNextLocked(); err != nil {
		d.reportRefusalLocked(err)
		d.backOffLocked()
		return nil
	}
	d.setUpToDateLocked(false)
	return d.next
}

// openNextLocked creates an empty replacement store.
func (d *Dir) openNextLocked() error {
	if err := d.finishRenameLocked(); err != nil {
		return err
	}
	if err := d.removeNext(); err != nil {
		return err
	}
	_, path, _ := d.paths()
	next := &store{dir: d}
	if err := next.open(path); err != nil {
		return err
	}
	d.next = next
	if refusal := next.Stats().Refusal; refusal != nil {
		d.abortRebuildLocked()
		return refusal
	}
	return nil
}

// finishRebuild makes the replacement, which now has all the data, the current store.
func (d *Dir) finishRebuild(next *store) (err error) {
	d.mu.Lock()
	defer d.unlock()
	if d.next != next {
		return errRebuildAborted
	}
	defer func() {
		d.setUpToDateLocked(err == nil)
		if err != nil {
			d.backOffLocked()
		}
	}()
	d.next = nil
	if err := next.Close(); err != nil {
		return fmt.Errorf("close the rebuilt store: %w", err)
	}
	current, written, complete := d.paths()
	if err := disk.Rename(written, complete); err != nil {
		return err
	}
	if err := d.retireCurrentLocked(); err != nil {
		return err
	}
	if err := disk.Rename(complete, current); err != nil {
		return err
	}
	if err := next.open(d.storePath); err != nil {
		return err
	}
	d.current, d.refusal, d.liveBytes = next, nil, 0
	return nil
}

// retireCurrentLocked moves the old store away, and deletes it unless it is damaged.
func (d *Dir) retireCurrentLocked() error {
	if d.current != nil && d.current.damage != nil {
		d.damage = d.current.damage
	}
	moved, err := d.setAsideLocked()
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case d.damage == nil:
		_ = os.RemoveAll(moved) // a failure only wastes space, under a name that says what it is
	default:
		d.reportSetAsideLocked(moved, d.damage)
		d.damage = nil
	}
	return nil
}

// finishRenameLocked completes a rebuild that was interrupted after the old store had been moved away.
func (d *Dir) finishRenameLocked() error {
	current, _, complete := d.paths()
	if _, err := os.Lstat(current); !errors.Is(err, fs.ErrNotExist) {
		return err // callers would delete the replacement, which may be the only store
	}
	if err := disk.Rename(complete, current); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("rename the rebuilt store: %w", err)
	}
	return nil
}

// abortRebuildLocked discards the replacement, if there is one.
func (d *Dir) abortRebuildLocked() {
	if d.next == nil {
		return
	}
	_ = d.next.Close() // its data is in memory
	d.next = nil
	_ = d.removeNext() // the next rebuild tries again
}

// removeNext deletes any replacement. That includes a complete one which was never renamed, because the
// current store may have taken writes since.
func (d *Dir) removeNext() error {
	_, next, complete := d.paths()
	return errors.Join(os.RemoveAll(next), os.RemoveAll(complete))
}
