package content

// Whether a member that is down may have the last copy of a chunk.
//
// It cannot be asked, so any chunk without a reachable copy might be there. The exceptions come from what
// the others saw while it was up: that it was empty, or that no member had the chunk. They keep that only
// in memory, so a restart errs on the side of caution.

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/ref"
)

// CheckReachable fails unless every chunk of every table has a copy at a member that answers, or was
// missing while all members answered. So a member that is down has no last copy.
func (n *Node) CheckReachable(ctx context.Context) error {
	if err := n.catchUpWithConnected(ctx); err != nil {
		return err
	}
	var chunks []ref.Chunk
	var tables []string // one for each of chunks
	var failure error
	flush := func() {
		if i := n.firstUnreachable(ctx, chunks); i >= 0 {
			failure = fmt.Errorf("some values are on no reachable node (see 'kvnode content check %s')", tables[i])
		}
		chunks, tables = chunks[:0], tables[:0]
	}
	err := n.eachChunk(ctx, "", func(t source.Table, _ string, c ref.Chunk) {
		if failure != nil {
			return
		}
		if chunks, tables = append(chunks, c), append(tables, t.Name); len(chunks) == maxHashes {
			flush()
		}
	})
	flush()
	return cmp.Or(ctx.Err(), failure, err)
}

// firstUnreachable returns the index of a chunk that no member has or knows to be lost, or -1.
func (n *Node) firstUnreachable(ctx context.Context, chunks []ref.Chunk) int {
	members := n.cluster.Members()
	answers := make([]map[ref.Hash]bool, len(members))
	n.cfg.Scheduler.Each(len(members), func(i int) {
		answers[i], _ = n.askHas(ctx, members[i], chunks, true) // a member that fails has no usable copy
	})
	return slices.IndexFunc(chunks, func(c ref.Chunk) bool {
		return !slices.ContainsFunc(answers, func(has map[ref.Hash]bool) bool { return has[c.Hash] })
	})
}

// noteLost records that a repair has asked all members for a chunk in vain.
func (n *Node) noteLost(h ref.Hash) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if int64(len(n.lost)) < n.cfg.Memory.Scale(maxMissing) {
		n.lost[h] = true
	}
}

// noteFound starts a repair, which updates the status, if a lost chunk has been stored again.
func (n *Node) noteFound(h ref.Hash) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.lost[h] {
		delete(n.lost, h)
		n.NoteLoss()
	}
}

// pruneLost keeps only the lost chunks for which isStillMissing is true.
func (n *Node) pruneLost(isStillMissing func(ref.Hash) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	maps.DeleteFunc(n.lost, func(h ref.Hash, _ bool) bool { return !isStillMissing(h) })
}

func (n *Node) isLost(h ref.Hash) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.lost[h]
}

func (n *Node) keepNotingEmptyMembers(ctx context.Context, interval time.Duration) {
	for ctx.Err() == nil {
		n.noteEmptyMembers(ctx)
		_ = n.cfg.Scheduler.Sleep(ctx, interval)
	}
}

// noteEmptyMembers finds the members that have neither slots nor chunks, and so get none until they
// restart. Having no slots is not enough: that is how a member begins to give its chunks away.
func (n *Node) noteEmptyMembers(ctx context.Context) {
	var empty []string
	for _, m := range n.cluster.Members() {
		if m.Slots == source.NoSlots && (n.IsEmpty(m) || n.reportsNoChunks(ctx, m)) {
			empty = append(empty, m.ID)
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.emptyIDs = empty
}

func (n *Node) reportsNoChunks(ctx context.Context, m source.Member) bool {
	out, err := n.call(ctx, m, Request{Op: OpStatus})
	return err == nil && out.Status != nil && out.Status.Error == "" && out.Status.Chunks == 0
}

// IsEmpty reports whether a member is known to have no chunks.
func (n *Node) IsEmpty(m source.Member) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return m.Slots == source.NoSlots && slices.Contains(n.emptyIDs, m.ID)
}
