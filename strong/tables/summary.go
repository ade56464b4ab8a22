package tables

// The record of a dropped name stays for ever, so no regular job may read all records. Each node keeps
// what it needs of them in memory, and updates that from the change log. It reads all records only at its
// start, after a snapshot, and when the change log cannot tell what has changed, or would take longer to.

import (
	"cmp"
	"errors"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/kvnode/kvnode/strong/shard"
)

// fewRecords is up to how many records a scan is cheaper than a look at the change log.
const fewRecords = 32

// decisions summarizes the records of the meta group. It is safe for concurrent use.
type decisions struct {
	mu sync.Mutex // guards what follows
	// stateID and at are those of the last view.
	stateID uint64
	at      shard.Version
	// last is the greatest number that a record has.
	last shard.Table
	// unpublished are the records that have not been seen in effect, by name; nil before the first update.
	unpublished map[string]record
	// scans counts how often all records were read, as they are after every recovery. recalled is that
	// count when recallDecisions last succeeded.
	scans, recalled int
}

// updateLocked brings the summary up to a view, unless it is further.
func (d *decisions) updateLocked(view *shard.View) error {
	take := func(r record) { d.last, d.unpublished[r.name] = max(d.last, r.number), r }
	if cmp.Or(cmp.Compare(view.StateID(), d.stateID), cmp.Compare(view.Version(), d.at)) <= 0 {
		return nil
	}
	if view.StateID() == d.stateID {
		if isDone, err := changedRecords(view, decided, d.at, math.MaxInt, take); isDone && err == nil {
			d.at = view.Version()
			return nil
		}
	}
	all, err := recordsIn(view, decided)
	if err != nil {
		return err
	}
	d.stateID, d.at, d.last, d.unpublished = view.StateID(), view.Version(), lastReserved, map[string]record{}
	d.scans++
	for _, r := range all {
		take(r)
	}
	return nil
}

// nextNumber returns a number that is greater than those of all records in a view.
func (d *decisions) nextNumber(view *shard.View) (shard.Table, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	err := d.updateLocked(view)
	return d.last + 1, err
}

// late returns the decisions that are not in effect in a view of the data, in the order of their names.
func (d *decisions) late(meta, data *shard.View) ([]record, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	err := d.updateLocked(meta)
	maps.DeleteFunc(d.unpublished, func(name string, r record) bool {
		var copied record
		if err == nil {
			_, err = load(data, published.Key(name), copied.code)
		}
		return err == nil && !r.isAfter(copied)
	})
	return byName(d.unpublished), err
}

// needsRecall reports whether a recovery may have lost decisions since the last recall. The caller
// calls done when it has recalled them.
func (d *decisions) needsRecall(meta *shard.View) (isNeeded bool, done func(), err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	err = d.updateLocked(meta)
	scans := d.scans
	return d.recalled != scans, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.recalled = max(d.recalled, scans)
	}, err
}

// directory has the records of the live tables at a version of the data. It is safe for concurrent use.
type directory struct {
	mu      sync.Mutex // guards what follows
	stateID uint64
	at      shard.Version
	live    map[string]record
	// rows is how many rows a scan of the records would read.
	rows int
}

// records returns those of the tables that are live in a view, in the order of their names.
func (d *directory) records(view *shard.View) ([]record, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.rows > fewRecords && view.StateID() == d.stateID && view.Version() >= d.at {
		if isDone, err := changedRecords(view, published, d.at, d.rows, d.takeLocked); isDone && err == nil {
			d.at = view.Version()
			return byName(d.live), nil
		}
	}
	d.stateID, d.at, d.live, d.rows = view.StateID(), view.Version(), map[string]record{}, 0
	all, err := recordsIn(view, published)
	if err != nil {
		return nil, err
	}
	for _, r := range all {
		d.takeLocked(r)
	}
	return byName(d.live), nil
}

func (d *directory) takeLocked(r record) {
	if _, wasLive := d.live[r.name]; !wasLive {
		d.rows++ // too many if a name is used again, until the next scan
	}
	if r.isLive {
		d.live[r.name] = r
	} else {
		delete(d.live, r.name)
	}
}

// changedRecords shows the records of a table that were written after a version, in the order in which
// they were. It is not done if the change log begins later, or has more than limit changes of other tables.
func changedRecords(view *shard.View, t shard.Table, after shard.Version, limit int, take func(record)) (isDone bool, unreadable error) {
	err := view.Changes(after, func(e shard.Entry) bool {
		if e.Key.Table() != t {
			limit--
			return limit >= 0
		}
		var r record
		if unreadable = decode(e, r.code); unreadable == nil {
			take(r)
		}
		return unreadable == nil
	})
	if errors.Is(err, shard.ErrCompacted) {
		return false, nil
	}
	return limit >= 0, cmp.Or(err, unreadable)
}

func byName(records map[string]record) []record {
	return slices.SortedFunc(maps.Values(records), func(a, b record) int { return cmp.Compare(a.name, b.name) })
}
