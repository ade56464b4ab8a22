package datadir

import (
	"math"
	"path/filepath"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/dirlayout"
	"github.com/kvnode/kvnode/internal/base/scratch"
)

const (
	// While the store is read, the free space is measured after each progressBytes, and a line is logged after each
	// progressInterval.
	progressBytes    = 1 << 20
	progressInterval = 2 * time.Second
)

// openScratchLocked removes the scratch files of an earlier process. The caller must have the store's lock.
func (d *Dir) openScratchLocked() {
	if d.scratch.Load() != nil {
		return
	}
	folder := scratch.New(scratch.Config{Dir: filepath.Join(d.cfg.Path, dirlayout.Scratch), Room: d.scratchRoom, Memory: d.cfg.Memory})
	if err := folder.Remove(); err != nil {
		d.alarmLocked(err)
	}
	// A node is killed while its disk is full. The store has measured the free space with the old files, and by that
	// measurement the values would have nowhere to go.
	d.current.Stats() // this asks the file system again
	d.current.measureSpace()
	d.scratch.Store(folder)
}

func (d *Dir) scratchRoom() int64 {
	if room, isKnown := (&store{dir: d}).Room(); isKnown {
		return room
	}
	return math.MaxInt64
}

// Scratch gives the engine the folder for the values that leave memory, or nil.
func (s *store) Scratch() *scratch.Folder { return s.dir.scratch.Load() }

// noteRead counts what was read at the start.
func (r *faultRecorder) noteRead(bytes int64) {
	all := r.readBytes.Add(bytes)
	r.measureSpace() // the scratch files grow meanwhile
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.loggedAt) >= progressInterval {
		r.loggedAt = time.Now()
		r.dir.cfg.Logger.Info("loading the tables", "node", r.dir.cfg.Node, "read_mib", all>>20, "percent", r.percent)
	}
}

// NoteLoaded is told by the engine how many of the partitions it has read.
func (r *faultRecorder) NoteLoaded(done, all int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.percent = 100 * done / all
}
