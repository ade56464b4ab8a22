package history

// The feed of edits.
//
// A page of the feed is a part of this node's log, which has an item for each entry in the order in which they were stored.
// The node keeps nothing about a consumer, whose cursor has a number for the log of each member (feed_cursor.go).
//
// Invariant: for each member, the consumer has got all entries of that member's log up to its number, or has been told of a gap.
//
// A page advances the number of the node that is asked. If it reaches the end of the log, the consumer has all that this node
// has. That includes what the node had copied from each member by then, so the other numbers rise to totals.Copied. After
// a page that ends earlier they must not, since the copied entries may be in the rest of the log.
//
// A member that loses its disk starts a new log. Numbers follow the time, so all of that log comes after the consumer's number.
//
// An entry may be dropped for its age or for lack of room before the consumer has read it. The totals have the highest such
// number, from which a page infers a gap. Erased and expired entries cause none: they are meant to be gone. A member may
// also drop an entry before this node has copied it. That is a gap unless the consumer's number for that member is beyond it.

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/kv"
)

const (
	// maxPageBytes ends a page. The edit that exceeds it is still included.
	maxPageBytes = 2 << 20
	// aheadTimeout is how long a page waits for the table to get its edits.
	aheadTimeout = 5 * time.Second
)

var errNoDisk = reword.As("not ready: this node has no working disk, and so no history: read the edits at another node", kv.ErrNotReady)

var _ kv.EditFeed = (*Service)(nil)

// Edits implements [kv.EditFeed].
func (s *Service) Edits(ctx context.Context, table string, q kv.EditFeedQuery) (kv.EditFeedPage, error) {
	if q.Wait < 0 || q.Wait > kv.MaxEditFeedWait {
		return kv.EditFeedPage{}, fmt.Errorf("%w: wait %v: a page waits for 0 to %v", kv.ErrBadPattern, q.Wait, kv.MaxEditFeedWait)
	}
	limit, err := pageLimit(q.Limit)
	if err != nil {
		return kv.EditFeedPage{}, err
	}
	timeout := time.NewTimer(q.Wait)
	defer timeout.Stop()
	mayWait := q.Wait > 0 && q.After != cursorNow
	for after := q.After; ; {
		page, logChanged, err := s.nextPage(ctx, table, after, limit)
		hasNews := len(page.Edits) > 0 || page.Gap || page.More
		if err != nil || hasNews || !mayWait {
			return page, err
		}
		after = page.Next
		select {
		case <-logChanged:
		case <-timeout.C:
			mayWait = false // one more read gives the cursor what has been copied meanwhile
		case <-s.engine.Done():
			return page, nil
		case <-ctx.Done():
			return kv.EditFeedPage{}, ctx.Err()
		}
	}
}

// nextPage returns a page without waiting for further edits, and a channel that is closed when there may be some.
func (s *Service) nextPage(ctx context.Context, table, after string, limit int) (_ kv.EditFeedPage, logChanged <-chan struct{}, _ error) {
	t, err := s.engine.Table(ctx, table)
	if err != nil {
		return kv.EditFeedPage{}, nil, err
	}
	logChanged, hasDisk := s.store.watchLog(t.ID)
	if !hasDisk {
		return kv.EditFeedPage{}, nil, errNoDisk
	}
	r := &feedRead{b: s.store.newBatch(), table: t, self: hashOfName(s.cfg.Name), keys: map[string]feedKey{}}
	r.before = *s.store.loadTotals(r.b, t.ID)
	if err := r.start(after, s.engine.Origins(t)); err != nil {
		return kv.EditFeedPage{}, nil, err
	}
	r.readLog(limit)
	r.finish(s.memberNames())
	if r.b.err != nil {
		return kv.EditFeedPage{}, nil, fmt.Errorf("read the history: %w", r.b.err)
	}
	if err := s.fetchSent(ctx, t, r.edits); err != nil {
		return kv.EditFeedPage{}, nil, err
	}
	edits, err := s.awaitArrival(ctx, t, r.edits)
	if err != nil {
		return kv.EditFeedPage{}, nil, err
	}
	return kv.EditFeedPage{Edits: edits, Next: r.cursor.encode(s.store.codec), More: r.hasMore, Gap: r.hasGap}, logChanged, nil
}

func (s *Service) memberNames() (names []string) {
	for _, m := range s.engine.Members() {
		names = append(names, m.Name)
	}
	return names
}

// awaitArrival waits until this node's table has some edits, which a copied entry can precede. It returns those that are
// still not erased then.
func (s *Service) awaitArrival(ctx context.Context, t *Table, edits []Edit) ([]kv.FeedEdit, error) {
	deadline, pause := time.Now().Add(aheadTimeout), time.Duration(0)
	for i := 0; i < len(edits) && time.Now().Before(deadline); {
		if !s.engine.IsAhead(t, &edits[i]) {
			i++
			continue
		}
		pause = wait.NextPause(pause, time.Millisecond, 50*time.Millisecond)
		if !wait.Sleep(ctx, pause) {
			return nil, ctx.Err()
		}
	}
	public := make([]kv.FeedEdit, 0, len(edits))
	for i := range edits {
		if e := &edits[i]; !t.IsErased(e.Key, e.Creation, e.Accepted) {
			public = append(public, kv.FeedEdit{Revision: e.revision(), Key: e.Key, Ahead: s.engine.IsAhead(t, e)})
		}
	}
	return public, nil
}

// feedRead is the reading of one page. It takes no lock, so writes and sweeps continue meanwhile.
type feedRead struct {
	b     *batch
	table *Table
	// self is the hash of this node's name.
	self uint64
	// before has the totals from before the read. The page ends at their last number.
	before totals
	keys   map[string]feedKey

	cursor feedCursor
	// from is where the page starts, and number how far it has got.
	from   logPosition
	number uint64
	// isFirst says that the page starts a feed. What is too old by now was never meant for its consumer.
	isFirst         bool
	edits           []Edit
	bytes           int64
	hasMore, hasGap bool
}

// feedKey is what the edits of one key share.
type feedKey struct {
	history   *keyHistory
	bulkUndos spans
}

// start finds where the page begins.
func (r *feedRead) start(after string, origins []uint64) error {
	t := r.table
	if after != "" && after != cursorNow {
		c, err := parseFeedCursor(r.b.codec, after, t.Name)
		if err != nil {
			return err
		}
		isSameHistory := c.History == t.ID && slices.Contains(origins, c.Origin)
		if isSameHistory && !t.isTooOld(c.Time) {
			r.resume(c)
			return nil
		}
		r.hasGap = true
	}
	r.isFirst = true
	r.cursor = feedCursor{Table: hashOfName(t.Name), History: t.ID, Origin: origins[0], Time: clock.TimestampOf(t.Now), MergedAt: t.MergedAt}
	r.from.DropVersion = r.before.DropVersion
	if after == cursorNow {
		r.from.Number = r.before.LastNumber
	}
	return nil
}

func (r *feedRead) resume(c feedCursor) {
	r.cursor = c
	if r.table.MergedAt > c.MergedAt { // the restore has added keys without edits
		r.cursor.MergedAt = r.table.MergedAt
		r.hasGap = true
	}
	r.from = c.Logs[r.self]
	if r.from.Number > r.before.LastNumber {
		r.from.Number = 0 // the consumer has followed a log that this node has lost
	}
}

// readLog collects the page's edits. It looks at no more than limit items, even if they are all obsolete.
func (r *feedRead) readLog(limit int) {
	var items []logItem
	var numbers []uint64
	r.b.scan(r.table.ID.logRow(r.from.Number+1), r.table.ID.logRow(r.before.LastNumber+1), func(row, value []byte) bool {
		items = append(items, decode[logItem](r.b, value))
		numbers = append(numbers, numberOfLogRow(row))
		return len(items) <= limit
	})
	r.b.withLookups(func() { r.addItems(items, numbers, limit) })
}

func (r *feedRead) addItems(items []logItem, numbers []uint64, limit int) {
	for i, it := range items {
		if i == limit || r.bytes >= maxPageBytes {
			r.hasMore = true
			return
		}
		if isExpiry := it.ID == (ID{}); !isExpiry {
			r.add(string(it.Key), it.ID)
		}
		r.number = numbers[i]
	}
	r.number = r.before.LastNumber
}

// add adds an edit to the page, unless it is obsolete.
func (r *feedRead) add(key string, id ID) {
	k := r.open(key)
	e, isKept := k.history.edit(id)
	if !isKept {
		// An entry that is too old is hidden at once, but the totals say so only after the next sweep.
		a, isStored := k.history.attempt(id)
		isTooOld := isStored && r.table.isTooOld(a.Accepted)
		r.hasGap = r.hasGap || isTooOld && !r.isFirst
		return
	}
	k.history.markUndone(&e.Head, k.bulkUndos)
	r.edits = append(r.edits, e)
	r.bytes += int64(len(key) + e.size())
}

func (r *feedRead) open(key string) feedKey {
	k, isOpen := r.keys[key]
	if !isOpen {
		k.history = r.b.open(r.table, key)
		k.bulkUndos = k.history.bulkUndos()
		r.keys[key] = k
		if k.history.HasBulkUndos && k.history.BulkUndos == nil {
			r.bytes += k.history.Bytes // finding them has read the key's whole history
		}
	}
	return k
}

// finish looks for a gap, and advances the cursor. It leaves out the members that have been forgotten.
func (r *feedRead) finish(members []string) {
	// The totals in memory follow the disk a moment later, so they may not know of a removal that the read has met.
	after, _ := get[totals](r.b, r.table.ID.row(totalsTag, ""))
	hasUnreadDrop := after.LastDropped > r.from.Number && after.DropVersion != r.from.DropVersion
	r.hasGap = r.hasGap || hasUnreadDrop

	// If a better attempt has just replaced an entry, the read may have found neither. The consumer then lacks an entry that
	// this node has copied, until it gets the next page here.
	hasAllCopied := !r.hasMore && after.NumReplaced == r.before.NumReplaced
	logs := map[uint64]logPosition{}
	for _, name := range members {
		p := r.cursor.Logs[hashOfName(name)]
		if missed := r.before.Missed[name]; missed.Number > p.Number && missed.DropVersion > p.DropVersion {
			r.hasGap = r.hasGap || !r.isFirst
			p.DropVersion = missed.DropVersion
		}
		if hasAllCopied {
			p.Number = max(p.Number, r.before.Copied[name])
		}
		logs[hashOfName(name)] = p
	}
	logs[r.self] = logPosition{Number: r.number, DropVersion: after.DropVersion}
	r.cursor.Logs = logs

	reached := r.table.Now
	if r.hasMore {
		reached = time.UnixMicro(int64(r.number)) // when that item was logged
	}
	r.cursor.Time = max(r.cursor.Time, clock.TimestampOf(reached))
}

// noteDropped records that an entry is removed for its age or for lack of room.
func (k *keyHistory) noteDropped(it *item) {
	t := k.b.totals[k.table.ID]
	t.LastDropped = max(t.LastDropped, it.number)
	t.DropVersion = k.table.numberAfter(t.DropVersion)
}

// noteLeftOut records that an edit is too large for an entry. It takes a number, like one that is dropped at once.
func (k *keyHistory) noteLeftOut() {
	t := k.b.totals[k.table.ID]
	t.LastNumber = k.table.numberAfter(t.LastNumber)
	k.noteDropped(&item{number: t.LastNumber})
}
