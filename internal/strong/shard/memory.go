package shard

// What a replica keeps in memory. None of these sizes affects the outcome of a request, so they may
// differ between nodes.

// slotBytes is the memory of an entry that is not cached.
const slotBytes = 40

// scale returns a budget of the host at its memory limit, but no less than least.
func (h *Host) scale(full, least int) int {
	return int(h.Memory.ScaleDownTo(int64(full), int64(least)))
}

func (h *Host) uncommittedBytes() int { return h.scale(maxUncommittedBytes, maxValueBytes) }

// queueBytes bounds a leader's proposals. Dropping one costs its client a long wait, so the smallest
// queue still has room for one of the largest from each of a few nodes.
func (h *Host) queueBytes() int { return h.scale(maxUncommittedBytes, 4*maxValueBytes) }

// MemoryBytes estimates the replica's caches and queues.
func (r *Replica) MemoryBytes() int {
	bytes := r.log.cached + len(r.log.slots)*slotBytes + r.state.cache.Bytes()
	if r.leading == nil {
		return bytes
	}
	if t := r.leading.sender.current; t != nil {
		bytes += t.unconfirmedBytes()
	}
	return bytes + cap(r.leading.queue)
}

func (t *transfer) unconfirmedBytes() (bytes int) {
	for _, k := range t.unconfirmed {
		bytes += k.size()
	}
	return bytes
}

// hasRoom reports whether a transfer may read another chunk. A chunk with a large value is far larger
// than Tuning.ChunkBytes.
func (s *snapshotSender) hasRoom(t *transfer) bool {
	return len(t.unconfirmed) < window && t.unconfirmedBytes() < s.r.host.scale(window*MaxBytes*2, maxValueBytes/2)
}
