package history

// A bulk undo first copies what this node lacks of the members' entries, and then reads only its own disk. It goes through
// the keys in order, a page at a time. Many keys of a page are undone at once, so that their writes share syncs and frames.
//
// Someone deletes the documents of a space, and fills its quota with keys of his own. The documents can return only when
// those are gone. So the first pass reports no key that fails, and a second pass begins at the first such key.

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

const (
	// pageTime ends a page, so that its answer arrives within a client's timeout.
	pageTime = time.Second
	// maxAttempts bounds how often a key is read again because somebody has just edited it.
	maxAttempts = 5
	// maxWorkers bounds the keys that are undone at once, and maxWorkingBytes the size of their histories together.
	maxWorkers, maxWorkingBytes = 64, 4 << 20
)

var (
	errBadSelection = fmt.Errorf("%w: to undo many edits, give either a user, a time and optionally a prefix, or a key and the ID of a group", kv.ErrBadPattern)
	errBusy         = reword.As("conflict: the key keeps being edited: try again", kv.ErrConflict)
)

var _ kv.BulkUndoer = (*Service)(nil)

// bulkCursor is kv.UndoPage.Next.
type bulkCursor struct {
	_ struct{} `cbor:",toarray"`
	// After is the last key that is done. If HasFailed, the second pass begins after RetryAfter.
	After, RetryAfter     []byte
	HasFailed, IsLastPass bool
}

// bulk is one call of UndoAll.
type bulk struct {
	service *Service
	table   *Table
	asked   kv.UndoQuery
	limiter caller.KeyLimiter
	// group is the whole ID for asked.Group.
	group ID
	// gaps is State.Gaps from before the last copying.
	gaps   uint64
	cursor bulkCursor
	page   kv.UndoPage
}

// UndoAll implements [kv.BulkUndoer].
func (s *Service) UndoAll(ctx context.Context, table string, asked kv.UndoQuery) (_ kv.UndoPage, err error) {
	u := &bulk{service: s, asked: asked, limiter: caller.KeyLimiterOf(ctx), cursor: bulkCursor{IsLastPass: asked.Preview}}
	if u.table, err = s.engine.Table(ctx, table); err != nil {
		return kv.UndoPage{}, err
	}
	if err := cmp.Or(checkSelection(asked), u.readCursor()); err != nil {
		return kv.UndoPage{}, err
	}
	if err := u.catchUp(ctx); err != nil {
		return kv.UndoPage{}, err
	}
	if asked.Group != "" {
		err = u.undoGroup(ctx)
	} else {
		err = u.undoPage(ctx)
	}
	return u.page, err
}

func checkSelection(q kv.UndoQuery) error {
	isOfGroup := q.Group != "" && q == kv.UndoQuery{Key: q.Key, Group: q.Group, Preview: q.Preview}
	isOfUser := q.User != "" && !q.Since.IsZero() && q.Key+q.Group == ""
	switch {
	case !isOfGroup && !isOfUser:
		return errBadSelection
	case q.Prefix != "":
		return tablerules.CheckKey(q.Prefix)
	}
	return nil
}

func (u *bulk) readCursor() error {
	if u.asked.After == "" {
		return nil
	}
	encoded, err := base64.RawURLEncoding.DecodeString(u.asked.After)
	if err == nil {
		u.cursor, err = record.Decode[bulkCursor](u.service.store.codec, encoded)
	}
	if err != nil {
		return errBadCursor
	}
	return nil
}

// catchUp copies the members' entries. A replay would discard an edit that has arrived without its entry.
func (u *bulk) catchUp(ctx context.Context) error {
	s := u.service
	state := s.engine.State(u.table)
	if !state.HasRoom {
		return reword.As("not ready: this node has no disk with room for the history: try at another node", kv.ErrNotReady)
	}
	q, err := s.newQuery(ctx, u.table.Name)
	if err != nil {
		return err
	}
	if _, err := q.ask(ctx, request{Op: opList}); err != nil { // any query makes the members store their latest edits
		return err
	}
	for _, m := range q.members {
		if m.Name != s.cfg.Name && s.copyFrom(ctx, m, u.table) != nil {
			q.missing = append(q.missing, m.Name)
		}
	}
	if len(q.missing) > 0 && !s.isComplete(u.table) {
		return q.errIncomplete()
	}
	u.gaps, u.page.Missing = state.Gaps, q.missing
	return nil
}

func (u *bulk) undoGroup(ctx context.Context) error {
	q, err := u.service.newQuery(ctx, u.table.Name)
	if err != nil {
		return err
	}
	last, err := q.edit(ctx, u.asked.Key, u.asked.Group)
	if err != nil {
		return err
	}
	u.group, u.cursor.IsLastPass = last.ID, true
	return u.retryAndFinish(ctx, u.try(ctx, u.asked.Key))
}

func (u *bulk) undoPage(ctx context.Context) error {
	b, deadline := u.service.store.newBatch(), time.Now().Add(pageTime)
	keys, summaries := keysAfter[summary](b, u.table.ID, summaryTag, u.asked.Prefix, string(u.cursor.After))
	u.limiter.ChargeRead(len(keys), 0)
	if err := u.finishAll(ctx, u.tryAll(ctx, keys, numWorkers(ctx, summaries), deadline), deadline); err != nil {
		return err
	}
	hasMore := false
	b.scanKeys(u.table.ID, summaryTag, u.asked.Prefix, string(u.cursor.After), func(string, []byte) bool {
		hasMore = true
		return false
	})
	if !hasMore {
		if !u.cursor.HasFailed {
			return b.err
		}
		u.cursor = bulkCursor{After: u.cursor.RetryAfter, IsLastPass: true}
	}
	u.page.Next = cursorOf(b.codec.Encode(u.cursor))
	return b.err
}

// numWorkers returns how many of some keys may be undone at once. An end user gets one at a time, because each write
// changes what a quota leaves for the next.
func numWorkers(ctx context.Context, summaries []summary) int {
	if _, endUser := caller.Writer(ctx); endUser != nil {
		return 1
	}
	largest := int64(1)
	for i := range summaries {
		largest = max(largest, summaries[i].Bytes)
	}
	return max(1, min(len(summaries), maxWorkers, int(maxWorkingBytes/largest)))
}

// outcome is the result of an attempt on one key.
type outcome struct {
	key  string
	done kv.UndoneKey
	err  error
}

// tryAll makes one attempt on each of the first keys. It takes no further key after the deadline, or after an error that is
// not a matter of one key.
func (u *bulk) tryAll(ctx context.Context, keys []string, numWorkers int, deadline time.Time) []outcome {
	all := make([]outcome, len(keys))
	var numTaken atomic.Int64
	var mustStop atomic.Bool
	runWorkers(numWorkers, func() {
		for !mustStop.Load() {
			i := int(numTaken.Add(1)) - 1
			if i >= len(keys) {
				return
			}
			all[i] = u.try(ctx, keys[i])
			if endsPage(all[i].err) || time.Now().After(deadline) {
				mustStop.Store(true)
			}
		}
	})
	return all[:min(len(all), int(numTaken.Load()))]
}

// runWorkers waits for n concurrent calls of work. If one panics, so does the caller, whose request then fails instead of the node.
func runWorkers(n int, work func()) {
	var workers sync.WaitGroup
	var failure atomic.Pointer[string]
	for range n {
		workers.Go(func() {
			defer func() {
				if p := recover(); p != nil {
					failure.Store(new(fmt.Sprintf("%v\n%s", p, debug.Stack())))
				}
			}()
			work()
		})
	}
	workers.Wait()
	if p := failure.Load(); p != nil {
		panic(*p)
	}
}

// endsPage reports whether an error is not a matter of one key.
func endsPage(err error) bool { return err != nil && !isRefusalOfKey(err) }

// finishAll adds outcomes to the page in order, and tries again on the keys that were busy. It fails only if the page has
// achieved nothing. Otherwise the client must learn what has been done, and if the error lasts, its next request gets it.
func (u *bulk) finishAll(ctx context.Context, all []outcome, deadline time.Time) error {
	for i, o := range all {
		var err error
		switch {
		case !errors.Is(o.err, errBusy):
			err = u.finish(o)
		case i > 0 && time.Now().After(deadline):
			err = errBusy // the next page begins with this key
		default:
			err = u.retryAndFinish(ctx, o)
		}
		if err == nil {
			continue
		}
		u.listWritten(all[i+1:])
		if i == 0 && len(u.page.Keys) == 0 {
			return err
		}
		break
	}
	return nil
}

// listWritten is for keys beyond the cursor. The next page will find nothing left to undo in those that have been written.
func (u *bulk) listWritten(beyond []outcome) {
	for _, o := range beyond {
		if o.err == nil && o.done.ID != "" {
			u.page.Keys = append(u.page.Keys, o.done)
		}
	}
}

// try makes one attempt on a key.
func (u *bulk) try(ctx context.Context, key string) outcome {
	done, err := u.undoKey(ctx, key)
	return outcome{key, done, err}
}

// retryAndFinish follows the first attempt on a key.
func (u *bulk) retryAndFinish(ctx context.Context, o outcome) error {
	err := u.retryAfter(ctx, o.err, func() error {
		o = u.try(ctx, o.key)
		return o.err
	})
	o.err = err
	return u.finish(o)
}

// finish lists a key, and moves the cursor past it. It returns only the errors that are not a matter of that key.
func (u *bulk) finish(o outcome) error {
	key, done, err := o.key, o.done, o.err
	switch {
	case err == nil && done.Kind == "":
		// Nothing is left to undo.
	case err == nil:
		u.page.Keys = append(u.page.Keys, done)
	case endsPage(err):
		return err
	case u.cursor.IsLastPass:
		u.page.Keys = append(u.page.Keys, kv.UndoneKey{Key: key, Edits: done.Edits, Error: err.Error()})
	case !u.cursor.HasFailed:
		u.cursor.HasFailed, u.cursor.RetryAfter = true, u.cursor.After
	}
	u.cursor.After = []byte(key)
	return nil
}

// retryIfBusy repeats an attempt on one key if somebody has just edited that.
func (u *bulk) retryIfBusy(ctx context.Context, try func() error) error {
	return u.retryAfter(ctx, try(), try)
}

// retryAfter continues retryIfBusy after a first attempt with the outcome err.
func (u *bulk) retryAfter(ctx context.Context, err error, try func() error) error {
	for attempt := 1; errors.Is(err, errBusy) && attempt < maxAttempts; attempt++ {
		if err := u.catchUp(ctx); err != nil {
			return err
		}
		err = try()
	}
	return err
}

func isRefusalOfKey(err error) bool {
	refusals := []error{kv.ErrConflict, kv.ErrInvalidValue, kv.ErrValueTooLarge, kv.ErrErased, caller.ErrQuotaExceeded}
	return slices.ContainsFunc(refusals, func(refusal error) bool { return errors.Is(err, refusal) })
}

// undoKey returns no Kind if the key needs no write. It does not modify u.
func (u *bulk) undoKey(ctx context.Context, key string) (kv.UndoneKey, error) {
	k := u.service.store.newBatch().open(u.table, key)
	u.limiter.ChargeRead(int(k.Edits), 0)
	r := newReplay(ctx, k, u.asked, u.group)
	if r == nil {
		return kv.UndoneKey{}, cmp.Or(k.b.err, ctx.Err(), u.checkNoneEvicted(k))
	}
	done := kv.UndoneKey{Key: key, Edits: r.numSelected}
	decide := func(shown Shown, handler Handler) (*Result, error) {
		result, err := r.decide(shown, handler)
		if result == nil {
			return nil, err
		}
		done.Kind, done.Places = describeChange(shown.Value, result.Value)
		done.Unchanged = result.isIdentical(shown.Value) && !result.ResetsExpiry && shown.Conflict == ""
		done.Overlaps = r.overlaps
		if u.asked.Preview {
			return nil, nil
		}
		done.ID = r.id.String()
		return result, nil
	}
	err := u.limiter.WriteKey(ctx, key, func(ctx context.Context) error {
		unlock, err := u.service.lockKey(ctx, u.table.Name, key)
		if err != nil {
			return err
		}
		defer unlock()
		_, err = u.write(ctx, r, decide)
		return err
	})
	return done, err
}

// write makes the write that a replay decides on. The key must be locked.
func (u *bulk) write(ctx context.Context, r *replay, decide func(Shown, Handler) (*Result, error)) (acked int, _ error) {
	defer func() { u.limiter.ChargeRead(0, r.bytesRead) }()
	undo := &Undo{Edit: r.newest, ID: r.id, IsSpliced: true, Needs: r.heads[r.start():]}
	undo.Decide = func(shown Shown, handler Handler) (*Result, error) {
		if err := u.checkUnchanged(ctx, r.k); err != nil {
			return nil, err
		}
		r.stamper = u.service.engine.Stamper(ctx, u.table, r.newest)
		return decide(shown, handler)
	}
	return u.service.engine.Undo(ctx, u.table, undo)
}

// newKeyReplays prepares for replays of single keys.
func (s *Service) newKeyReplays(ctx context.Context, t *Table) (*bulk, error) {
	u := &bulk{service: s, table: t, limiter: caller.KeyLimiterOf(ctx)}
	return u, u.catchUp(ctx)
}

// rewrite makes the write that plan returns for a replay that drops nothing yet. Its Decide may use the replay.
func (u *bulk) rewrite(ctx context.Context, key string, plan func(*replay) (*Undo, error)) (acked int, _ error) {
	err := u.retryIfBusy(ctx, func() error {
		k := u.service.store.newBatch().open(u.table, key)
		r := emptyReplay(ctx, k)
		defer func() { u.limiter.ChargeRead(int(k.Edits), r.bytesRead) }()
		undo, err := plan(r)
		if err := cmp.Or(k.b.err, err); err != nil {
			return err
		}
		r.newest = undo.Edit
		decide := undo.Decide
		undo.Decide = func(shown Shown, handler Handler) (*Result, error) {
			if err := u.checkUnchanged(ctx, k); err != nil {
				return nil, err
			}
			r.use(shown, handler)
			r.stamper = u.service.engine.Stamper(ctx, u.table, r.newest)
			return decide(shown, handler)
		}
		acked, err = u.service.engine.Undo(ctx, u.table, undo)
		return err
	})
	return acked, err
}

// checkNoneEvicted is for a key without selected edits, which may all have been evicted.
func (u *bulk) checkNoneEvicted(k *keyHistory) error {
	if u.asked.User != "" && k.hasLoss(func(l loss) bool { return l.mayBeOf(u.asked.User, u.asked.Since) }) {
		return fmt.Errorf("%w: key %.64q cannot be undone: %s", kv.ErrConflict, k.key, lacksFirst)
	}
	return nil
}

// checkUnchanged makes sure that the value which has just been read contains no edit that k lacks.
func (u *bulk) checkUnchanged(ctx context.Context, k *keyHistory) error {
	if err := u.service.engine.AwaitEdits(ctx, u.table, k.key); err != nil {
		return err
	}
	now := k.b.open(u.table, k.key)
	isSame := now.Edits == k.Edits && now.Bytes == k.Bytes && now.Expired == k.Expired
	if !isSame || u.service.engine.State(u.table).Gaps != u.gaps {
		return errBusy
	}
	return k.b.err
}

func describeChange(before, after Value) (_ kv.EditKind, places []string) {
	switch {
	case !after.Exists:
		return kv.EditDelete, nil
	case !before.Exists:
		return kv.EditCreate, nil
	}
	return kv.EditChange, placesOf(before.Bytes, after.Bytes)
}
