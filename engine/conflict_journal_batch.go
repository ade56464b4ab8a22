package engine

import (
	"log/slog"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine/replica"
)

// Journaling conflicts in batches.
//
// The end of a network split can bring many more conflicts than the journal holds, so most entries would be
// evicted before anybody has looked at them. The conflicts of a transfer therefore wait in a compact form,
// and become entries when the journal is next used. A batch that newer ones would evict is dropped instead.

// minJournalBatch is the number of changed keys from which their conflicts are journaled as a batch.
const minJournalBatch = 64

// noticedConflict is what the journal needs to know of a conflict that this node has found.
type noticedConflict struct {
	key, merger string
	versions    []replica.Version // canonical order
	origin      origin
}

// entry returns the journal entry, without its versions.
func (n *noticedConflict) entry(t *table, now time.Time) Conflict {
	return withOrigin(Conflict{
		ID: conflictID(t.name, t.epoch, n.key, siblingsHash(n.versions)), Table: t.name, Key: n.key,
		Merger: n.merger, Time: now.UTC(), Type: t.conflictType(n.versions),
	}, n.origin)
}

// conflictBatch is the conflicts that were found in a table at one time.
type conflictBatch struct {
	t         *table
	time      time.Time
	conflicts []noticedConflict
	bytes     int // of their values
}

// add takes ownership of the conflict's versions.
func (b *conflictBatch) add(n noticedConflict) {
	for i := range n.versions {
		n.versions[i].Past = nil
		b.bytes += len(n.versions[i].Value)
	}
	if base := n.origin.given(); base != nil {
		b.bytes += len(base.Value)
	}
	b.conflicts = append(b.conflicts, n)
}

// noticeTransferred is outgoing.changed for the keys that a transfer has just changed. Their siblings are
// new to this node, so each conflict is reported without asking the journal.
func (r *repairs) noticeTransferred(p *partition, keys []string) {
	t, err := r.store.tableAt(p.id.Table, p.id.Epoch)
	if len(keys) < minJournalBatch || p == r.store.catalogue || err != nil {
		r.outgoing.changed(p, keys)
		return
	}
	c, batch := r.outgoing.conflicts, conflictBatch{t: t, time: r.now, conflicts: make([]noticedConflict, 0, len(keys))}
	c.findConflicts(t, keys, batch.add)
	if len(batch.conflicts) < len(keys)/2 {
		batch.conflicts = slices.Clone(batch.conflicts) // or a small batch would retain much room
	}
	c.journal.noteBatch(batch)
	for i := range batch.conflicts {
		c.announceConflict(t, &batch.conflicts[i], true)
	}
}

// announceConflict queues a conflict that is in the journal, and reports it if it is new there.
func (c *conflictManager) announceConflict(t *table, n *noticedConflict, isNew bool) {
	if isNew {
		c.report(Event{Kind: EventConflict, Table: t.name, Key: n.key, Attrs: []slog.Attr{slog.Int("siblings", len(n.versions))}})
	}
	if !c.isRescanDue() {
		c.enqueue(tableKey{t.name, t.epoch, n.key})
	}
}

// noteBatch records conflicts. They must not be modified afterwards.
func (j *journal) noteBatch(b conflictBatch) {
	if len(b.conflicts) == 0 {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.batches, j.numBatched, j.batchedBytes = append(j.batches, b), j.numBatched+len(b.conflicts), j.batchedBytes+b.bytes
	for oldest := j.batches[0]; j.numBatched-len(oldest.conflicts) >= maxJournal; oldest = j.batches[0] {
		j.numBatched, j.batchedBytes = j.numBatched-len(oldest.conflicts), j.batchedBytes-oldest.bytes
		j.batches = slices.Delete(j.batches, 0, 1)
	}
	j.boundBatchesLocked()
}

// boundBatchesLocked keeps the entries and the batches together within the limit of bytes.
func (j *journal) boundBatchesLocked() {
	if j.bytes+j.batchedBytes > j.limit {
		j.enterBatchesLocked()
	}
}

// lockEntries locks the journal for a caller that reads or changes its entries.
func (j *journal) lockEntries() {
	j.mu.Lock()
	j.enterBatchesLocked()
}

func (j *journal) enterBatchesLocked() {
	for _, b := range j.batches {
		for i := range b.conflicts {
			n := &b.conflicts[i]
			j.noteLocked(b.t.epoch, b.t.shown(n.versions), new(n.entry(b.t, b.time)))
		}
	}
	j.batches, j.numBatched, j.batchedBytes = nil, 0, 0
}
