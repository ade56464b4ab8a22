package shard

import (
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/strong/store"
)

// transferTimeout is after how long the rows of a snapshot are dropped of which nothing more arrives.
const transferTimeout = time.Minute

// snapshotReceiver takes snapshots. Their rows are staged beside the state and then moved into its place, see
// install, and the replica starts from its disk as after a crash. Raft is not asked, since it would refuse
// a snapshot of entries that it has, which is just what a replica with a wrong state needs.
type snapshotReceiver struct {
	r *Replica
	// last is the latest chunk of the latest transfer, without its rows.
	last  Message
	heard time.Duration
	// has are the chunks that are staged, of total; nil when no transfer is under way.
	has   map[uint64]bool
	total int
	// written is when they are on disk, or with isInstalling when the last batch of the install is.
	written      store.Ticket
	isInstalling bool
	// unmoved are the staged rows that the install has yet to move, in the order in which it does.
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

// fits reports whether all rows are the shard's.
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
	if len(v.has) != v.total { // the chunk that completes it is sent again until all is in place
		v.acknowledge(m, k.number, v.written)
	}
}

func (v *snapshotReceiver) acknowledge(m *Message, number uint64, after store.Ticket) {
	v.r.sendAfter(after, Message{from: m.to, to: m.from, kind: ackMessage, ack: &chunkAck{m.chunk.transfer, number}})
}

// advance does what has waited for the disc. Raft has nothing ready.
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
