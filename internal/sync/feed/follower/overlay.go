package follower

import (
	"slices"

	"github.com/kvnode/kvnode/internal/base/ordered"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// pendingRow is the immutable form of a Pending.
type pendingRow struct {
	row     *row   // nil for a delete
	context string // of a delete; a write that has expired reads without one
	// delivery is that of this write or, with isEarlier, of the one before it. It is zero if neither is delivered.
	delivery  push.Delivery
	isEarlier bool
	// exported is the row of that delivered write.
	exported *row
}

func newPendingRow(p *Pending) *pendingRow {
	r := &pendingRow{row: p.row(true)}
	if r.row == nil {
		r.context = p.Entry.Context
	}
	switch {
	case p.Delivery != nil:
		r.delivery, r.exported = *p.Delivery, p.row(false)
	case p.Earlier != nil:
		r.delivery, r.exported, r.isEarlier = *p.Earlier.Delivery, p.Earlier.row(false), true
	}
	return r
}

func (p *Pending) row(isPending bool) *row {
	e := kv.Entry{
		Value: p.Entry.Value, Deleted: p.Entry.Deleted, Context: p.Entry.Context,
		Expires: p.Entry.Expires, Persistent: p.Entry.Persistent, Siblings: make([]kv.Version, 1),
	}
	copy(e.Siblings, p.Entry.Siblings)
	r := newRow(&e)
	if r == nil {
		return nil
	}
	if r.isPending = isPending; p.Entry.TTL > 0 {
		r.whole = new(r.entry(p.Key))
		r.whole.TTL = p.Entry.TTL
	}
	return r
}

// confirmed returns what is left once the copy has the delivered write, or nil.
func (p *pendingRow) confirmed() *pendingRow {
	if !p.isEarlier {
		return nil
	}
	return &pendingRow{row: p.row, context: p.context}
}

// overlay has the pending writes of one table. They belong to its name, and outlast its copies.
type overlay struct {
	pending ordered.Map[string, *pendingRow]
	// rows is the copy with the pending writes in it, exported the copy with only the delivered ones, and shown
	// the last table that was made of them. All are zero while there is no copy.
	rows, exported rows
	shown          *table
}

// ShowPending changes what a device shows over its copy.
func (m *Machine) ShowPending(all []Pending) {
	d := m.device
	for i := range all {
		p := &all[i]
		var next *pendingRow
		if p.Entry != nil {
			next = newPendingRow(p)
		}
		if next != nil && d.deliveries.isConfirmed[next.delivery] {
			next = next.confirmed()
		}
		d.setPending(p.Table, p.Key, next)
	}
	m.isChanged = true
}

func (d *device) pendingAt(table, key string) (p *pendingRow) {
	if o := d.overlays[table]; o != nil {
		p, _ = o.pending.Get(key)
	}
	return p
}

// setPending shows a pending write, or the copy if next is nil.
func (d *device) setPending(table, key string, next *pendingRow) {
	old, o := d.pendingAt(table, key), d.overlays[table]
	switch {
	case next == nil && old == nil:
		return
	case next == nil && o.pending.Len() == 1:
		delete(d.overlays, table)
	case next == nil:
		o.pending.Delete(key)
	case o == nil:
		o = &overlay{pending: ordered.NewMap[string, *pendingRow](treeDegree)}
		d.overlays[table] = o
		fallthrough
	default:
		o.pending.Set(key, next)
	}
	d.deliveries.replace(old.delivered(), next.delivered())
	d.touch(table).keys[key] = struct{}{}
}

func (p *pendingRow) delivered() push.Delivery {
	if p == nil {
		return push.Delivery{}
	}
	return p.delivery
}

// show returns a table with the pending writes over it, or nil if it has no copy that could have them.
// touched is what has changed since the last call, in the copy or among the pending writes.
func (o *overlay) show(copied *table, touched *touchedKeys) *table {
	if !copied.hasCopy() || copied.isStrong() || copied.traits.Has(kinds.ManyValues) {
		o.rows, o.exported, o.shown = rows{}, rows{}, nil
		return nil
	}
	next := *copied
	next.exported = new(*copied)
	switch {
	case o.shown == nil, touched != nil && touched.isReplaced, !slices.Equal(o.shown.indexes, copied.indexes):
		o.rows, o.exported = copied.rows.clone(), copied.rows.clone()
		ordered.ScanMap(o.pending, func(key string, _ *pendingRow) bool {
			o.update(copied, key)
			return true
		})
	case touched != nil:
		for key := range touched.keys {
			o.update(copied, key)
		}
	default:
		next.rows, next.exported.rows, next.pending = o.shown.rows, o.shown.exported.rows, o.shown.pending
		return &next
	}
	next.rows, next.exported.rows = o.rows.clone(), o.exported.clone()
	next.pending, o.shown = ordered.CopyMap(o.pending), &next
	return o.shown
}

func (o *overlay) update(copied *table, key string) {
	shown := copied.rows.get(key)
	exported := shown
	p, isPending := o.pending.Get(key)
	if isPending {
		shown = p.row
	}
	// The device never sends a delivered write again, so an export without it would lose it.
	if p.delivered() != (push.Delivery{}) {
		exported = p.exported
	}
	o.rows.set(key, shown)
	if o.exported.get(key) != exported {
		o.exported.set(key, exported)
	}
}

// absent returns the entry of a key that reads do not find.
func (t *table) absent(key string) kv.Entry {
	if t.pending != nil {
		if p, isPending := t.pending.Get(key); isPending {
			return kv.Entry{Key: key, Deleted: true, Pending: true, Context: p.context}
		}
	}
	return kv.Entry{Key: key, Deleted: true}
}
