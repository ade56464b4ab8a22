package kvnode

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/kvnode/kvnode/disk"
)

// A store that lacks something, or is damaged, is replaced by one that is written beside it. It goes only when the other one has everything, so the process may end at any
// moment: what is found then is the store before, or no store and the whole one beside it.

// places are where the store is, where the next one is written, and where that waits, whole, for the place of the first: on the same disc, also where the folder is a link.
func (s *storage) places() (store, next, whole string) {
	store = s.dir
	for range 40 { // as many links as systems follow
		target, err := os.Readlink(store)
		if err != nil {
			break
		}
		if !filepath.IsAbs(target) {
			target = filepath.Join(filepath.Dir(store), target)
		}
		store = target
	}
	return store, store + ".next", store + ".whole"
}

// endReplacement ends what an earlier process has begun. The caller holds the lock.
func (s *storage) endReplacement() error {
	store, _, whole := s.places()
	if _, err := os.Lstat(store); !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := disk.Rename(whole, store); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("take the store that was written anew: %w", err)
	}
	return nil
}

// mend begins an empty store for everything that the node has, if its store lacks something and it is time to try.
func (s *storage) mend() *onStore {
	s.mu.Lock()
	defer s.unlock()
	s.lost.settle()
	if s.next != nil || s.works && s.now.damaged == nil || time.Since(s.failedAt) < s.rest {
		return nil
	}
	if err := s.lacksRoom(); err != nil { // nothing was tried, so the next look need not wait
		s.sayRefusal(err)
		return nil
	}
	if err := s.beginNext(); err != nil {
		s.sayRefusal(err)
		s.noteFailure()
		return nil
	}
	s.works = false
	return s.next
}

// beginNext begins the store that is to take the place of the one that there is. The caller holds the lock.
func (s *storage) beginNext() error {
	if err := s.endReplacement(); err != nil {
		return err
	}
	if err := s.removeNext(); err != nil {
		return err
	}
	_, dir, _ := s.places()
	next := &onStore{storage: s}
	if err := next.open(dir); err != nil {
		return err
	}
	s.next = next
	if refusal := next.Stats().Refusal; refusal != nil {
		s.dropNext()
		return refusal
	}
	return nil
}

// dropNext gives up the store that was to take the place of the other one. The caller holds the lock.
func (s *storage) dropNext() {
	if s.next == nil {
		return
	}
	_ = s.next.Close() // what it has is in memory
	s.next = nil
	_ = s.removeNext() // or whoever begins another one
}

// removeNext removes what is left of a next store, and one that was whole and did not get its place: the store there has more.
func (s *storage) removeNext() error {
	_, next, whole := s.places()
	return errors.Join(os.RemoveAll(next), os.RemoveAll(whole))
}

// install puts the next store, which has everything now, in the place of the one that there is.
func (s *storage) install(next *onStore) (err error) {
	s.mu.Lock()
	defer s.unlock()
	if s.next != next {
		return errNoStore // it was given up
	}
	defer func() {
		if s.works = err == nil; !s.works {
			s.noteFailure()
		}
	}()
	s.next = nil
	if err := next.Close(); err != nil {
		return fmt.Errorf("close the store that was written anew: %w", err)
	}
	store, dir, whole := s.places()
	if err := disk.Rename(dir, whole); err != nil {
		return err
	}
	if err := s.clearPlace(); err != nil {
		return err
	}
	if err := disk.Rename(whole, store); err != nil {
		return err
	}
	if err := next.open(s.dir); err != nil {
		return err
	}
	s.now, s.refusal, s.liveBytes = next, nil, 0
	return nil
}

// clearPlace takes the store away that there is: one that is damaged is kept. The caller holds the lock.
func (s *storage) clearPlace() error {
	if s.now != nil && s.now.damaged != nil {
		s.damage = s.now.damaged
	}
	moved, err := s.setAside()
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil && s.damage == nil {
		_ = os.RemoveAll(moved) // or it takes room, and its name says what it is
	} else if err == nil {
		s.sayReplaced(moved, s.damage)
		s.damage = nil
	}
	return err
}
