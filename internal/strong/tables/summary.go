package tables

// Summaries of the table records.
//
// The record of a dropped table is kept forever, so no regular job can afford to read all records.
// Each node keeps what it needs of them in memory, and updates that from the change log. It reads
// all records only at startup, after a snapshot, and when the change log does not reach back far
// enough or would take longer to read.

import (
	"cmp"
	"errors"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/kvnode/kvnode/internal/strong/shard"
)

// fewRecords is the number of records up to which a scan is cheaper than reading the change log.
const fewRecords = 32

// decisions summarizes the records of the meta group. It is safe for concurrent use.
type decisions struct {
	mu sync.Mutex // guards the fields below
	// stateID and at identify the view that the summary reflects.
	stateID uint64
	at      shard.Version
	// last is the highest table number in any record.
	last shard.Table
	// unpublished holds, by name, the records that have not been seen in the data shard yet. It is
	// nil before the first update.
	unpublished map[string]record
	// scans counts how often all records were read, which happens after every recovery. reconciled
	// is the value of scans when reconcileDecisions last succeeded.
	scans, reconciled int
}

// updateLocked brings the summary up to date with a view, unless it is already ahead.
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

// pending returns the decisions that are not published in the data view, sorted by name.
func (d *decisions) pending(meta, data *shard.View) ([]record, error) {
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

// needsReconcile reports whether a recovery may have lost decisions since they were last
// reconciled. The caller calls the returned function once it has reconciled them.
func (d *decisions) needsReconcile(meta *shard.View) (isNeeded bool, done func(), err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	err = d.updateLocked(meta)
	scans := d.scans
	return d.reconciled != scans, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.reconciled = max(d.reconciled, scans)
	}, err
}

// directory holds the records of the live tables at one version of the data shard. It is safe for
// concurrent use.
type directory struct {
	mu      sync.Mutex // guards the fields below
	stateID uint64
	at      shard.Version
	live    map[string]record
	// rows is how many rows a scan of the records would read.
	rows int
}

// records returns the records of the tables that are live in a view, sorted by name.
func (d *directory) records(view *shard.View) ([]record, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.live != nil && view.StateID() == d.stateID && view.Version() == d.at {
		return byName(d.live), nil
	}
	if d.rows > fewRecords && view.StateID() == d.stateID && view.Version() >= d.at {
		if isDone, err := changedRecords(view, published, d.at, d.rows, d.takeLocked); isDone && err == nil {
			d.at = view.Version()
			return byName(d.live), nil
		}
	}
	all, err := recordsIn(view, published)
	if err != nil {
		d.live, d.rows = nil, 0
		return nil, err
	}
	d.stateID, d.at, d.live, d.rows = view.StateID(), view.Version(), map[string]record{}, 0
	for _, r := range all {
		d.takeLocked(r)
	}
	return byName(d.live), nil
}

func (d *directory) takeLocked(r record) {
	if _, wasLive := d.live[r.name]; !wasLive {
		d.rows++ // overcounts reused names, until the next scan
	}
	if r.isLive {
		d.live[r.name] = r
	} else {
		delete(d.live, r.name)
	}
}

// changedRecords passes the records written to table t after a version to the callback, in order.
// isDone is false if the change log does not reach back that far, or if the number of other tables'
// changes in it exceeds the limit.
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
