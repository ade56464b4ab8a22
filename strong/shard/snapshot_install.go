package shard

import (
	"github.com/kvnode/kvnode/strong/store"
)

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
