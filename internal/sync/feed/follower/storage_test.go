package follower_test

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/kvnode/kvnode/internal/sync/feed/follower"
)

var errDisk = errors.New("no space left on device")

// disk implements follower.Storage in memory.
type disk struct {
	mu      sync.Mutex // guards the fields below
	records map[string]string
	// hidden is the copy of another user, until the first commit.
	hidden *disk
	// fails makes commits return an error. They then have an effect only if storesAnyway is set.
	fails, storesAnyway bool
	// failsIn counts down the commits until fails is set, unless it is 0.
	failsIn            int
	numCommits, numOps int
}

func newDisk() *disk { return &disk{records: map[string]string{}} }

func (d *disk) change(edit func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	edit()
}

// image returns a sound disk with the same records.
func (d *disk) image() (image *disk) {
	d.change(func() { image = &disk{records: maps.Clone(d.records)} })
	return image
}

func (d *disk) Load(visit func(key, value []byte) error) error {
	records := d.image().records
	for _, key := range slices.Sorted(maps.Keys(records)) {
		if err := visit([]byte(key), []byte(records[key])); err != nil {
			return err
		}
	}
	return nil
}

func (d *disk) LoadHidden(visit func(key, value []byte) error) error {
	if d.hidden == nil {
		return nil
	}
	return d.hidden.Load(visit)
}

func (d *disk) Commit(ops []follower.Op) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.failsIn--; d.failsIn == 0 {
		d.fails = true
	}
	if !d.fails || d.storesAnyway {
		d.numCommits, d.numOps, d.hidden = d.numCommits+1, d.numOps+len(ops), nil
		for _, op := range ops {
			d.applyLocked(op)
		}
	}
	if d.fails {
		return errDisk
	}
	return nil
}

func (d *disk) applyLocked(op follower.Op) {
	switch op.Kind {
	case follower.Set:
		d.records[string(op.Key)] = string(op.Value)
	case follower.Delete:
		delete(d.records, string(op.Key))
	case follower.DeletePrefix:
		maps.DeleteFunc(d.records, func(key, _ string) bool { return strings.HasPrefix(key, string(op.Key)) })
	}
}

// count returns the number of records whose keys have a prefix.
func (d *disk) count(prefix string) (n int) {
	for key := range d.image().records {
		if strings.HasPrefix(key, prefix) {
			n++
		}
	}
	return n
}
