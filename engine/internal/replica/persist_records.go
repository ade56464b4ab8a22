package replica

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/internal/base/format/patch"
)

// The records of edits on disk.
//
// Each record is stored under its dot, as a delta with an otherwise empty object. Its value and its base differ
// little from the key's current value, which the disk has anyway. So they are stored as patches against that, and
// the record then depends on the key's object.
//
// Invariant: a batch that writes a key's object also writes or removes all records that depend on it. Most
// records are collected before that. No patch refers to a record, so damage never spreads to a current value.

const (
	// maxRepatched and maxRepatchedBytes bound the records of one key that get new patches when it changes. If
	// there are more, as while a member is down, they are stored whole, and never written again.
	maxRepatched      = 8
	maxRepatchedBytes = 1 << 20
	// repatchBytes is about how many bytes can be stored for the cost of one more change in a batch.
	repatchBytes = 4 << 10
)

// dependentRecords tracks the stored records that depend on their keys' objects.
type dependentRecords struct {
	wereStored bool
	byKey      map[string][]clock.Dot
}

func (d *dependentRecords) add(key string, dot clock.Dot) {
	if d.byKey == nil {
		d.byKey = map[string][]clock.Dot{}
	}
	d.byKey[key] = append(d.byKey[key], dot)
	d.wereStored = true
}

func (d *dependentRecords) remove(key string, dot clock.Dot) {
	if left := slices.DeleteFunc(d.byKey[key], func(other clock.Dot) bool { return other == dot }); len(left) > 0 {
		d.byKey[key] = left
		return
	}
	delete(d.byKey, key)
	if len(d.byKey) == 0 {
		d.byKey = nil // an empty map would keep its memory
	}
}

// HasStoredDependentRecords reports whether the disk may have such a record.
func (r *Replica) HasStoredDependentRecords() bool { return r.dependents.wereStored }

// keepRecords encodes the records that have changed, and those that depend on a dirty key.
func (r *Replica) keepRecords(a *Arena) (out []PersistedObject) {
	mustBeWhole := r.markDependents()
	for _, c := range r.threeWay.edits.TakeChanges() {
		r.dependents.remove(c.Key, c.Dot)
		actor := c.Dot.Actor.Bytes()
		o := PersistedObject{Key: string(binary.BigEndian.AppendUint64(actor[:], c.Dot.Counter))}
		if record, ok := c.Record(); ok {
			o.Object = a.Take(r.appendRecord(a.Room(), c.Key, record, r.storesPatches && !mustBeWhole[c.Dot]))
		}
		out = append(out, o)
	}
	return out
}

// markDependents marks the records that depend on a dirty key as changed. It returns those that get no new patches.
func (r *Replica) markDependents() (mustBeWhole map[clock.Dot]bool) {
	if len(r.dependents.byKey) == 0 {
		return nil
	}
	mustBeWhole = map[clock.Dot]bool{}
	for key := range r.dirty {
		dots := r.dependents.byKey[key]
		if len(dots) == 0 {
			continue
		}
		source := r.storedSource(key)
		areTooMany := source == nil || len(dots) > numRepatched(len(source.Value.Bytes))
		for _, d := range dots {
			r.threeWay.edits.MarkChanged(key, d)
			mustBeWhole[d] = areTooMany
		}
	}
	return mustBeWhole
}

// numRepatched returns for how many records new patches are cheaper than whole values of a size.
func numRepatched(size int) int { return min(maxRepatched, size/repatchBytes, maxRepatchedBytes/size) }

// storedSource returns the version against which a key's records are stored, or nil.
func (r *Replica) storedSource(key string) *merge.Version {
	for _, v := range r.Get(key) {
		if len(v.Value) >= patch.MinBytes {
			return &merge.Version{Dot: v.Dot, Value: merge.Value{Bytes: v.Value}}
		}
	}
	return nil
}

func (r *Replica) appendRecord(b []byte, key string, record merge.Record, mayDepend bool) []byte {
	r.objects.hasMetadata = r.objects.hasMetadata || record.Author != nil
	r.objects.hasWritersOrLastReads = r.objects.hasWritersOrLastReads || merge.HasWritersOrLastRead(record.Author.StoredNotes())
	p := Packed{Key: key, Records: []merge.Record{record}}
	// A long history that moves to a new disk must not be written all at once when its key next changes.
	hasRoom := len(r.dependents.byKey[key]) <= maxRepatched
	isLarge := p.numLargeValues() > 0
	if mayDepend && hasRoom && isLarge {
		p.source = r.storedSource(key)
	}
	if p.source != nil {
		r.dependents.add(key, record.Dot)
	}
	return r.appendForDisk(b, Delta{Objects: []Packed{p}})
}

// currentValues implements Sources for stored records.
type currentValues struct {
	replica *Replica
	wasUsed bool
}

func (c *currentValues) ValueOf(key string, d clock.Dot) []byte {
	c.wasUsed = true
	for _, v := range c.replica.Get(key) {
		if v.Dot == d {
			return v.Value
		}
	}
	return nil
}

// RestoreRecord adds one of [PersistBatch].Records to a replica that [Restore] has just returned. It
// does not retain b.
func (r *Replica) RestoreRecord(b []byte) error {
	sources := currentValues{replica: r}
	d, err := parseDelta(&Buffer{}, b, nil, &sources)
	hasOneEntry := len(d.Objects) == 1 && len(d.Objects[0].Records)+len(d.Objects[0].Receipts) == 1
	if err == nil && !hasOneEntry {
		err = ErrMalformed
	}
	if err != nil {
		return fmt.Errorf("persisted record: %w", err)
	}
	p := d.Objects[0]
	if len(p.Receipts) > 0 {
		r.restoreReceipts(&p)
		return nil
	}
	if sources.wasUsed {
		r.dependents.add(p.Key, p.Records[0].Dot)
	}
	if s, ok := r.Spilled(p.Key); ok { // the record will share the value
		r.Unspill(&s, r.objects.scratch.MustLoad(s))
	}
	r.threeWay.edits.Receive(p.Key, p.Records, nil, appendEditVersions(nil, r.Get(p.Key)))
	r.threeWay.edits.TrackChanges(r.dirty != nil, false)
	return nil
}
