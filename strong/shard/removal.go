package shard

import "github.com/kvnode/kvnode/strong/store"

// maybeDiscard deletes the state and the log of a replica that has applied its own removal, and
// reports whether it did. Nobody needs them: only learners are removed, and a majority that has
// stored the removal knows that the preceding demotion is committed.
//
// The hard state remains as a tombstone. Otherwise a delayed snapshot could revive the old Raft ID
// without the votes that it had cast.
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

// discard deletes all entries and writes the tombstone, in one batch with everything else that is
// queued.
func (l *log) discard() {
	l.cutFrom(l.base.index + 1)
	l.base, l.commit, l.uncached = position{}, 0, 0
	l.sync()
}

// isRemoved reports whether the hard state is a tombstone. The base of a live log is at least 1.
func (b *hardState) isRemoved() bool { return b.id != 0 && b.base.index == 0 }

// mayBecome reports whether the replica may accept a snapshot that is addressed to the Raft ID id.
func (b *hardState) mayBecome(id uint64) bool { return id > b.id || id == b.id && !b.isRemoved() }
