package kvnode

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/disk"
	"github.com/kvnode/kvnode/engine"
)

const (
	// storeFolder is where the data directory has what outlives the process.
	storeFolder = "store"
	// storePatience is how long a start waits for another process to leave the directory: a supervisor may be quick.
	storePatience = 15 * time.Second
	storePause    = 250 * time.Millisecond
	// minStoreRest and maxStoreRest bound the time for which a node goes without its disc after that has failed.
	minStoreRest = 5 * time.Second
	maxStoreRest = 5 * time.Minute
	// storeInterval is the pause between looks whether the disc still works, or works again.
	storeInterval = time.Second
)

// storage is the disc of a node, over all its incarnations. Safe for concurrent use.
type storage struct {
	dir  string // empty where everything is in memory
	tell func(err error)
	// free is how many bytes the disk had left a moment ago, or nil. Tests set fakeFree to override it.
	free, fakeFree atomic.Pointer[uint64]

	mu sync.Mutex
	// now is the store that a later process finds; nil when there is none. next is to take its place once it has everything.
	now, next *onStore
	// works says that what the engine has is in the store, as far as it knows.
	works bool
	// damage is what is wrong with a store that has not been set aside yet.
	damage error
	// failedAt is when something could not be written last, and rest for how long nobody tries again.
	failedAt time.Time
	rest     time.Duration
	// lost is what could not be read at the start, until other members have given it.
	lost loss
	// unsaid is what is told once nobody waits for the lock, and refusal what was said last of why the disc takes nothing.
	unsaid  []error
	refusal error
	// wasLow says that the alarm about the disk's reserve has been raised.
	wasLow bool
	// liveBytes is about how large a new store would be; 0 while that is not known.
	liveBytes uint64
}

func (s *storage) say(err error) { s.unsaid = append(s.unsaid, err) }

// unlock ends what needed the lock, and tells what was said meanwhile.
func (s *storage) unlock() {
	said := s.unsaid
	s.unsaid = nil
	s.mu.Unlock()
	for _, err := range said {
		s.tell(err)
	}
}

// openStorage opens the node's disc, and reads what an earlier process has left there.
func (n *Node) openStorage(ctx context.Context) (*engine.CarriedState, error) {
	n.storage = &storage{rest: minStoreRest, tell: func(err error) { n.event(engine.Event{Kind: engine.EventAlarm, Err: err}) }}
	if n.cfg.DataDir == "" {
		return nil, nil
	}
	if _, err := n.cfg.prepareDataDir(); err != nil {
		return nil, err
	}
	known, err := n.cfg.loadRoutes()
	if err != nil {
		return nil, err
	}
	n.storage.dir = filepath.Join(n.cfg.DataDir, storeFolder)
	isNew := n.storage.isNew()
	legacy, err := n.storage.read(ctx, len(known)+len(n.cfg.Join) > 0 || n.cfg.NATSURL != "")
	if errors.Is(err, disk.ErrInUse) && n.cfg.Storage != OnDisc {
		n.storage.tell(fmt.Errorf("this node has nothing on disc: %w", err))
		n.storage.dir = ""
		return nil, nil
	}
	if of := legacy.Cluster(); err == nil && of != "" && of != n.cfg.Cluster {
		err = fmt.Errorf("the data are of cluster %q, and this node is to be of cluster %q: choose another directory, or that cluster", of, n.cfg.Cluster)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%w: %w", ErrStore, err), n.storage.close())
	}
	if isNew { // a path that is mistyped looks like data that are lost
		n.cfg.Logger.Info("data directory has no store yet: the node begins a new one", "node", n.cfg.Name, "directory", absolute(n.cfg.DataDir))
	}
	return legacy, nil
}

// absolute is a path as it is found from anywhere.
func absolute(path string) string {
	if full, err := filepath.Abs(path); err == nil {
		return full
	}
	return path
}

// isNew says whether there is no store yet, nor one that is to take its place.
func (s *storage) isNew() bool {
	store, _, whole := s.places()
	for _, dir := range []string{store, whole} {
		if _, err := os.Lstat(dir); !errors.Is(err, fs.ErrNotExist) {
			return false
		}
	}
	return true
}

// read opens the store, and waits a while for who has it open. A store that is damaged as a whole is set aside if there may be others that have the data.
func (s *storage) read(ctx context.Context, others bool) (*engine.CarriedState, error) {
	s.mu.Lock()
	defer s.unlock()
	if err := s.endReplacement(); err != nil {
		return nil, err
	}
	err := s.openPatiently(ctx)
	if damage, is := errors.AsType[*disk.Damage](err); is {
		return nil, s.beginFirst(damage, others)
	}
	if err != nil {
		return nil, err
	}
	_ = s.removeNext() // of a process that did not get to the end of it
	legacy, lost, err := engine.Reopen(s.now)
	switch {
	case errors.Is(err, engine.ErrLaterFormat):
		return nil, err
	case err != nil:
		return nil, s.beginFirst(err, others)
	}
	s.now.damaged = lost // it is written anew as soon as the engine runs, if there is room
	s.works = s.takes(s.now) && (lost == nil || s.lacksRoom() != nil)
	s.lost.err = lost
	return legacy, nil
}

// beginFirst begins a new store at the start of a node, in place of one of which nothing can be read, if there may be others that have the data.
func (s *storage) beginFirst(damage error, others bool) error {
	if !others {
		return fmt.Errorf("%w; no other member is known that may have the data: move %s away to begin without them, and restore a backup if you have one", damage, s.dir)
	}
	s.lost.err = damage
	moved, err := s.setAside()
	if err != nil {
		return errors.Join(damage, err)
	}
	s.sayReplaced(moved, damage)
	if err := s.openNow(); err != nil {
		return err
	}
	s.works = s.takes(s.now)
	return nil
}

// openNow opens the store. The caller holds the lock.
func (s *storage) openNow() error {
	store := &onStore{storage: s}
	err := store.open(s.dir)
	if err == nil {
		s.now = store
	}
	return err
}

// openPatiently opens the store, and waits for another process to leave it. The caller holds the lock.
func (s *storage) openPatiently(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, storePatience)
	defer cancel()
	tick := time.NewTicker(storePause)
	defer tick.Stop()
	for isFirst := true; ; isFirst = false {
		err := s.openNow()
		if !errors.Is(err, disk.ErrInUse) {
			return err
		}
		if isFirst {
			s.tell(fmt.Errorf("the node waits up to %v for another one to leave its directory: %w", storePatience, err))
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return err
		}
	}
}

// setAside moves the store out of the way. The caller holds the lock.
func (s *storage) setAside() (moved string, err error) {
	s.dropNext()
	_ = s.closeNow() // what it has is in memory, or not wanted
	return disk.SetAside(s.dir)
}

func (s *storage) sayReplaced(moved string, damage error) {
	s.lost.settle()
	if err := s.lost.keep(moved); err != nil {
		s.say(err)
	}
	s.say(fmt.Errorf("what can be read is written anew, and other members are asked for the rest; the damaged store is in %s: %w", moved, damage))
}

// startEmpty begins a new store for an incarnation that does not want what is on disc.
func (s *storage) startEmpty(reason string) {
	s.mu.Lock()
	defer s.unlock()
	if s.dir == "" {
		return
	}
	moved, err := s.setAside()
	if err == nil {
		s.say(fmt.Errorf("the store is in %s now: %s", moved, reason))
		err = s.openNow()
	}
	if s.works = err == nil; !s.works {
		s.say(err)
		s.noteFailure()
	}
}

// takes says whether a store takes what is written, and tells why it does not, once. The caller holds the lock.
func (s *storage) takes(store *onStore) bool {
	refusal := store.Stats().Refusal
	if refusal != nil {
		s.sayRefusal(refusal)
	}
	return refusal == nil
}

// sayRefusal tells why the node serves without its disc, once. The caller holds the lock.
func (s *storage) sayRefusal(err error) {
	before := s.refusal
	s.refusal = err
	isStillFull := errors.Is(before, disk.ErrFull) && errors.Is(err, disk.ErrFull) // only the figures differ
	if before == nil || !isStillFull && before.Error() != err.Error() {
		s.say(fmt.Errorf("the node serves without its disc, and looks for it again and again: %w", err))
	}
}

// begin is the disc of the next incarnation; it fails when it does not have what the node has.
func (s *storage) begin() (disc engine.Disk, fails bool) {
	s.mu.Lock()
	defer s.unlock()
	s.dropNext() // it was the last incarnation's
	if s.now == nil {
		return &onStore{storage: s}, true
	}
	return s.now, !s.works
}

// show shows the disc to Prometheus.
func (s *storage) show(show shower) {
	if s.dir == "" {
		return
	}
	s.mu.Lock()
	defer s.unlock()
	works := 0.0
	if s.works {
		works = 1
	}
	show("disc_works", works)
	if s.now != nil {
		stats := s.now.Stats()
		show("disc_bytes", float64(stats.Bytes))
		show("disc_free_bytes", float64(stats.FreeBytes))
	}
}

// failed notes that a store has refused a write.
func (s *storage) failed(store *onStore) {
	s.mu.Lock()
	defer s.unlock()
	if store == s.next {
		s.dropNext()
	}
	s.works = false
	s.noteFailure()
}

// noteFailure notes that the disc has failed. The caller holds the lock.
func (s *storage) noteFailure() {
	if time.Since(s.failedAt) > 2*maxStoreRest {
		s.rest = minStoreRest
	} else {
		s.rest = min(2*s.rest, maxStoreRest)
	}
	s.failedAt = time.Now()
}

func (s *storage) close() error {
	s.mu.Lock()
	defer s.unlock()
	s.lost.settle()
	s.dropNext()
	if err := s.closeNow(); s.works {
		return err
	}
	return nil // it has said why
}

// closeNow closes the store. The caller holds the lock.
func (s *storage) closeNow() error {
	if s.now == nil {
		return nil
	}
	store := s.now
	s.now = nil
	return store.Close()
}

// watchDisc watches the free space of all members, and looks after a disk that has failed, until the engine ends.
func (i *incarnation) watchDisc(s *storage, noteFull func(members []string)) {
	ctx := context.Background() // the engine ends the calls that wait for it
	tick := time.NewTicker(storeInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-i.engine.Done():
			return
		}
		if members, err := i.engine.Members(ctx); err == nil {
			noteFull(fullDisks(members))
		}
		if s.dir == "" {
			continue
		}
		s.watchSpace()
		s.makeRoom(ctx, i.engine)
		if next := s.mend(); next != nil {
			i.engine.MoveTo(next)
		}
	}
}
