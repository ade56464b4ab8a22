package store

// The data of several users. Version 0.1.0 ignores these keys:
//
//	queue  "2"            the login.Table as JSON. Without it there is only queue 0, which has no owner yet
//	       "q" QUEUE KEY  a record of a queue other than 0; QUEUE has 8 bytes. Queue 0 is under recordPrefix
//	copy   "2"            the ID of the user whose copy it is, as a JSON number. Without it the ID is 0
//
// There is only one copy. It stays while the user is unknown, and until another user's copy begins to arrive. The
// follower lets that happen only with a cluster that may replace it.

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/kvnode/kvnode/internal/sync/device"
	"github.com/kvnode/kvnode/internal/sync/device/login"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
)

const loginsKey = "2"

var errNoUser = errors.New("the device's user is unknown")

var _ device.LoginStore = (*Dir)(nil)

// logins is what a Dir knows about its users.
type logins struct {
	mu      sync.Mutex // guards current
	current *login.Entry

	commitMu sync.Mutex // guards the fields below, and is held during a commit of the queue
	table    login.Table
	// isInDoubt is set while the store may have another table, whose commit has failed.
	isInDoubt bool
}

func queuePrefix(id uint64) string {
	if id == 0 {
		return recordPrefix
	}
	return string(binary.BigEndian.AppendUint64([]byte("q"), id))
}

// Use implements device.LoginStore.
func (d *Dir) Use(e *login.Entry) {
	d.logins.mu.Lock()
	defer d.logins.mu.Unlock()
	d.logins.current = e
}

func (d *Dir) currentUser() *login.Entry {
	d.logins.mu.Lock()
	defer d.logins.mu.Unlock()
	return d.logins.current
}

// LoadLogins implements device.LoginStore.
func (d *Dir) LoadLogins() (login.Table, error) {
	d.logins.commitMu.Lock()
	defer d.logins.commitMu.Unlock()
	d.logins.table = login.Initial()
	err := d.Queue.scan(loginsKey, func(_, value []byte) error {
		d.logins.table = login.Table{}
		if err := json.Unmarshal(value, &d.logins.table); err != nil {
			return fmt.Errorf("%w: the list of their users is malformed: %w", queue.ErrDamaged, err)
		}
		return nil
	})
	return d.logins.table, err
}

// SaveLogins implements device.LoginStore.
func (d *Dir) SaveLogins(t login.Table) error {
	d.logins.commitMu.Lock()
	defer d.logins.commitMu.Unlock()
	var b Batch
	for _, old := range d.logins.table.Entries {
		if !slices.ContainsFunc(t.Entries, func(e login.Entry) bool { return e.Queue == old.Queue }) {
			b.prefix = queuePrefix(old.Queue)
			b.DeletePrefix(nil)
		}
	}
	b.setLogins(t)
	err := d.Queue.Commit(&b)
	d.logins.isInDoubt = err != nil
	if err == nil {
		d.logins.table = t
	}
	return err
}

// commitToQueue also stores the table that is in effect, if a failed commit may have replaced it. Otherwise a
// restart could give the new writes to another user.
func (d *Dir) commitToQueue(b *Batch) error {
	d.logins.commitMu.Lock()
	defer d.logins.commitMu.Unlock()
	if d.logins.isInDoubt {
		b.setLogins(d.logins.table)
	}
	err := d.Queue.Commit(b)
	d.logins.isInDoubt = d.logins.isInDoubt && err != nil
	return err
}

// setLogins sets loginsKey. The reserve does not apply to it.
func (b *Batch) setLogins(value any) {
	encoded, _ := json.Marshal(value) //nolint:errchkjson // it has only strings and integers
	b.changes.Set([]byte(loginsKey), encoded)
}

// LoadQueue implements device.LoginStore.
func (d *Dir) LoadQueue(id uint64) (records []queue.Record, _ error) {
	err := d.Queue.scan(queuePrefix(id), func(key, value []byte) error {
		records = append(records, queue.Record{Key: bytes.Clone(key), Value: bytes.Clone(value)})
		return nil
	})
	return records, err
}

func (s *copyStorage) belongsTo(id uint64) (bool, error) {
	if s.owner == nil {
		var stored uint64
		if err := s.dir.Copy.scan(loginsKey, func(_, value []byte) error { return json.Unmarshal(value, &stored) }); err != nil {
			return false, fmt.Errorf("read the owner of the copy: %w", err)
		}
		s.owner = &stored
	}
	return *s.owner == id, nil
}

// claim deletes another user's copy. That is a commit of its own, so that it also works on a full disk.
func (s *copyStorage) claim() error {
	e := s.dir.currentUser()
	if e == nil {
		return errNoUser
	}
	if isOwn, err := s.belongsTo(e.ID); err != nil || isOwn {
		return err
	}
	var b Batch
	b.DeletePrefix(nil)
	b.setLogins(e.ID)
	s.owner = nil
	return s.dir.Copy.Commit(&b)
}
