package kvnode

import (
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/disk"
	"github.com/kvnode/kvnode/engine"
)

// onStore lets an engine write on a store. It implements engine.Spare.
type onStore struct {
	*disk.Store

	storage *storage
	// damaged is what was found since the store was opened. The storage's lock guards it.
	damaged error
}

var _ engine.Spare = (*onStore)(nil)

func (d *onStore) open(dir string) error {
	store, err := disk.Open(dir, disk.Options{Report: d.note, ReserveBytes: minFreeBytes, GraceBytes: graceBytes})
	if err == nil {
		d.Store = store
		d.measure()
	}
	return err
}

// note takes what the disk tells. The store calls it with locks held, hence the goroutine.
func (d *onStore) note(n disk.Notice) {
	go func() {
		d.storage.mu.Lock()
		defer d.storage.unlock()
		if damage, is := errors.AsType[*disk.Damage](n.Err); is {
			d.damaged = damage
		} else {
			d.storage.say(fmt.Errorf("%s: %w", n.Text, n.Err))
		}
	}()
}

// errNoStore is what is written to while the disc is not there.
var errNoStore = errors.New("the disc is not there")

// Write implements engine.Disk.
func (d *onStore) Write(changes []engine.DiskChange) error {
	var b disk.Batch
	for _, c := range changes {
		switch {
		case c.Until != nil:
			b.DeleteRange(c.Key, c.Until)
		case c.Value == nil:
			b.Delete(c.Key)
		default:
			b.Set(c.Key, c.Value)
		}
	}
	err := d.Commit(&b, true)
	if d.measure(); err != nil {
		d.storage.failed(d)
	}
	return err
}

// errEnough ends a scan.
var errEnough = errors.New("enough was read")

// Scan implements engine.Disk.
func (d *onStore) Scan(from, until []byte, yield func(key, value []byte) bool) error {
	err := d.Store.Scan(from, until, func(key, value []byte) error {
		if !yield(key, value) {
			return errEnough
		}
		return nil
	})
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}

// Install implements engine.Spare.
func (d *onStore) Install() error { return d.storage.install(d) }
