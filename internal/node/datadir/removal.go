package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/kvnode/kvnode/internal/base/durable"
	"github.com/kvnode/kvnode/internal/base/format/dirlayout"
	"github.com/kvnode/kvnode/internal/features/content/chunkstore"
)

const removalAdvice = "restart the node if other members have the data; otherwise stop all writers, take a backup now, " +
	"start the node with an empty data directory, and restore the backup"

var errRemoved = errors.New("the data directory was removed while the node was running: its eventual tables are written again, " +
	"but no other data is: " + removalAdvice)

// removal tracks what has vanished from the directory while it was open. Dir.mu guards it.
type removal struct {
	hasLostStore bool
	// folders has the paths of the other folders that have vanished.
	folders []string
	// files has the last known contents of the small files that the next start needs, by path.
	files map[string][]byte
}

func (r *removal) problems() (all []string) {
	if r.hasLostStore {
		return []string{errRemoved.Error()}
	}
	for _, folder := range r.folders {
		all = append(all, folderRemovedError(folder).Error())
	}
	return all
}

func folderRemovedError(folder string) error {
	return fmt.Errorf("%s was removed while the node was running, and its data is not written again: %s", folder, removalAdvice)
}

func isAbsent(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// checkPresence notices that somebody has removed the directory or one of its folders, as 'git clean' does to the default one. Writes to
// files that are open would still succeed. The store is rebuilt, and the problem is reported until the node stops.
func (d *Dir) checkPresence() {
	d.mu.Lock()
	defer d.unlock()
	if d.isStoreRemovedLocked() {
		d.setUpToDateLocked(false)
		if !d.removal.hasLostStore {
			d.alarmLocked(errRemoved)
		}
		d.removal.hasLostStore = true
		_ = os.MkdirAll(d.cfg.Path, 0o700) // the rebuild reports a failure
	}
	if d.removal.hasLostStore {
		d.rewriteFilesLocked()
	} else {
		d.checkOtherFoldersLocked()
	}
	d.rememberFilesLocked()
}

// isStoreRemovedLocked needs the marker for a store that is out of date. The node may have removed that one itself to make
// room, or the removal may have made a write fail before this check.
func (d *Dir) isStoreRemovedLocked() bool {
	marker := dirlayout.Marker(d.storePath)
	_, hadMarker := d.removal.files[marker]
	return isAbsent(filepath.Join(d.storePath, dirlayout.Database)) && (d.isUpToDate || hadMarker && isAbsent(marker))
}

func (d *Dir) checkOtherFoldersLocked() {
	for _, name := range []string{dirlayout.Strong, dirlayout.Shards, dirlayout.Content} {
		folder := filepath.Join(d.cfg.Path, name)
		isGone := func() bool { return dirlayout.IsLost(folder) || d.isReplacedLocked(folder) }
		if slices.Contains(d.removal.folders, folder) || !isGone() {
			continue
		}
		if isGone() { // at the first look, the node may have been setting the folder aside
			d.removal.folders = append(d.removal.folders, folder)
			d.alarmLocked(folderRemovedError(folder))
		}
	}
}

// isReplacedLocked reports whether a folder's marker has another ID, as when the write of a chunk has created the folder again.
func (d *Dir) isReplacedLocked(folder string) bool {
	before, isKnown := d.removal.files[dirlayout.Marker(folder)]
	now, err := os.ReadFile(dirlayout.Marker(folder))
	return isKnown && err == nil && string(now) != string(before)
}

// rememberFilesLocked reads the files that rewriteFilesLocked needs.
func (d *Dir) rememberFilesLocked() {
	in := func(name string) string { return filepath.Join(d.cfg.Path, name) }
	content := in(dirlayout.Content)
	for _, path := range []string{
		in(usersFile), in(secretFile), in(nameFile), d.membersFile(),
		dirlayout.Marker(d.storePath), dirlayout.Marker(in(dirlayout.Strong)), dirlayout.Marker(in(dirlayout.Shards)), dirlayout.Marker(content),
	} {
		if text, err := os.ReadFile(path); err == nil {
			d.removal.files[path] = text
		}
	}
	if errors.Is(chunkstore.Dir{Path: content}.Check(), chunkstore.ErrNotMounted) {
		delete(d.removal.files, dirlayout.Marker(content)) // the operator may remove it to accept a new disk
	}
}

// rewriteFilesLocked puts back what keeps the next process from serving without logins, or as if the lost folders had been empty.
func (d *Dir) rewriteFilesLocked() {
	for path, text := range d.removal.files {
		// With its old ID, the marker would make a new folder of chunks look like a mount point.
		content := filepath.Join(d.cfg.Path, dirlayout.Content)
		if isAbsent(path) && (path != dirlayout.Marker(content) || isAbsent(content)) {
			_ = durable.WriteFile(path, text) // the next check tries again
		}
	}
}
