package engine

import (
	"context"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// A node may begin to serve although members are absent and none has given it data. Those members may have
// collected the records of an edit because this node had it too. If it has lost the edit since, neither side
// would recognize a repetition that it accepts. So a partition that may have lost edits is marked as unsynced. It
// then refuses retries and the writes of devices, until it has caught up with some member.
//
// The mark is in memory. After a restart, Config.DiskIsOutdated stands in for it, until AwaitSynced has returned.

// noteOrigins records, when the node begins to serve, what each partition may lack.
func (b *boot) noteOrigins() {
	hasReadyPeer := slices.ContainsFunc(b.members.sorted, func(p *peer) bool { return p.hello.Ready })
	isAlone := !hasReadyPeer && b.members.isAnyAbsent(b.members.knownActors())
	// An actor registers once it is ready. Otherwise the disk may be that of an interrupted first sync.
	wasMember := slices.ContainsFunc(b.members.former, func(a clock.Actor) bool { return !b.shared.store.catalogue.entry(a).IsEmpty() })
	// A node whose disk still fails has probably served from memory before this start.
	isDiskOutdated := b.shared.cfg.DiskIsOutdated || b.shared.cfg.DiskFails
	for _, p := range b.shared.everyPartition() {
		isBlank := p.isBlank()
		p.update(func(r *replica.Replica) {
			switch {
			case !isAlone:
				// The first sync has brought what the partition lacked.
			case !p.threeWay.Load():
				// Only edits can count twice.
			case p.isJustLoaded && (isDiskOutdated || !p.isIntact):
				// The node has had an edit only in memory, or in a part of the disk that it cannot read.
				r.SetOutdated()
				p.isIntact = false
			case isBlank:
				// The keys that the node creates now may have a history elsewhere.
				r.Edits().SetUnsynced(true)
				// A member that restarts alone from its disk has lost nothing of a partition that was never written,
				// and still accepts pushes. After an interrupted first sync, a blank partition may lack the receipts of
				// earlier attempts.
				p.isIntact = p.isIntact && wasMember
			}
			p.isJustLoaded = false
			if !p.isIntact {
				// What comes from the members includes the writes of actors that this node has never heard of.
				r.Edits().NoteUnknownAuthors()
			}
		})
	}
}

func (p *partition) mayLackReceiptsLocked() bool { return p.rep.Edits().IsUnsynced() && !p.isIntact }

func (p *partition) mayLackReceipts() (may bool) {
	p.view(func(*replica.Replica) { may = p.mayLackReceiptsLocked() })
	return may
}

// AwaitSynced waits until the node serves, has made up for whatever it lacked at its start, and has all of
// that on its disk. The next process then need not set Config.DiskIsOutdated.
func (e *Engine) AwaitSynced(ctx context.Context) error {
	check := syncedCheck{done: make(chan struct{}, 1)}
	for {
		e.post(check)
		select {
		case <-check.done:
			return nil
		case <-time.After(storagePoll):
		case <-ctx.Done():
			return ctx.Err()
		case <-e.ctx.Done():
			return kv.ErrClosed
		}
	}
}

// syncedCheck is the input of AwaitSynced. It answers only if the wait is over.
type syncedCheck struct{ done chan struct{} }

func (q syncedCheck) apply(c *Core) {
	servesFromDisk := c.boot.ready && c.shared.store.hasDisk()
	if !servesFromDisk || slices.ContainsFunc(c.shared.everyPartition(), (*partition).mayLackReceipts) {
		return
	}
	c.persister.whenDurable(func(failed error) {
		if failed == nil && len(q.done) == 0 { // only the step sends
			q.done <- struct{}{}
		}
	})
}
