package content

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/features/content/chunkstore"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/kv"
)

// Put is an open put of one or more values. Its user takes three steps, and then calls Close:
//
//  1. Store the chunks, with Upload, Add or Reuse. After an error no key has changed, and what was
//     stored is garbage.
//  2. Write the references to the table.
//  3. Confirm. Only then may the put be acknowledged.
//
// Every write of a reference takes these steps, even one that only changes its expiry time. It
// could otherwise revive a reference whose chunks have just been deleted.
type Put struct {
	node  *Node
	table source.Table
	level kv.AckLevel

	mu sync.Mutex // guards the fields below
	// needed has the open chunks, and how many confirmations each needs.
	needed map[ref.Hash]int
	placed map[ref.Chunk][]*member // the members that stored each chunk
	stored map[string][]ref.Hash   // by member name
}

// Begin opens a put.
func (n *Node) Begin(table source.Table, level kv.AckLevel) *Put {
	return &Put{
		node: n, table: table, level: level,
		needed: map[ref.Hash]int{}, placed: map[ref.Chunk][]*member{}, stored: map[string][]ref.Hash{},
	}
}

// Close ends the put, whatever its outcome.
func (p *Put) Close() {
	n := p.node
	n.mu.Lock()
	defer n.mu.Unlock()
	for h := range p.needed {
		if n.open[h]--; n.open[h] == 0 {
			delete(n.open, h)
		}
	}
	clear(p.needed)
}

// Pin lists a chunk as open, so that collections that start before Close leave it alone.
func (p *Put) Pin(h ref.Hash) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, isOpen := p.needed[h]; isOpen {
		return
	}
	p.needed[h] = 0
	p.node.mu.Lock()
	defer p.node.mu.Unlock()
	p.node.open[h]++
}

// Reuse stores the chunks of an existing reference. Holders that lack one get it from any member.
func (p *Put) Reuse(ctx context.Context, r ref.Reference) error {
	return p.node.eachInFlight(r, func(i int) error { return p.Add(ctx, r.Chunk(i), nil) })
}

// Add stores one chunk at its holders. It replaces a holder that fails by the next member in the
// chunk's order. If data is nil, it is fetched if necessary. Add is safe for concurrent use.
func (p *Put) Add(ctx context.Context, c ref.Chunk, data []byte) error {
	p.Pin(c.Hash)
	if p.isPlaced(c) {
		return nil
	}
	order := p.node.layout().order(nil, c)
	holders := order[:numHolders(order, p.table.Copies)]
	if err := p.checkRemoteHolders(c, holders); err != nil {
		return err
	}
	needed := neededAt(p.level, len(holders))
	stored, failures := p.node.storeInOrder(ctx, c, data, order, max(p.table.Copies, needed))
	switch {
	case len(stored) < needed:
		return cmp.Or(ctx.Err(), refusal(c, len(stored), needed, failures))
	case p.level == kv.AckRemote && !spansSites(stored):
		return cmp.Or(ctx.Err(), remoteRefusal(failures[0]))
	}
	p.noteStored(c, needed, stored)
	return ctx.Err()
}

// storeInOrder stores a chunk at the first members of its order that accept it. It modifies order.
func (n *Node) storeInOrder(ctx context.Context, c ref.Chunk, data []byte, order []*member, copies int) (stored []*member, failures []error) {
	request := Request{Op: OpStore, Hashes: []ref.Hash{c.Hash}, Size: c.Size, Data: data}
	load := sync.OnceValues(func() ([]byte, error) { return n.Fetch(ctx, c) })
	for len(order) > 0 && len(stored) < copies {
		errs := make([]error, numHolders(order, copies-len(stored)))
		n.cfg.Scheduler.Each(len(errs), func(i int) { errs[i] = n.storeAt(ctx, order[i].Member, request, load) })
		for i, err := range errs {
			if err != nil {
				failures = append(failures, err)
			} else {
				stored = append(stored, order[i])
			}
		}
		order = spread(order[len(errs):], stored)
	}
	return stored, failures
}

// neededAt returns how many copies of a chunk a level requires.
func neededAt(level kv.AckLevel, holders int) int {
	switch {
	case level == kv.AckOne && holders > 1:
		return 2
	case level == kv.AckQuorum, level == kv.AckRemote:
		return holders/2 + 1
	}
	return 1
}

// refusal explains why a chunk could not be stored often enough.
func refusal(c ref.Chunk, stored, needed int, failures []error) error {
	if len(failures) == 0 {
		return fmt.Errorf("%w: no member holds slot %d: start one whose --slots include it", kv.ErrNoQuorum, c.Slot)
	}
	for _, err := range failures {
		switch {
		case errors.Is(err, kv.ErrContentLost), errors.Is(err, kv.ErrContentUnavailable):
			return err
		case errors.Is(err, errMemoryFull):
			return fmt.Errorf("%w (%s): delete values and wait for the next collection, or raise --max-memory", kv.ErrMemoryFull, err.Error())
		case errors.Is(err, chunkstore.ErrFull):
			return fmt.Errorf("%w (%s): delete values and wait for the next collection, or add room with another node or a larger --content-max-bytes",
				kv.ErrDiskFull, err.Error())
		}
	}
	return fmt.Errorf("%w: a chunk was stored on %d nodes and needs %d (%s): see 'kvnode content status'",
		kv.ErrNoQuorum, stored, needed, failures[0].Error())
}

func (p *Put) isPlaced(c ref.Chunk) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.placed[c]) > 0
}

func (p *Put) noteStored(c ref.Chunk, needed int, members []*member) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.placed[c], p.needed[c.Hash] = members, max(p.needed[c.Hash], needed)
	for _, m := range members {
		p.stored[m.Name] = append(p.stored[m.Name], c.Hash)
	}
}

// Confirm has the holders confirm their chunks together with the writes of the keys. It returns the
// lowest number of confirmed copies of any chunk, or 0 if there are no chunks. The error wraps
// kv.ErrNotAcknowledged.
func (p *Put) Confirm(ctx context.Context, keys ...string) (copies int, err error) {
	if len(p.stored) == 0 {
		return 0, nil
	}
	request := Request{Op: OpConfirm, Position: p.node.cluster.Position(p.table.Name, keys)}
	counts, failure := p.node.count(ctx, request, p.stored)
	p.notifyOtherHolders(ctx, request)
	copies = len(p.stored)
	isEnough := failure == nil || p.level != kv.AckAll
	for h, needed := range p.needed {
		copies, isEnough = min(copies, counts[h].copies), isEnough && counts[h].satisfies(p.level, needed)
	}
	if isEnough {
		return copies, nil
	}
	const text = "not acknowledged: the key was written, but too few nodes confirmed its chunks (%v): put the value again"
	return copies, reword.As(fmt.Sprintf(text, cmp.Or(failure, errHolderLost)), kv.ErrNotAcknowledged)
}

// notifyOtherHolders sends a confirm request to the holders that did not store a chunk, so that
// they repair at once. One that came up during the upload has found no reference to it yet.
func (p *Put) notifyOtherHolders(ctx context.Context, confirm Request) {
	l, lacking := p.node.layout(), map[string][]ref.Hash{}
	var holders []*member
	for c, stored := range p.placed {
		holders = l.holders(holders, c, p.table.Copies)
		for _, m := range holders {
			if m.IsConnected && !slices.ContainsFunc(stored, func(s *member) bool { return s.Name == m.Name }) {
				lacking[m.Name] = append(lacking[m.Name], c.Hash)
			}
		}
	}
	if len(lacking) > 0 {
		_, _ = p.node.count(ctx, confirm, lacking) // the put does not rely on them
	}
}

var errHolderLost = errors.New("a node went down or lost a chunk")

// tally counts the members that have confirmed a chunk. site is that of the last one.
type tally struct {
	copies     int
	site       string
	spansSites bool
}

func (t tally) with(m source.Member) tally {
	return tally{copies: t.copies + 1, site: m.Site, spansSites: t.spansSites || t.copies > 0 && t.site != m.Site}
}

// satisfies reports whether a chunk has the confirmations that it needs. One that is only pinned needs none.
func (t tally) satisfies(level kv.AckLevel, needed int) bool {
	return t.copies >= needed && (level != kv.AckRemote || needed == 0 || t.spansSites)
}

// count asks each named member about its chunks, and counts the answers yes by chunk. It also
// returns an error if some member failed or answered no, unless it is down, unready or leaving.
func (n *Node) count(ctx context.Context, r Request, chunks map[string][]ref.Hash) (counts map[ref.Hash]tally, failure error) {
	members := slices.DeleteFunc(n.cluster.Members(), func(m source.Member) bool { return len(chunks[m.Name]) == 0 })
	answers, errs := make([][]ref.Hash, len(members)), make([]error, len(members))
	n.cfg.Scheduler.Each(len(members), func(i int) {
		own := r
		own.Hashes = slices.Compact(slices.SortedFunc(slices.Values(chunks[members[i].Name]), ref.Hash.Compare))
		answers[i], errs[i] = n.ask(ctx, members[i], own)
		if errs[i] == nil && len(answers[i]) < len(own.Hashes) {
			errs[i] = fmt.Errorf("node %s: it has lost a chunk", members[i].Name)
		}
	})
	counts = map[ref.Hash]tally{}
	for i, yes := range answers {
		for _, h := range yes {
			counts[h] = counts[h].with(members[i])
		}
		if members[i].IsReady && !errors.Is(errs[i], ErrDown) && !errors.Is(errs[i], errLeaving) {
			failure = cmp.Or(failure, errs[i])
		}
	}
	return counts, failure
}

// sortedHashes returns the keys of a map in a fixed order, which keeps simulations deterministic.
func sortedHashes[V any](m map[ref.Hash]V) []ref.Hash {
	return slices.SortedFunc(maps.Keys(m), ref.Hash.Compare)
}
