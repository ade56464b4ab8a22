package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/durable"
	"github.com/kvnode/kvnode/internal/base/format/input"
)

// saveRetryInterval is the time between two attempts to save addresses that could not be written.
const saveRetryInterval = 2 * time.Second

func (d *Dir) membersFile() string { return filepath.Join(d.cfg.Path, "members.json") }

// LoadMembers returns the route addresses of the members that the node last knew. They let it find its
// cluster again without --join.
func (d *Dir) LoadMembers() ([]string, error) {
	if d.cfg.Path == "" {
		return nil, nil
	}
	b, err := os.ReadFile(d.membersFile())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnwritable, err)
	}
	list, err := input.Document(b)
	if list == nil && err == nil {
		return nil, nil
	}
	var addrs []string
	if err == nil {
		err = json.Unmarshal(list, &addrs)
	}
	if err != nil {
		return nil, fmt.Errorf("%s is not a list of addresses; delete it if you do not need it: %w", d.membersFile(), err)
	}
	return addrs, nil
}

// saveMembers replaces the file atomically.
func (d *Dir) saveMembers(addrs []string) error {
	if d.cfg.Path == "" {
		return nil
	}
	b, err := json.Marshal(addrs)
	if err != nil {
		return fmt.Errorf("encode members: %w", err)
	}
	if err := durable.WriteFile(d.membersFile(), append(b, '\n')); err != nil {
		return fmt.Errorf("%w: %w", ErrUnwritable, err)
	}
	return nil
}

// MemberSaver writes the addresses that LoadMembers reads. It is safe for concurrent use.
type MemberSaver struct {
	dir *Dir

	mu      sync.Mutex // guards the fields below, and the file
	addrs   []string
	isDirty bool
}

// MemberSaver returns a saver for one incarnation.
func (d *Dir) MemberSaver() *MemberSaver { return &MemberSaver{dir: d} }

// Save writes the addresses. If that fails it returns the error once, and Retry keeps trying silently.
func (s *MemberSaver) Save(addrs []string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.dir.saveMembers(addrs)
	s.addrs, s.isDirty = addrs, err != nil
	return err
}

// Retry periodically repeats a Save that has failed, until done is closed.
func (s *MemberSaver) Retry(done <-chan struct{}) {
	tick := time.NewTicker(saveRetryInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			s.saveIfDirty()
		case <-done:
			return
		}
	}
}

func (s *MemberSaver) saveIfDirty() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isDirty && s.dir.saveMembers(s.addrs) == nil {
		s.isDirty = false
		s.dir.cfg.Logger.Info("the addresses of the known members were saved after an earlier failure", "file", s.dir.membersFile())
	}
}
