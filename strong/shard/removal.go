package shard

import "github.com/kvnode/kvnode/strong/store"

// maybeDiscard deletes the state and the log of a replica that has applied its own removal, and reports
// whether it has. Nobody needs them: a member is removed only as a learner, and a majority that has
// stored the removal knows that the change which took its vote is committed.
//
// The ballot stays as a tombstone. Otherwise a late snapshot could bring the old ID back, without its votes.
func (r *Replica) maybeDiscard() bool {
	if r.state.config.memberAt(r.host.Address.Disc).ID != 0 {
		return false
	}
	r.Close()
	r.receiver.drop()
	for _, e := range extentsOf(r.state.prefix, r.state.keys, 0) {
		r.host.Disc.Queue(store.Op{Kind: store.Clear, Key: e.from, To: e.to})
	}
	r.log.discard()
	r.state = newState(r.host, r.log.group.Shard)
	clear(r.peers)
	r.emit(discarded, nil)
	return true
}

const discarded EventKind = "replica removed and its data deleted"

// discard deletes all entries, and leaves the tombstone in one batch with all else that is queued.
func (l *log) discard() {
	l.cutFrom(l.base.index + 1)
	l.base, l.commit, l.uncached = position{}, 0, 0
	l.sync()
}

// isRemoved reports whether the ballot is a tombstone: every log begins after index 1 or later.
func (b *hardState) isRemoved() bool { return b.id != 0 && b.base.index == 0 }

// mayBecome reports whether the replica may take a snapshot that is addressed to an ID.
func (b *hardState) mayBecome(id uint64) bool { return id > b.id || id == b.id && !b.isRemoved() }
