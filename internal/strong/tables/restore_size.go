package tables

// How much space tables take, for the plan of a restore.

import (
	"cmp"
	"context"

	"github.com/kvnode/kvnode/internal/model/restoring"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
)

// storedRowBytes is what the store adds to a row.
const storedRowBytes = 32

// footprint is the size of some rows: as they are in memory and in the Raft log, and as a disk stores them.
type footprint struct{ raw, onDisk int64 }

func (f footprint) plus(o footprint) footprint { return footprint{f.raw + o.raw, f.onDisk + o.onDisk} }

// rowMeter adds up the footprint of a table. Keys and index rows are compressed apart, as they are stored.
type rowMeter struct {
	raw             int64
	keys, indexRows restoring.DiskEstimate
}

func (m *rowMeter) add(e shard.Entry) {
	m.raw += int64(storedRowBytes + len(e.Key.Name()) + len(e.Value))
	m.keys.Add(e.Key.Name(), e.Value)
}

func (m *rowMeter) addIndexRows(key string, rows []indexRow) {
	for _, row := range rows {
		m.raw += int64(storedRowBytes + len(row.key.Name()) + len(key))
		m.indexRows.Add(row.key.Name(), []byte(key))
	}
}

func (m *rowMeter) footprint() footprint {
	return footprint{m.raw, m.keys.Bytes() + m.indexRows.Bytes()}
}

// nodeShare returns one node's part of a sharded table. That is nothing while the number of nodes is unknown.
func (s *Store) nodeShare(f footprint) footprint {
	if attached := s.shards.Load(); attached != nil {
		return footprint{attached.cluster.NodeShare(f.raw), attached.cluster.NodeShare(f.onDisk)}
	}
	return footprint{}
}

// measure returns a node's part of some tables, which it reads whole. Shards that cannot be read count as
// empty, because a restore must be able to replace them.
func (s *Store) measure(ctx context.Context, view *shard.View, tables ...record) (sum footprint, err error) {
	for _, t := range tables {
		var m rowMeter
		visit := func(e shard.Entry) bool {
			m.add(e)
			return ctx.Err() == nil
		}
		switch {
		case !t.isLive, t.hasShards() && t.shardsID == 0:
		case t.hasShards():
			_ = s.eachRow(ctx, view, t, visit)
			sum = sum.plus(s.nodeShare(m.footprint()))
		default:
			for _, stored := range t.storage() {
				err = cmp.Or(err, view.Scan(stored.Span(), store.Ascending, visit))
			}
			sum = sum.plus(m.footprint())
		}
	}
	return sum, cmp.Or(err, ctx.Err())
}

// rawBytes returns the raw size of a node's part of some tables, without reading them.
func (s *Store) rawBytes(view *shard.View, tables []record) (bytes int64, _ error) {
	attached := s.shards.Load()
	for _, t := range tables {
		switch {
		case !t.isLive:
		case !t.hasShards():
			for _, stored := range t.storage() {
				size, err := view.Size(stored)
				if err != nil {
					return 0, err
				}
				bytes += size.Bytes + storedRowBytes*size.Keys
			}
		case attached != nil:
			size := attached.cluster.Size(t.shardsID)
			bytes += attached.cluster.NodeShare(size.Bytes + storedRowBytes*size.Keys)
		}
	}
	return bytes, nil
}

// garbageIn returns the dropped tables, which are about to go, and the stagings, which go too unless
// their restores are still running.
func garbageIn(view *shard.View) (dropped, staged []record, _ error) {
	dropped, err := recordsIn(view, droppedTables)
	for i := range dropped {
		dropped[i].isLive = true
	}
	all, unreadable := stagingsIn(view)
	for _, st := range all {
		staged = append(staged, st.record)
	}
	return dropped, staged, cmp.Or(err, unreadable)
}
