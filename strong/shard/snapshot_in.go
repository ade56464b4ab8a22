package shard

import (
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/strong/store"
)

// transferTimeout is how long the staged rows of a stalled transfer are kept.
const transferTimeout = time.Minute

// snapshotReceiver receives and installs snapshots.
type snapshotReceiver struct {
	r *Replica
	// last is the latest chunk of the latest transfer, without its rows.
	last  Message
	heard time.Duration
	// has is the set of staged chunks, or nil if no transfer is in progress. total is the number of
	// chunks, once the last one has arrived.
	has   map[uint64]bool
	total int
	// written is the ticket for the staged chunks or, if isInstalling, for the latest batch of the
	// install.
	written      store.Ticket
	isInstalling bool
	// unmoved are the ranges of staged rows that the install has yet to move, in order.
	unmoved []extent
}

func (v *snapshotReceiver) staging() string { return v.r.log.group.Shard.rows(stagedRows) }

func (v *snapshotReceiver) receive(m *Message) {
	if err := checkRelease(m.chunk.release, v.r.host.release()); err != nil {
		panic(halt{fmt.Errorf("snapshot: %w", err)})
	}
	order := 1
	if v.last.chunk != nil {
		order = m.chunk.transfer.compare(v.last.chunk.transfer)
	}
	switch {
	case order < 0 || !v.r.log.mayBecome(m.to) || !v.fits(m.chunk):
	case v.isInstalling:
		v.acknowledge(m, stillInstalling, 0)
	case !v.isNeeded(m):
		v.acknowledge(m, 0, v.r.log.synced)
	default:
		if order > 0 || v.has == nil {
			v.drop()
			v.has = map[uint64]bool{}
		}
		v.stage(m)
	}
}

// fits reports whether all rows of the chunk belong to the shard.
func (v *snapshotReceiver) fits(k *chunk) bool {
	extents := extentsOf(v.r.state.prefix, k.keys, 0)
	return !slices.ContainsFunc(k.rows, func(r row) bool {
		return !slices.ContainsFunc(extents, func(e extent) bool { return e.from <= r.key && r.key < e.to })
	})
}

func (v *snapshotReceiver) isNeeded(m *Message) bool {
	r, index := v.r, m.chunk.at.index
	return r.hasForked || index > r.state.applied || index == r.state.applied && (r.log.hasDiverged || m.to > r.log.id)
}

func (v *snapshotReceiver) stage(m *Message) {
	k, disk := *m.chunk, v.r.host.Disc
	if !v.has[k.number] {
		for _, r := range k.rows {
			disk.Queue(store.Op{Key: v.staging() + r.key, Value: r.value})
		}
		v.has[k.number], v.written = true, disk.Sync()
	}
	if k.isLast {
		v.total = int(k.number)
	}
	v.last, v.heard = *m, v.r.host.Now.Mono
	v.last.chunk, k.rows = &k, nil
	if len(v.has) != v.total { // the completing chunk is not acknowledged, so it is resent until the install is done
		v.acknowledge(m, k.number, v.written)
	}
}

func (v *snapshotReceiver) acknowledge(m *Message, number uint64, after store.Ticket) {
	v.r.sendAfter(after, Message{from: m.to, to: m.from, kind: ackMessage, ack: &chunkAck{m.chunk.transfer, number}})
}

// advance takes the next step once the previous batch is written. Raft must have been drained.
func (v *snapshotReceiver) advance() {
	switch {
	case !v.r.host.Disc.IsWritten(v.written):
	case len(v.unmoved) > 0:
		v.move()
	case v.isInstalling:
		v.finish()
	case v.total == 0 || len(v.has) < v.total:
	case v.isNeeded(&v.last):
		v.install(v.last.chunk)
	default:
		v.drop()
	}
}

func (v *snapshotReceiver) tick() {
	if v.has != nil && v.r.host.Now.Mono-v.heard > transferTimeout {
		v.drop()
	}
}

func (v *snapshotReceiver) drop() {
	v.has, v.total = nil, 0
	v.r.host.Disc.Queue(clearing(v.staging()))
}
