package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/kvnode/kvnode/internal/base/durable"
)

// A node that could not read all of its store must not serve alone. Its clients would take the unreadable
// keys for deleted, and its devices would remove them from their copies. So it writes incompleteFile, and
// waits for a member with data while that exists. The file outlives a restart, after which the rebuilt store
// looks healthy. If there is no such member, the operator removes it at all members, because any of them may be
// the one that has to start the cluster.
const incompleteFile = "store.incomplete"

func (d *Dir) incompletePath() string { return filepath.Join(d.cfg.Path, incompleteFile) }

// IsIncomplete reports whether the node has to wait for a member with data. It does not block.
func (d *Dir) IsIncomplete() bool { return d.loss.isAwaited.Load() }

// markIncomplete writes incompleteFile. It must precede any change to the damaged store.
func (d *Dir) markIncomplete() error {
	if err := durable.WriteFile(d.incompletePath(), nil); err != nil { // an empty file also fits on a full disk
		return fmt.Errorf("record that the store is incomplete: %w", err)
	}
	return nil
}

// awaitLostData makes the node wait if this process or an earlier one has written incompleteFile.
func (d *Dir) awaitLostData() error {
	marker, err := os.Lstat(d.incompletePath())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.unlock()
	d.loss.isAwaited.Store(true)
	d.alarmLocked(errors.New(d.incompleteAdvice()))
	if d.loss.err != nil {
		return nil
	}
	// Take over the report of the earlier process, so that it is withdrawn once the data is back.
	dirs, err := d.storesWithLoss()
	for _, dir := range dirs {
		file := filepath.Join(dir, lossFile)
		if info, err := os.Lstat(file); err == nil && !info.ModTime().Before(marker.ModTime()) {
			d.loss.err, d.loss.file = fmt.Errorf("see %s", file), file
		}
	}
	return err
}

// maybeEndWaitLocked ends the wait if the node has become ready, or the operator has removed incompleteFile.
func (d *Dir) maybeEndWaitLocked() {
	if !d.IsIncomplete() {
		return
	}
	if d.loss.wasReady.Load() {
		_ = os.Remove(d.incompletePath()) // at worst the next start waits too
		d.loss.isAwaited.Store(false)
	} else if _, err := os.Lstat(d.incompletePath()); errors.Is(err, fs.ErrNotExist) {
		d.loss.isAwaited.Store(false)
	}
}

func (d *Dir) incompleteAdvice() string {
	if !d.hasPeers {
		return "some of the data could not be read, and no other member has it, so the node is not ready: " +
			"start it with an empty data directory and restore a backup, or remove " + d.incompletePath() + " to serve without what is lost"
	}
	return "some of the data could not be read, so the node is not ready until it reaches a member that has data: " +
		"start the other members, or remove " + d.incompletePath() + ", and that file at every other member that has it, to serve without what is lost"
}
