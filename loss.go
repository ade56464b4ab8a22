package kvnode

import (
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

	"github.com/kvnode/kvnode/engine"
)

// lossFile is in a store that was set aside, and says what could not be read of it: keys that no other member has given may be lost for good. Nobody can tell when that matters no
// more but who looks after it, so the node tells of it, over all its starts, until the folder is removed.
const lossFile = "LOST"

// loss is what could not be read when the node started. The storage's lock guards it, but for isMadeGood.
type loss struct {
	err  error
	file string // where that is written, once the store is set aside
	// isMadeGood says that the node has begun with what other members have. The first time that it serves decides: later ones may have everything from this node alone.
	isMadeGood atomic.Bool
	begun      sync.Once
}

// noteReady notes whether the node begins with what others have. The engine calls it, so it does not wait for the disc.
func (s *storage) noteReady(e engine.Event) {
	if e.Kind == engine.EventReady {
		isAlone := slices.ContainsFunc(e.Attrs, func(a slog.Attr) bool { return a.Equal(slog.String("how", "alone")) })
		s.lost.begun.Do(func() { s.lost.isMadeGood.Store(!isAlone) })
	}
}

// settle forgets what other members have given.
func (l *loss) settle() {
	if l.err == nil || !l.isMadeGood.Load() {
		return
	}
	if l.file != "" {
		_ = os.Remove(l.file) // or the node tells of a loss that is none
	}
	l.err = nil
}

// keep writes into a store that was set aside what may be lost with it.
func (l *loss) keep(aside string) error {
	if l.err == nil || l.file != "" {
		return nil
	}
	l.file = filepath.Join(aside, lossFile)
	if err := os.WriteFile(l.file, []byte(l.err.Error()+"\n"), 0o600); err != nil {
		return fmt.Errorf("note what may be lost: %w", err)
	}
	return nil
}

// trouble says what is wrong with the disc, and what may be lost with it; nothing when all is well.
func (s *storage) trouble() string {
	if s.dir == "" {
		return ""
	}
	s.mu.Lock()
	defer s.unlock()
	s.lost.settle()
	var all []string
	switch {
	case s.works:
		if err := s.spaceProblem(); err != nil {
			all = append(all, err.Error())
		}
	case s.refusal != nil:
		all = append(all, "the node serves without its disc: "+s.refusal.Error())
	default:
		all = append(all, "the node serves without its disc until everything is written there anew")
	}
	if s.lost.err != nil && s.lost.file == "" {
		all = append(all, "some of the data could not be read: "+s.lost.err.Error())
	}
	for _, dir := range s.withLoss() {
		all = append(all, "some of the data could not be read when the node started alone, and may be lost: restore a backup with --merge if you have one, then remove "+dir)
	}
	return strings.Join(all, "; ")
}

// withLoss lists the stores that were set aside with data that may be lost.
func (s *storage) withLoss() []string {
	store, _, _ := s.places()
	entries, _ := os.ReadDir(filepath.Dir(store)) // a disc that cannot be read is told of elsewhere
	var dirs []string
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), filepath.Base(store)+".aside-") {
			dirs = append(dirs, filepath.Join(filepath.Dir(store), e.Name()))
		}
	}
	return slices.DeleteFunc(dirs, func(dir string) bool {
		_, err := os.Lstat(filepath.Join(dir, lossFile))
		return errors.Is(err, fs.ErrNotExist)
	})
}
