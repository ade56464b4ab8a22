package shard

// Receiving and installing a snapshot.
//
// Incoming rows are staged under a separate prefix, so the old state remains valid until the whole
// snapshot has arrived. The rows are then moved into place, and the replica restarts from its disk,
// as after a crash. The Raft library is bypassed, because it would reject a snapshot of entries
// that it already has, which is exactly what a replica with a wrong state needs.
//
// A snapshot may be far larger than memory, so it is installed in many batches. The first batch is
// the commit point: it clears the old state, and makes the snapshot's index the base of the log.
// Every batch, including the first, moves some staged rows to their real keys and deletes the
// staged copies. The state's head row moves last. After a crash, the disk therefore shows how far
// the install got:
//
//	head row in place     the state is complete; any staged rows are left over, and are dropped
//	head row only staged  the install is committed, and resumes without help from other members
//
// From the first batch to the last, the replica neither votes nor stores entries.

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

// install commits the replica to a snapshot whose chunks are all staged.
func (v *snapshotReceiver) install(k *chunk) {
	r, disk := v.r, v.r.host.Disc
	if view := r.View(); view != nil { // the replica retains this view, and serves local reads from it meanwhile
		view.Close()
	}
	r.pause()
	for _, e := range extentsOf(r.state.prefix, k.keys, 0) {
		disk.Queue(store.Op{Kind: store.Clear, Key: e.from, To: e.to})
	}
	if k.transfer.term > r.log.term {
		r.log.term, r.log.vote = k.transfer.term, 0
	}
	if r.hasForked {
		r.log.discard()
	}
	r.log.id, r.log.hasDiverged, r.hasForked = v.last.to, false, false
	r.log.beginAfter(k.at)
	v.beginMoving()
	v.move()
}

// resume continues an install that a crash interrupted, and reports whether there was one.
func (v *snapshotReceiver) resume() bool {
	r, head := v.r, v.r.state.prefix+headRow
	if row, err := r.host.Disc.Get(head); row != nil || err != nil {
		return false
	}
	if row, err := r.host.Disc.Get(v.staging() + head); row == nil && err == nil {
		return false
	}
	v.beginMoving()
	if err := r.log.load(r.host.Now.Mono); err != nil {
		r.stop(err)
	}
	return true
}

func (v *snapshotReceiver) beginMoving() {
	head := v.staging() + v.r.state.prefix + headRow
	v.unmoved = []extent{{v.staging(), head}, {head + "\x00", v.staging() + prefixEnd}, {head, head + "\x00"}}
	v.has, v.total, v.isInstalling = nil, 0, true
}

// move queues the next batch of the install, which is about the size of the sender's window.
func (v *snapshotReceiver) move() {
	disk, staging := v.r.host.Disc, v.staging()
	for room := window * v.r.chunkBytes(); room > 0 && len(v.unmoved) > 0; {
		moved := v.unmoved[0]
		disk.Fail(disk.Scan(moved.from, moved.to, store.Ascending, func(key string, value []byte) bool {
			disk.Queue(store.Op{Key: key[len(staging):], Value: value})
			if room -= len(key) + len(value); room <= 0 {
				moved.to = key + "\x00"
			}
			return room > 0
		}))
		disk.Queue(store.Op{Kind: store.Clear, Key: moved.from, To: moved.to})
		if v.unmoved[0].from = moved.to; moved.to == v.unmoved[0].to {
			v.unmoved = v.unmoved[1:]
		}
	}
	v.written = disk.Sync()
}

// finish restarts the replica from the state that is now complete on disk.
func (v *snapshotReceiver) finish() {
	v.isInstalling = false
	if v.r.start(); v.r.err != nil {
		return
	}
	v.r.emit(Installed, nil)
	if v.last.chunk != nil { // after a crash, the sender finds out when it resends a chunk
		v.acknowledge(&v.last, 0, 0)
	}
}

// dropStaged deletes all staged rows except those of installs in progress. The replicas must be
// sorted by shard.
func dropStaged(disk *store.Buffer, replicas []*Replica) {
	rest := clearing(stagedRows)
	for _, r := range replicas {
		if v := &r.receiver; v.isInstalling {
			disk.Queue(store.Op{Kind: store.Clear, Key: rest.Key, To: v.staging()})
			rest.Key = v.staging() + prefixEnd
		}
	}
	disk.Queue(rest)
}
