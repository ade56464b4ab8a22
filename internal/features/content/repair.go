package content

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/kvnode/kvnode/internal/features/content/chunkstore"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/kv"
)

// NoteLoss says that this node lacks a chunk. [Node.Run] then repairs soon, and until it has, the
// status says so.
func (n *Node) NoteLoss() { n.losses.Add(1) }

// situation is what the result of a repair depends on, besides the references.
type situation struct {
	layout layout
	tables []source.Table
	losses int64
	// hasFault is set while the store as a whole cannot be used.
	hasFault bool
}

func (n *Node) situation() situation {
	return situation{layout: n.layout(), tables: n.cluster.Tables(), losses: n.losses.Load(), hasFault: n.store.Fault() != nil}
}

func (s situation) equals(other situation) bool {
	return slices.Equal(s.layout, other.layout) && slices.Equal(s.tables, other.tables) && s.losses == other.losses && s.hasFault == other.hasFault
}

// Repair fetches the chunks that this node should hold and lacks, as far as connected members have
// them, and updates the status. It deletes nothing, so it needs no particular member.
//
// If this node cannot store a chunk, usually because it is full, it has the next member in the chunk's
// order store it instead.
//
// It fails if the store as a whole cannot be used, or if a connected member did not answer and may have
// more to give. Chunks that no connected member has, or has room for, only count as missing.
func (n *Node) Repair(ctx context.Context) error {
	if err := n.store.Recheck(); err != nil {
		n.alarm("the chunk store cannot be used", err)
		return err
	}
	now := n.situation()
	// After a network split, the other side's references may not have arrived yet.
	catchUpErr := n.catchUpWithConnected(ctx)
	numMissing, err := n.repairRange(ctx, now.layout, 0, 255)
	if err != nil && !errors.Is(err, errMemberFailed) {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.findings.numMissing = numMissing
	err = cmp.Or(catchUpErr, err)
	if err == nil {
		n.findings.repaired = now
	}
	return err
}

func (n *Node) catchUpWithConnected(ctx context.Context) error {
	return n.cluster.CatchUp(ctx, slices.DeleteFunc(n.cluster.Members(), func(m source.Member) bool { return !m.IsConnected || !m.IsReady }))
}

// repairRange repairs the chunks whose hashes start with a byte from first to last, and returns how
// many are still missing. It halves a range in which more are missing than a scan lists.
func (n *Node) repairRange(ctx context.Context, l layout, first, last byte) (numMissing int, err error) {
	v, err := n.takeInventory(ctx, l, func(c ref.Chunk) bool {
		return first <= c.Hash[0] && c.Hash[0] <= last && !n.store.IsIndexedAs(c.Hash, c.Size)
	})
	if err != nil && !errors.Is(err, source.ErrMoving) {
		return 0, err
	}
	n.noteInventory(v)
	n.pruneLost(func(h ref.Hash) bool {
		_, isMissing := v.missing[h]
		return isMissing || h[0] < first || h[0] > last
	})
	if len(v.missing) < v.maxMissing || first == last {
		return n.repairChunks(ctx, l, v.missing)
	}
	middle := first + (last-first)/2
	low, lowErr := n.repairRange(ctx, l, first, middle)
	high, highErr := n.repairRange(ctx, l, middle+1, last)
	return low + high, errors.Join(lowErr, highErr)
}

// repairChunks stores chunks here or else at substitutes, and returns how many still lack a copy.
func (n *Node) repairChunks(ctx context.Context, l layout, chunks map[ref.Hash]heldChunk) (numLeft int, _ error) {
	isRefused, err := n.fetchAll(ctx, chunks)
	if isRefused && ctx.Err() == nil {
		n.storeElsewhere(ctx, l, chunks)
	}
	return len(chunks), cmp.Or(ctx.Err(), err)
}

// fetchAll copies chunks into the local store until it is full, and removes those from the map. It
// reports whether the store has refused any.
func (n *Node) fetchAll(ctx context.Context, chunks map[ref.Hash]heldChunk) (isRefused bool, failure error) {
	for batch := range slices.Chunk(sortedHashes(chunks), ChunksInFlight) {
		errs := make([]error, len(batch))
		n.cfg.Scheduler.Each(len(batch), func(i int) { errs[i] = n.fetchOne(ctx, chunks[batch[i]].Chunk) })
		for i, err := range errs {
			switch {
			case err == nil:
				delete(chunks, batch[i])
			case errors.Is(err, errMemberFailed):
				failure = err
			case errors.Is(err, errNotStored):
				isRefused = true
			}
		}
		if ctx.Err() != nil || errors.Is(errors.Join(errs...), chunkstore.ErrFull) {
			break
		}
	}
	return isRefused, failure
}

// storeElsewhere has other members store the chunks that this node cannot, and removes from the map
// those that then have all their copies. Those members keep them until this node confirms a handoff.
func (n *Node) storeElsewhere(ctx context.Context, l layout, chunks map[ref.Hash]heldChunk) {
	failed := map[*member]error{}
	for hashes := range slices.Chunk(sortedHashes(chunks), maxHashes) {
		batch, has := make([]ref.Chunk, len(hashes)), map[*member]map[ref.Hash]bool{}
		for i, h := range hashes {
			batch[i] = chunks[h].Chunk
		}
		for i := range l {
			copies, err := n.copiesAt(ctx, l[i].Member, batch)
			has[&l[i]], failed[&l[i]] = copies, cmp.Or(failed[&l[i]], err)
		}
		for _, h := range hashes {
			if ctx.Err() == nil && n.completeCopies(ctx, l, chunks[h], has, failed) {
				delete(chunks, h)
			}
		}
	}
}

// completeCopies stores a chunk at other members in its order, and reports whether it then has all its
// copies, in two sites if its holders are. A holder that is down counts as having one until it is replaced.
func (n *Node) completeCopies(ctx context.Context, l layout, c heldChunk, has map[*member]map[ref.Hash]bool, failed map[*member]error) bool {
	order := l.orderWithout(nil, c.Chunk, func(m *member) bool { return m.isReplaced })
	wanted := numHolders(order, c.copies)
	var withCopy, targets []*member
	for i, m := range order {
		switch {
		case has[m][c.Hash], i < wanted && !m.IsConnected:
			withCopy = append(withCopy, m)
		case !m.isSelf && failed[m] == nil:
			targets = append(targets, m)
		}
	}
	n.cfg.Memory.Force(int64(c.Size)) // as in fetchOne
	defer n.cfg.Memory.Release(int64(c.Size))
	fetch := sync.OnceValues(func() ([]byte, error) { return n.Fetch(ctx, c.Chunk) })
	lacksSite := func() bool { return spansSites(order[:wanted]) && !spansSites(withCopy) }
	for ; len(targets) > 0; targets = targets[1:] {
		m := spread(targets, withCopy)[0]
		isUseful := len(withCopy) < wanted || lacksSite() && !hasSite(withCopy, m.Site)
		if isUseful && n.offerTo(ctx, m, c.Chunk, fetch, failed) {
			withCopy = append(withCopy, m)
		}
	}
	return len(withCopy) >= wanted && !lacksSite()
}

// errNotStored means that a chunk was fetched, and the local store has refused it.
var errNotStored = errors.New("store the chunk")

func (n *Node) fetchOne(ctx context.Context, c ref.Chunk) error {
	n.cfg.Memory.Force(int64(c.Size)) // clients must not be able to stall the repair
	defer n.cfg.Memory.Release(int64(c.Size))
	data, err := n.Fetch(ctx, c)
	if errors.Is(err, kv.ErrContentLost) {
		n.noteLost(c.Hash)
	}
	if errors.Is(err, kv.ErrContentLost) || errors.Is(err, errMemberFailed) {
		n.alarm("a chunk cannot be repaired ('kvnode content check TABLE' lists the keys)", err)
	}
	if err != nil {
		return err
	}
	// Waiting here spreads the syncs of a batch, which would together delay those of the tables.
	if err := n.throttle(ctx, len(data)); err != nil {
		return err
	}
	if err := n.ensure(c.Hash, data, false); err != nil {
		return fmt.Errorf("%w: %w", errNotStored, err)
	}
	n.cfg.Counters.RepairedChunks.Add(1)
	n.mu.Lock()
	n.findings.numMissing--
	n.mu.Unlock()
	return nil
}

// scrub reads the chunks whose hashes start with a byte, so that the store finds corrupt ones.
func (n *Node) scrub(ctx context.Context, first byte) {
	var hashes []ref.Hash
	n.store.Each(func(h ref.Hash, _ int32) {
		if h[0] == first {
			hashes = append(hashes, h)
		}
	})
	for _, h := range hashes {
		data, _ := n.store.Read(h) // the store reports damage itself
		n.cfg.Counters.ScrubbedBytes.Add(int64(len(data)))
		if n.throttle(ctx, len(data)) != nil {
			return
		}
	}
}
