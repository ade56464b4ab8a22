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

	"github.com/kvnode/kvnode/internal/strong/store"
)

// transferTimeout is how long the staged rows of a stalled transfer are kept.
const transferTimeout = time.Minute

// snapshotReceiver receives and installs snapshots.
type snapshotReceiver struct {
	r *Replica
	// last is the latest chunk of the latest transfer, without its rows.
	last  Message
	heard time.Duration
	// The map has holds the numbers of the staged chunks, and is nil if no transfer is in progress.
	// total is the number of chunks, once the last one has arrived.
	has   map[uint64]bool
	total int
	// written is the ticket for the staged chunks or, if isInstalling, for the latest batch of the
	// install.
	written      store.Ticket
	isInstalling bool
	// unmoved are the ranges of staged rows that the install has yet to move, in order.
	unmoved []extent
}

func (sr *snapshotReceiver) staging() string { return sr.r.log.group.Shard.rows(stagedRows) }

func (sr *snapshotReceiver) receive(m *Message) {
	if err := checkLevel(m.chunk.level, sr.r.host.level()); err != nil {
		panic(halt{fmt.Errorf("snapshot: %w", err)})
	}
	order := 1
	if sr.last.chunk != nil {
		order = m.chunk.transfer.compare(sr.last.chunk.transfer)
	}
	switch {
	case order < 0 || !sr.r.log.mayBecome(m.to) || !sr.fits(m.chunk):
	case sr.isInstalling:
		sr.acknowledge(m, stillInstalling, 0)
	case !sr.isNeeded(m):
		sr.acknowledge(m, 0, sr.r.log.synced)
	default:
		if order > 0 || sr.has == nil {
			sr.drop()
			sr.has = map[uint64]bool{}
		}
		sr.stage(m)
	}
}

// fits reports whether all rows of the chunk belong to the shard.
func (sr *snapshotReceiver) fits(k *chunk) bool {
	extents := extentsOf(sr.r.state.id, k.keys, 0)
	return !slices.ContainsFunc(k.rows, func(r row) bool {
		return !slices.ContainsFunc(extents, func(e extent) bool { return e.from <= r.key && r.key < e.to })
	})
}

func (sr *snapshotReceiver) isNeeded(m *Message) bool {
	r, index := sr.r, m.chunk.at.index
	return r.hasForked || index > r.state.applied || index == r.state.applied && (r.log.hasDiverged || m.to > r.log.id)
}

func (sr *snapshotReceiver) stage(m *Message) {
	k, disk := *m.chunk, sr.r.host.Disc
	if !sr.has[k.number] {
		for _, r := range k.rows {
			disk.Queue(store.Op{Key: sr.staging() + r.key, Value: r.value})
		}
		sr.has[k.number], sr.written = true, disk.Sync()
	}
	if k.isLast {
		sr.total = int(k.number)
	}
	sr.last, sr.heard = *m, sr.r.host.Now.Mono
	sr.last.chunk, k.rows = &k, nil
	if len(sr.has) != sr.total { // the completing chunk is not acknowledged, so it is resent until the install is done
		sr.acknowledge(m, k.number, sr.written)
	}
}

func (sr *snapshotReceiver) acknowledge(m *Message, number uint64, after store.Ticket) {
	sr.r.sendAfter(after, Message{from: m.to, to: m.from, kind: ackMessage, ack: &chunkAck{m.chunk.transfer, number}})
}

// advance takes the next step once the previous batch is written. Raft must have been drained.
func (sr *snapshotReceiver) advance() {
	switch {
	case !sr.r.host.Disc.IsWritten(sr.written):
	case len(sr.unmoved) > 0:
		sr.move()
	case sr.isInstalling:
		sr.finish()
	case sr.total == 0 || len(sr.has) < sr.total:
	case sr.isNeeded(&sr.last):
		sr.install(sr.last.chunk)
	default:
		sr.drop()
	}
}

func (sr *snapshotReceiver) tick() {
	if sr.has != nil && sr.r.host.Now.Mono-sr.heard > transferTimeout {
		sr.drop()
	}
}

func (sr *snapshotReceiver) drop() {
	sr.has, sr.total = nil, 0
	sr.r.host.Disc.Queue(clearing(sr.staging()))
}

// install commits the replica to a snapshot whose chunks are all staged.
func (sr *snapshotReceiver) install(k *chunk) {
	r, disk := sr.r, sr.r.host.Disc
	if view := r.View(); view != nil { // the replica retains this view, and serves local reads from it meanwhile
		view.Close()
	}
	r.pause()
	for _, e := range extentsOf(r.state.id, k.keys, 0) {
		disk.Queue(store.Op{Kind: store.Clear, Key: e.from, To: e.to})
	}
	if k.transfer.term > r.log.term {
		r.log.term, r.log.vote = k.transfer.term, 0
	}
	if r.hasForked {
		r.log.discard()
	}
	r.log.id, r.log.hasDiverged, r.hasForked = sr.last.to, false, false
	r.log.beginAfter(k.at)
	sr.beginMoving()
	sr.move()
}

// resume continues an install that a crash interrupted, and reports whether there was one.
func (sr *snapshotReceiver) resume() bool {
	r, head := sr.r, sr.r.state.prefix+headRow
	if row, err := r.host.Disc.Get(head); row != nil || err != nil {
		return false
	}
	if row, err := r.host.Disc.Get(sr.staging() + head); row == nil && err == nil {
		return false
	}
	sr.beginMoving()
	if err := r.log.load(r.host.Now.Mono); err != nil {
		r.stop(err)
	}
	return true
}

func (sr *snapshotReceiver) beginMoving() {
	head := sr.staging() + sr.r.state.prefix + headRow
	sr.unmoved = []extent{{sr.staging(), head}, {head + "\x00", sr.staging() + prefixEnd}, {head, head + "\x00"}}
	sr.has, sr.total, sr.isInstalling = nil, 0, true
}

// move queues the next batch of the install, which is about the size of the sender's window.
func (sr *snapshotReceiver) move() {
	disk, staging := sr.r.host.Disc, sr.staging()
	for room := window * sr.r.chunkBytes(); room > 0 && len(sr.unmoved) > 0; {
		moved := sr.unmoved[0]
		disk.Fail(disk.Scan(moved.from, moved.to, store.Ascending, func(key string, value []byte) bool {
			disk.Queue(store.Op{Key: key[len(staging):], Value: value})
			if room -= len(key) + len(value); room <= 0 {
				moved.to = key + "\x00"
			}
			return room > 0
		}))
		disk.Queue(store.Op{Kind: store.Clear, Key: moved.from, To: moved.to})
		if sr.unmoved[0].from = moved.to; moved.to == sr.unmoved[0].to {
			sr.unmoved = sr.unmoved[1:]
		}
	}
	sr.written = disk.Sync()
}

// finish restarts the replica from the state that is now complete on disk.
func (sr *snapshotReceiver) finish() {
	sr.isInstalling = false
	if sr.r.start(); sr.r.err != nil {
		return
	}
	sr.r.emit(Installed, nil)
	if sr.last.chunk != nil { // after a crash, the sender finds out when it resends a chunk
		sr.acknowledge(&sr.last, 0, 0)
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
