package content

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/ref"
)

// shortGrace is the grace period of a collection that a restore waits for.
const shortGrace = time.Second

var errMembersChanged = errors.New("a member joined, left or restarted during the collection")

// Collect runs one garbage collection of the local store. It is the only code that deletes a chunk,
// and it needs all known members:
//
//  1. Mark the chunks that have no reference, or of which this node is not a holder, as candidates.
//  2. Unmark those that an open put at any member uses.
//  3. Wait for the grace period, which protects running downloads and writes in transit.
//  4. Catch up with all members, which brings the references of the puts that had finished before
//     step 2. Scan again, and unmark the chunks that this node should hold. Then sync the tables,
//     or a crash could bring back a key whose chunks are gone.
//  5. Hand the candidates that still have a reference to their holders, and unmark them unless all
//     of those confirm.
//  6. Delete the remaining candidates.
func (n *Node) Collect(ctx context.Context) error {
	return n.collectAndNote(ctx, n.cfg.Grace, (*inventory).isSurplus)
}

// CollectNow is Collect with a short grace period, and only for the chunks without a reference, since
// a handoff may take long.
func (n *Node) CollectNow(ctx context.Context) error {
	return n.collectAndNote(ctx, min(n.cfg.Grace, shortGrace), (*inventory).isGarbage)
}

// CollectedUntil returns a time such that the chunks which were garbage by then have been deleted.
func (n *Node) CollectedUntil() time.Time { return n.lastFindings().collectedUntil }

func (n *Node) collectAndNote(ctx context.Context, grace time.Duration, isCandidate func(*inventory, ref.Hash) bool) error {
	began := n.cfg.Scheduler.Now()
	err := n.collect(ctx, grace, isCandidate)
	now := n.cfg.Scheduler.Now()
	isAnyDown := slices.ContainsFunc(n.cluster.Members(), func(m source.Member) bool { return !m.IsConnected })
	n.mu.Lock()
	defer n.mu.Unlock()
	n.findings.collectionErr = err
	if err != nil {
		return err
	}
	n.findings.collected = now
	// A node that holds none of the garbage is done at once, while its holders wait for the grace period and all members.
	if !isAnyDown {
		n.findings.collectedUntil = now.Add(-max(now.Sub(began), grace))
	}
	return nil
}

func (n *Node) collect(ctx context.Context, grace time.Duration, isCandidate func(*inventory, ref.Hash) bool) error {
	v, err := n.takeInventory(ctx, n.layout(), func(ref.Chunk) bool { return false })
	if err != nil {
		return err
	}
	n.store.Mark(func(h ref.Hash) bool { return isCandidate(v, h) })
	candidates := n.store.Candidates()
	if len(candidates) == 0 {
		return nil
	}
	if err := n.consultMembers(ctx, candidates, grace); err != nil {
		return err
	}
	if err := n.keepReferenced(ctx, n.store.Candidates()); err != nil {
		return err
	}
	defer n.hasSwept.Store(true)
	for _, h := range candidates {
		freed, err := n.store.Sweep(h)
		if err != nil || ctx.Err() != nil {
			return fmt.Errorf("delete a chunk: %w", errors.Join(err, ctx.Err()))
		}
		n.cfg.Counters.CollectedBytes.Add(freed)
	}
	return nil
}

// consultMembers takes steps 2 and 3, and catches up.
func (n *Node) consultMembers(ctx context.Context, candidates []ref.Hash, grace time.Duration) error {
	members := n.requiredMembers()
	for _, m := range members {
		open, err := n.ask(ctx, m, Request{Op: OpOpenPuts, Hashes: candidates})
		if err != nil {
			return err
		}
		n.unmark(open)
	}
	if err := n.cfg.Scheduler.Sleep(ctx, grace); err != nil {
		return err
	}
	if err := n.cluster.CatchUp(ctx, members); err != nil {
		return err
	}
	// A member that restarted may have lost a version that it had passed to one asked earlier.
	if !slices.EqualFunc(members, n.requiredMembers(), func(a, b source.Member) bool { return a.ID == b.ID }) {
		return errMembersChanged
	}
	return nil
}

// requiredMembers returns the members that a collection must hear from: all, connected or not.
func (n *Node) requiredMembers() []source.Member {
	return n.cluster.Members()
}

// keepReferenced takes the rest of step 4, and step 5. The candidates must be sorted.
func (n *Node) keepReferenced(ctx context.Context, candidates []ref.Hash) error {
	referenced, err := n.destinations(ctx, func(h ref.Hash) bool {
		_, isCandidate := slices.BinarySearchFunc(candidates, h, ref.Hash.Compare)
		return isCandidate
	})
	if err != nil {
		return err
	}
	if err := n.cluster.Sync(ctx); err != nil {
		return err
	}
	n.unmark(n.handOff(ctx, referenced))
	return ctx.Err()
}

func (n *Node) unmark(hashes []ref.Hash) {
	for _, h := range hashes {
		n.store.Keep(h)
	}
}
