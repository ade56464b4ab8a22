package follower

import (
	"math"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/ordered"
	"github.com/kvnode/kvnode/kv"
)

// Estimates of the memory that is needed beyond the bytes of keys, values and contexts.
const (
	rowBytes     = 160
	entryBytes   = 256
	versionBytes = 144
	sliceBytes   = 32
)

// treeDegree keeps the nodes small, because every frame copies those on the paths to its keys.
const treeDegree = 16

// neverExpires is the expiry time of a key without one.
const neverExpires = math.MaxInt64

// row is an immutable entry in compact form. A nil row is a delete.
type row struct {
	value []byte
	// names is the context followed by the dot.
	names        string
	stamp        clock.Timestamp
	actor        clock.Actor
	expires      int64 // in microseconds of the table's clock
	contextBytes uint32
	isPersistent bool
	// isPending marks a write of the device that its copy lacks.
	isPending bool
	// whole is set instead of names, stamp and actor for a conflict, and for a key of a bag.
	whole *kv.Entry
	// awaited is set at a device if the key has a newer entry, which is large.
	awaited *awaited
}

func newRow(e *kv.Entry) *row {
	if !e.Exists() {
		return nil
	}
	r := &row{value: e.Value, expires: neverExpires, isPersistent: e.Persistent}
	if !e.Expires.IsZero() {
		r.expires = e.Expires.UnixMicro()
	}
	if len(e.Siblings) > 1 || len(e.Values) > 0 {
		r.whole = new(*e)
		return r
	}
	v := &e.Siblings[0]
	r.names, r.contextBytes, r.stamp, r.actor = e.Context+v.Dot, uint32(len(e.Context)), v.Stamp, v.Actor
	return r
}

// entry is the inverse of newRow. The caller may modify the result's Siblings.
func (r *row) entry(key string) kv.Entry {
	if r.whole != nil {
		e := *r.whole
		e.Siblings, e.Overlaps = slices.Clone(e.Siblings), slices.Clone(e.Overlaps)
		return e
	}
	v := kv.Version{Value: r.value, Stamp: r.stamp, Actor: r.actor, Dot: r.names[r.contextBytes:]}
	if r.stamp != 0 {
		v.Time = r.stamp.Time().UTC()
	}
	if r.expires != neverExpires {
		v.Expires = time.UnixMicro(r.expires).UTC()
	}
	return kv.Entry{
		Key: key, Value: r.value, State: kv.Single, Siblings: []kv.Version{v}, Context: r.names[:r.contextBytes],
		Expires: v.Expires, Persistent: r.isPersistent, Pending: r.isPending,
	}
}

// size estimates the memory that a row takes together with its key.
func (r *row) size(key string) int64 {
	n := rowBytes + len(key)
	if r == nil {
		return int64(n)
	}
	n += len(r.value) + len(r.names)
	if r.awaited != nil {
		n += r.awaited.Bytes
	}
	if e := r.whole; e != nil {
		n += entryBytes + len(e.Context) + len(e.Reason)
		for _, value := range e.Values {
			n += sliceBytes + len(value)
		}
		for _, place := range e.Overlaps {
			n += sliceBytes + len(place)
		}
		for _, v := range e.Siblings {
			n += versionBytes + len(v.Value)
		}
		if e.Base != nil {
			n += versionBytes + len(e.Base.Value)
		}
	}
	return int64(n)
}

// rows is the contents of a table. It may be read concurrently as long as only its clones change.
type rows struct {
	tree    ordered.Map[string, *row]
	indexes []index
	awaited awaitedKeys
	// bytes includes the indexes.
	bytes int64
}

func newRows() rows { return rows{tree: ordered.NewMap[string, *row](treeDegree)} }

// clone takes constant time.
func (rs *rows) clone() rows {
	out := rows{tree: ordered.CopyMap(rs.tree), awaited: rs.awaited.clone(), bytes: rs.bytes}
	for _, x := range rs.indexes {
		out.indexes = append(out.indexes, index{Definition: x.Definition, rows: x.rows.Clone()})
	}
	return out
}

// get returns the row of a key, or nil. The zero rows has none.
func (rs *rows) get(key string) (r *row) {
	if rs.tree != nil {
		r, _ = rs.tree.Get(key)
	}
	return r
}

// set stores a row, or deletes the key if the row is nil.
func (rs *rows) set(key string, r *row) {
	var old *row
	if r == nil {
		old, _ = rs.tree.Delete(key)
	} else {
		old, _ = rs.tree.Set(key, r)
		rs.bytes += r.size(key)
	}
	if old != nil {
		rs.bytes -= old.size(key)
	}
	rs.awaited.update(old.note(), r.note())
	for i := range rs.indexes {
		rs.bytes += rs.indexes[i].update(key, old, r)
	}
}
