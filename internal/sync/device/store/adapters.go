package store

import (
	"github.com/kvnode/kvnode/internal/sync/device"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
)

// QueueStore returns the current user's queue as the device uses it.
func (d *Dir) QueueStore() device.QueueStore { return queueStore{d} }

type queueStore struct{ *Dir }

func (s queueStore) Load() ([]queue.Record, error) {
	e := s.currentUser()
	if e == nil {
		return nil, nil
	}
	return s.LoadQueue(e.Queue)
}

func (s queueStore) Commit(records []queue.Record) error {
	e := s.currentUser()
	if e == nil {
		return errNoUser
	}
	b := Batch{prefix: queuePrefix(e.Queue)}
	for _, r := range records {
		if r.Value == nil {
			b.Delete(r.Key)
		} else {
			b.Set(r.Key, r.Value)
		}
	}
	s.maybeCreateBallast()
	return s.commitToQueue(&b)
}

// CopyStorage returns the current user's copy as the follower uses it.
func (d *Dir) CopyStorage() follower.Storage { return &copyStorage{dir: d} }

type copyStorage struct {
	dir *Dir
	// owner is the ID of the user whose copy is stored, or nil if it has to be read.
	owner *uint64
}

func (s *copyStorage) Load(visit func(key, value []byte) error) error {
	e := s.dir.currentUser()
	if e == nil {
		return nil
	}
	if isOwn, err := s.belongsTo(e.ID); err != nil || !isOwn {
		return err
	}
	return s.dir.Copy.Load(visit)
}

func (s *copyStorage) LoadHidden(visit func(key, value []byte) error) error {
	if e := s.dir.currentUser(); e != nil {
		if isOwn, err := s.belongsTo(e.ID); err != nil || isOwn {
			return err
		}
	}
	return s.dir.Copy.Load(visit)
}

func (s *copyStorage) Commit(ops []follower.Op) error {
	if err := s.claim(); err != nil {
		return err
	}
	var b Batch
	for _, op := range ops {
		switch op.Kind {
		case follower.Set:
			b.Set(op.Key, op.Value)
		case follower.Delete:
			b.Delete(op.Key)
		case follower.DeletePrefix:
			b.DeletePrefix(op.Key)
		}
	}
	return s.dir.Copy.Commit(&b)
}
