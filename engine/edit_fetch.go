package engine

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/format/patch"
	"github.com/kvnode/kvnode/kv"
)

// A node that lacks a record, a version that a client has read, or the value of that read, asks all
// connected members. Each answers with its object of the key, the records that the node lacks, and the
// value if it has it.

// askHistoryFrame asks for a key's object with the records of the writes that are not in Clock.
// Number is 0 if no client is waiting.
type askHistoryFrame struct {
	_      struct{} `cbor:",toarray"`
	ID     catalogue.PartitionID
	Number uint64
	Key    []byte
	Clock  []byte
	Base   wantedBase
}

// wantedBase names a value that a client has read: that of a write, or a merged one. Both are zero if
// none is wanted.
type wantedBase struct {
	_        struct{} `cbor:",toarray"`
	Dots     []clock.Dot
	MergedID merge.ID
}

// historyFrame answers an askHistoryFrame.
type historyFrame struct {
	_       struct{} `cbor:",toarray"`
	Objects objectsFrame
	Number  uint64
	HasBase bool
	Base    []byte
}

func baseWanted(w *replica.Write) wantedBase {
	switch e := w.Edit; {
	case e.Read != merge.NoRead && e.Base.Kind != merge.Missing:
		return wantedBase{}
	case e.IsMerged:
		return wantedBase{MergedID: e.MergedID}
	case e.Read != merge.NoRead:
		return wantedBase{Dots: e.Parents}
	case w.Read != nil:
		return wantedBase{Dots: w.Read.Dots()}
	}
	return wantedBase{}
}

// fetchHistory asks the members, and calls isDone after each answer, with the base once one has sent
// it, until that returns true.
func (e *Engine) fetchHistory(ctx context.Context, t *table, key string, want wantedBase, isDone func(base *[]byte) bool) {
	if t.isReplicated() {
		e.awaitFetch(ctx, newHistoryFetch(t, key, want), isDone)
	} else {
		isDone(nil)
	}
}

// fetchRecords is fetchHistory for a reader, who needs no base and waits only for the members in the table's scope.
// It reports whether isComplete has returned true.
func (e *Engine) fetchRecords(ctx context.Context, t *table, key string, isComplete func() bool) bool {
	if !t.isReplicated() {
		return isComplete()
	}
	l := newHistoryFetch(t, key, wantedBase{})
	l.isPerSite = t.isPerSite()
	return e.awaitFetch(ctx, l, func(*[]byte) bool { return isComplete() })
}

func newHistoryFetch(t *table, key string, want wantedBase) *keyFetch {
	return &keyFetch{id: t.partition(key).id, key: key, news: make(chan struct{}, 1), want: want}
}

// awaitFetch is fetchHistory for a replicated table.
func (e *Engine) awaitFetch(ctx context.Context, l *keyFetch, isDone func(base *[]byte) bool) bool {
	e.post(l)
	for more := true; more; {
		select {
		case _, more = <-l.news:
			if isDone(l.base.Load()) {
				return true
			}
		case <-ctx.Done():
			return false
		case <-e.ctx.Done():
			return false
		}
	}
	return false
}

// askHistoryInterval is how often a question is repeated. Often only one member has the base, and a
// write that goes without it can make its key fail.
const askHistoryInterval = 3 * TickInterval

// askHistory sends the question of a client's fetch to the members that have not answered. It asks only
// for the records of writes that have not arrived, which is all that is usually missing.
func (c *conflictManager) askHistory(l *keyFetch) {
	l.asked = c.now
	var known clock.Clock
	if p := c.shared.store.find(l.id); p != nil {
		known = p.clock()
	}
	ask := askHistoryFrame{ID: l.id, Number: l.number, Key: []byte(l.key), Clock: known.AppendBinary(nil), Base: l.want}
	var frame []byte
	switch {
	case l.attempt != nil:
		frame = c.shared.codec.frame(frameAskAttempt, askAttemptFrame{History: ask, Question: *l.attempt})
	case l.needsWholeValues:
		frame = c.shared.codec.frame(frameAskHistory, ask)
	default:
		frame = c.shared.codec.frame(frameAskPatches, ask)
	}
	for _, member := range l.left {
		c.send(member, LaneFast, frame)
	}
}

// askWholeHistory broadcasts a question for all records of a key, or for the rest of a large history.
func (c *conflictManager) askWholeHistory(t *table, key string) {
	p, have := t.partition(key), clock.Clock{}
	p.view(func(r *replica.Replica) { have = r.Edits().Complete(key) })
	c.members.broadcast(c.shared.codec.frame(frameAskHistory, askHistoryFrame{ID: p.id, Key: []byte(key), Clock: have.AppendBinary(nil)}))
}

func (c *conflictManager) onAskHistory(from clock.Actor, f askHistoryFrame) error {
	answer, p, err := c.answerHistory(f, (*replica.Replica).PackHistory)
	if p != nil {
		c.send(from, LaneBulk, c.shared.codec.frame(frameHistory, answer))
	}
	return err
}

// historyPacker packs a key for a member that has the given clock.
type historyPacker func(r *replica.Replica, key string, theirs clock.Clock) replica.Delta

// answerHistory returns the answer to a question, and the partition of its key. That is nil if this node does not answer.
func (c *conflictManager) answerHistory(f askHistoryFrame, pack historyPacker) (historyFrame, *partition, error) {
	theirs, err := c.retirement.parseClock(f.Clock)
	p := c.shared.store.find(f.ID)
	mayServe := err == nil && p != nil && !c.audit.withholds(p)
	if !mayServe {
		return historyFrame{}, nil, err
	}
	answer := historyFrame{Objects: objectsFrame{ID: f.ID, Retirements: c.retirement.digest}, Number: f.Number}
	answer.Base, answer.HasBase = c.shared.store.mergedValues.get(p, f.Base.MergedID)
	var delta replica.Delta
	p.view(func(r *replica.Replica) {
		delta = pack(r, string(f.Key), theirs)
		if len(f.Base.Dots) == 1 {
			v, ok := r.ValueOf(string(f.Key), f.Base.Dots[0])
			answer.Base, answer.HasBase = v.Bytes, ok && v.Kind == merge.Present
		}
	})
	answer.Objects.Delta = delta.WithPatches().AppendBinary(nil)
	return answer, p, nil
}

func (c *conflictManager) onHistory(from clock.Actor, f historyFrame) error {
	_, err := c.applyObjects(from, f.Objects, fromHistoryFetch)
	c.noteHistoryAnswer(from, f)
	return err
}

// noteHistoryAnswer wakes the client that waits for an answer.
func (c *conflictManager) noteHistoryAnswer(from clock.Actor, f historyFrame) {
	c.keyFetches = slices.DeleteFunc(c.keyFetches, func(l *keyFetch) bool {
		if l.number != f.Number {
			return false
		}
		if f.HasBase {
			l.base.Store(&f.Base)
		}
		return l.answered(from)
	})
}

// historyAwaited reports that a reader has been shown a key as unavailable, for lack of a record.
type historyAwaited struct{ id tableKey }

func (e historyAwaited) apply(c *Core) {
	if c.conflicts.bases[e.id] == nil {
		c.conflicts.bases[e.id] = &baseFetch{}
		c.conflicts.enqueue(e.id)
	}
}

// keyFetchTimeout bounds the wait for the peers' answers.
const keyFetchTimeout = time.Second

// keyFetch is a call or a parked frame that waits for the peers' versions and records of its key.
type keyFetch struct {
	id       catalogue.PartitionID
	key      string
	left     []clock.Actor // peers that have not answered yet
	deadline time.Time
	// news signals each answer. It is closed when no more are expected.
	news chan struct{}
	// isPerSite limits the fetch to this node's site.
	isPerSite bool

	// number identifies the answers, and base is set by one that has the wanted value.
	want   wantedBase
	number uint64
	asked  time.Time
	base   atomic.Pointer[[]byte]
	// needsWholeValues is set once an answer had patches that this node could not expand.
	needsWholeValues bool
	// attempt is set if the members are also asked for a repeated write; see edit_repeat.go.
	attempt *attemptQuestion
}

// apply implements Input. It asks the peers.
func (l *keyFetch) apply(c *Core) {
	for _, p := range c.members.sorted {
		if c.isInScope(p, l.isPerSite) {
			l.left = append(l.left, p.actor)
		}
	}
	if len(l.left) == 0 || c.boot.standalone {
		close(l.news)
		return
	}
	c.conflicts.startFetch(l)
}

// maxFetchesForFrames is the number of running fetches from which parked frames start no more. After a long network
// split there can be thousands of such keys, which repair brings faster.
const maxFetchesForFrames = 64

// fetchFrom asks one peer for a key, with the records that this node lacks. It reports false if it has to wait for
// other fetches.
func (c *conflictManager) fetchFrom(p *peer, id catalogue.PartitionID, key string) bool {
	asksSame := func(l *keyFetch) bool { return l.id == id && l.key == key && slices.Contains(l.left, p.actor) }
	if len(c.keyFetches) >= maxFetchesForFrames || slices.ContainsFunc(c.keyFetches, asksSame) {
		return false
	}
	c.startFetch(&keyFetch{id: id, key: key, left: []clock.Actor{p.actor}, news: make(chan struct{}, 1)})
	return true
}

func (c *conflictManager) startFetch(l *keyFetch) {
	l.deadline = c.now.Add(keyFetchTimeout + c.members.answerDelay(l.left...))
	c.keyFetches = append(c.keyFetches, l)
	c.lastFetch++
	l.number = c.lastFetch
	c.askHistory(l)
}

// answered records an answer, and reports whether it was the last one.
func (l *keyFetch) answered(from clock.Actor) (over bool) {
	if l.left = slices.DeleteFunc(l.left, func(a clock.Actor) bool { return a == from }); len(l.left) == 0 {
		close(l.news)
		return true
	}
	select {
	case l.news <- struct{}{}:
	default:
	}
	return false
}

// expireKeyFetches ends the fetches whose deadline has passed, and repeats unanswered questions.
func (c *conflictManager) expireKeyFetches() {
	c.keyFetches = slices.DeleteFunc(c.keyFetches, func(l *keyFetch) bool {
		if c.now.Before(l.deadline) {
			if c.now.Sub(l.asked) >= askHistoryInterval+c.members.answerDelay(l.left...) {
				c.askHistory(l)
			}
			return false
		}
		close(l.news)
		return true
	})
}

// A node that asks for a key's history nearly always has a similar value. If it sends its askHistoryFrame as a
// frameAskPatches, a member answers with patches against a version that is in the question's clock. The node may
// have dropped that version's value since. It then asks again for whole values.

// patchesFrame answers a frameAskPatches.
type patchesFrame struct {
	_       struct{} `cbor:",toarray"`
	History historyFrame
	// BaseSource has one dot if History.Base is a patch against that version.
	BaseSource []clock.Dot
}

func (c *conflictManager) onAskPatches(from clock.Actor, f askHistoryFrame) error {
	var source *merge.Version
	history, p, err := c.answerHistory(f, func(r *replica.Replica, key string, theirs clock.Clock) (d replica.Delta) {
		d, source = r.PackHistoryAsPatches(key, theirs)
		return d
	})
	if p == nil {
		return err
	}
	answer := patchesFrame{History: history}
	if source != nil && len(history.Base) >= patch.MinBytes {
		if base := patch.Make(source.Value.Bytes, history.Base, patch.XXH3); base != nil {
			answer.History.Base, answer.BaseSource = base, []clock.Dot{source.Dot}
		}
	}
	c.send(from, LaneBulk, c.shared.codec.frame(framePatches, answer))
	return nil
}

func (c *conflictManager) onPatches(from clock.Actor, f patchesFrame) error {
	at := slices.IndexFunc(c.keyFetches, func(l *keyFetch) bool { return l.number == f.History.Number })
	if at < 0 { // nobody waits any more
		return c.onHistory(from, f.History)
	}
	l := c.keyFetches[at]
	isExpanded := c.expandBase(l, &f) // first, because the objects may replace the source
	missingSources, err := c.applyObjects(from, f.History.Objects, fromHistoryFetch)
	switch {
	case isExpanded && len(missingSources) == 0:
		c.noteHistoryAnswer(from, f.History)
	case !l.needsWholeValues:
		l.needsWholeValues = true
		c.askHistory(l)
	}
	return err
}

// expandBase makes the base of an answer whole, and reports whether it could.
func (c *conflictManager) expandBase(l *keyFetch, f *patchesFrame) bool {
	if len(f.BaseSource) == 0 {
		return true
	}
	p := c.shared.store.find(l.id)
	if p == nil {
		return false
	}
	base, err := patch.Apply(p.ValueOf(l.key, f.BaseSource[0]), f.History.Base, kv.MaxValueBytes)
	f.History.Base = base
	return err == nil
}
