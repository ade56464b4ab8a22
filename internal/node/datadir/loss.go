package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/durable"
)

// lossFile marks a store that was set aside with unreadable data which no other member has supplied, so
// keys may be lost permanently. Only the operator can decide when that no longer matters. The node
// therefore reports it, across restarts, until the folder is removed.
const lossFile = "LOST"

// lostHistory begins a lossFile if all current values were readable.
const lostHistory = "the history and the trash could not be read, and are lost"

// loss tracks the data that could not be read when the node started. Dir.mu guards err and the paths.
type loss struct {
	err  error
	file string // the path of the lossFile, once the store has been set aside
	// keepFile is the path of the file that protects the chunks, if this process wrote it.
	keepFile string
	// isRecovered says that the node caught up from other members when it first became ready. Only the
	// first time counts: later, the peers may have got all their data from this node.
	isRecovered atomic.Bool
	// hasDonor says that one of those members was ready itself. When a whole cluster starts, all
	// of them may have lost their stores.
	hasDonor   atomic.Bool
	firstReady sync.Once
	wasReady   atomic.Bool
	// isAwaited says that the node becomes ready only with a member that has data; see incomplete.go.
	isAwaited atomic.Bool
}

// clearIfRecovered forgets the loss once other members have supplied the data.
func (l *loss) clearIfRecovered() {
	if l.keepFile != "" && l.hasDonor.Load() {
		_ = os.Remove(l.keepFile) // otherwise the operator is asked to
		l.keepFile = ""
	}
	if l.err == nil || !l.isRecovered.Load() {
		return
	}
	if l.file != "" {
		_ = os.Remove(l.file) // at worst the node reports a loss that did not happen
	}
	l.err = nil
}

// record writes the lossFile into a store that was set aside.
func (l *loss) record(aside string) error {
	if l.err == nil || l.file != "" {
		return nil
	}
	file := filepath.Join(aside, lossFile)
	if err := durable.WriteFile(file, []byte(l.err.Error()+"\n")); err != nil {
		return fmt.Errorf("record what may be lost: %w", err)
	}
	l.file = file
	return nil
}

// recordLossInPlaceLocked records the loss of a store that is repaired in place, and then looks healthy to the next
// process. Nothing is set aside, so the lossFile gets a folder of its own.
func (d *Dir) recordLossInPlaceLocked() error {
	current, _, _ := d.paths()
	folder := current + ".aside-0"
	if err := durable.MakeFolder(folder); err != nil {
		return fmt.Errorf("record what may be lost: %w", err)
	}
	return d.loss.record(folder)
}

// recordLostHistory writes a lossFile into the store that is about to be replaced, and has it kept as a damaged one.
func (d *Dir) recordLostHistory(cause error) error {
	d.mu.Lock()
	defer d.unlock()
	d.damage = cmp.Or(d.damage, cause)
	err := durable.WriteFile(filepath.Join(d.storePath, lossFile), fmt.Appendf(nil, "%s: %v\n", lostHistory, cause))
	if err == nil || errors.Is(err, fs.ErrNotExist) { // an earlier attempt has moved the store away
		return nil
	}
	d.abortRebuildLocked()
	d.backOffLocked()
	return fmt.Errorf("record the loss of the history: %w", err)
}

// NoteEvent watches the engine's events for how the node becomes ready: alone, or with the data of
// other members. It also notes damage in the strong tables. It takes no lock, so the engine never waits for the disk here.
func (d *Dir) NoteEvent(e engine.Event) {
	if e.Kind == engine.EventAlarm {
		d.noteAlarm(e.Err)
	}
	if e.Kind == engine.EventReady {
		isAlone := slices.ContainsFunc(e.Attrs, func(a slog.Attr) bool { return a.Equal(slog.String("how", "alone")) })
		hasDonor := slices.ContainsFunc(e.Attrs, func(a slog.Attr) bool { return a.Key == "how" && strings.HasPrefix(a.Value.String(), "repaired from ") })
		d.loss.firstReady.Do(func() {
			// If the operator has ended the wait, the other members may be empty too.
			d.loss.isRecovered.Store(!isAlone && d.IsIncomplete())
			d.loss.hasDonor.Store(hasDonor)
			d.loss.wasReady.Store(true)
		})
	}
}

// reportSetAsideLocked tells the operator where a damaged store has been moved, and records any
// loss in it.
func (d *Dir) reportSetAsideLocked(moved string, damage error) {
	d.loss.clearIfRecovered()
	if err := d.loss.record(moved); err != nil {
		d.alarmLocked(err)
	}
	d.alarmLocked(fmt.Errorf("the readable data is written to a new store, and the rest is fetched from other members if there are any; the damaged store is in %s: %w", moved, damage))
}

// Problems describes what is wrong with the disk, and what may have been lost. It is empty if all
// is well.
func (d *Dir) Problems() string {
	if d.storePath == "" {
		return ""
	}
	d.mu.Lock()
	defer d.unlock()
	d.maybeEndWaitLocked()
	if d.IsIncomplete() {
		return d.incompleteAdvice()
	}
	d.loss.clearIfRecovered()
	all := d.removal.problems()
	switch {
	case d.isUpToDate:
		if err := d.spaceProblem(); err != nil {
			all = append(all, err.Error())
		}
	case d.refusal != nil:
		all = append(all, "the node serves without its disk: "+d.refusal.Error())
	default:
		all = append(all, "the node serves without its disk until the store has been rebuilt")
	}
	if isDamaged := d.isUpToDate && d.current != nil && d.current.damage != nil; isDamaged {
		all = append(all, "the store is damaged, and is written again once the disk has room for a second one")
	}
	if began := d.writingSince.Load(); began != nil && time.Since(*began) > maxWriteTime {
		all = append(all, fmt.Sprintf("a write has been waiting for %s: check the disk", time.Since(*began).Round(time.Second)))
	}
	return strings.Join(slices.Concat(all, d.lossesLocked(), d.strongProblems()), "; ")
}

// describeLoss is the part of Problems that is about lost data.
func (d *Dir) describeLoss() string {
	d.mu.Lock()
	defer d.unlock()
	d.maybeEndWaitLocked()
	if d.IsIncomplete() {
		return d.incompleteAdvice()
	}
	d.loss.clearIfRecovered()
	return strings.Join(d.lossesLocked(), "; ")
}

func (d *Dir) lossesLocked() (all []string) {
	if d.loss.err != nil && d.loss.file == "" {
		all = append(all, "some of the data could not be read: "+d.loss.err.Error())
	}
	dirs, _ := d.storesWithLoss() // an unreadable disk is reported elsewhere
	for _, dir := range dirs {
		advice := "some of the data could not be read when the node started alone, and may be lost: restore a backup with --merge if you have one, then remove "
		if text, _ := os.ReadFile(filepath.Join(dir, lossFile)); strings.HasPrefix(string(text), lostHistory) {
			advice = lostHistory + ": restore a backup into an empty data directory, or accept that by removing "
		}
		all = append(all, advice+dir)
	}
	if d.keepsChunks() {
		all = append(all, d.keepAdvice())
	}
	return all
}

// HasLostKeys reports whether Problems says that data may be lost, another process has the store,
// or writes to a content table were set aside. In each case the directory may have chunks whose keys this
// node lacks. It also reports true while it cannot tell.
func (d *Dir) HasLostKeys() bool {
	if d.storePath == "" {
		return d.cfg.Path != ""
	}
	if d.dropped.NeedsChunks() {
		return true
	}
	d.mu.Lock()
	defer d.unlock()
	d.loss.clearIfRecovered()
	dirs, err := d.storesWithLoss()
	return d.loss.err != nil && d.loss.file == "" || len(dirs) > 0 || err != nil || d.keepsChunks()
}

// storesWithLoss lists the stores that were set aside and have a lossFile.
func (d *Dir) storesWithLoss() ([]string, error) {
	current, _, _ := d.paths()
	entries, err := os.ReadDir(filepath.Dir(current))
	var dirs []string
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), filepath.Base(current)+".aside-") {
			dirs = append(dirs, filepath.Join(filepath.Dir(current), e.Name()))
		}
	}
	return slices.DeleteFunc(dirs, func(dir string) bool {
		_, err := os.Lstat(filepath.Join(dir, lossFile))
		return errors.Is(err, fs.ErrNotExist)
	}), err
}
