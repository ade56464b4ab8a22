package engine

import (
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// A table that moves to a later epoch (catalogue_drop.go) is saved in one batch with the catalogue. Its spilled values
// would not fit into that, so they are written first, in small batches. Until the large one, the partition has the marker
// of a backfill, and the old epoch is still on disk. After a crash the move is therefore repeated.
//
// The node does nothing else meanwhile, which takes about as long as a start.

// spilledMove writes the spilled values of a partition to its successor's scratch file and store.
type spilledMove struct {
	to     *partition
	volume *volume
	prefix []byte
	batch  []DiskChange
	bytes  int
	err    error
}

// newSpilledMove returns nil if the values have to go through memory instead.
func (s *store) newSpilledMove(from, to *table, index int) *spilledMove {
	p, saved := to.parts[index], s.spill.saved.Load()
	var isUnwritten bool
	p.view(func(*replica.Replica) { isUnwritten = p.isNew })
	canWrite := saved != nil && s.hasDisk() && isUnwritten && p.isBlank()
	if !from.hasSpilled() || !to.canSpill() || !canWrite {
		return nil
	}
	s.spill.beginSpilling(to)
	prefix := partitionKey(p.id)
	return &spilledMove{to: p, volume: saved, prefix: prefix, batch: []DiskChange{
		{Key: saved.key(prefix), Until: saved.key(prefixEnd(prefix))},
		{Key: saved.key(stateKey(prefix)), Value: []byte(partialState)},
	}}
}

// renamed is Replica.Renamed. m may be nil.
func (m *spilledMove) renamed(r *replica.Replica, o replica.Options, by Moved) *replica.Replica {
	if m == nil {
		return r.Renamed(o, by.Actor)
	}
	defer m.flush()
	return r.RenamedWith(m.to.spill.values, m.add, o, by.Actor)
}

func (m *spilledMove) add(r *replica.Replica, key string) {
	object := r.KeepKey(key).Object
	m.batch = append(m.batch, DiskChange{Key: m.volume.key(objectKey(m.prefix, key)), Value: object})
	m.bytes += len(object)
	if m.bytes >= backfillBytes {
		m.flush()
	}
	value, mayLeave := r.Spillable(key, 1)
	if !mayLeave {
		return
	}
	if stored, err := m.to.spill.values.store([]replica.Spillable{value}); err == nil {
		r.Spill(&stored[0], isNeverInUse)
	}
}

func (m *spilledMove) flush() {
	write := m.volume.Write
	if d, ok := m.volume.Disk.(interface {
		WriteAhead(changes []DiskChange) error
	}); ok {
		write = d.WriteAhead // a data directory's Write first reads dropped tables, which needs the store's lock
	}
	if m.err == nil && len(m.batch) > 0 {
		m.err = write(m.batch)
	}
	m.batch, m.bytes = nil, 0
}

// finish leaves the written keys out of the next batch, once the successor has its replica. m may be nil.
func (m *spilledMove) finish() {
	if m == nil || m.err != nil {
		return
	}
	m.to.update(func(r *replica.Replica) {
		r.SkipSpilled()
		m.to.isNew = false
	})
}
