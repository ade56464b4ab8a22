package engine

import (
	"context"
	"errors"
	"slices"

	"github.com/kvnode/kvnode/engine/changes"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/backend"
)

// feed says which keys one watcher is to be given, and how far it is. It never waits.
type feed struct {
	engine    *Engine
	table     *table
	selection backend.Selection
	resumption

	// owesAll says that the watcher is to be given all entries, before anything else.
	owesAll  bool
	isSynced bool
	// judge is the rule by which the watcher has seen all conflicts, see judgeOf, but for those in doubt.
	judge   uint64
	inDoubt map[string]struct{}
	// compared is one more than the space's rejudged was when judge was last looked at.
	compared uint64
}

// openFeed subscribes. resume returns nil when the changes since a position cannot be told.
func (e *Engine) openFeed(t *table, s backend.Selection, since string, resume func(changes.Position) *resumption) (*feed, error) {
	f := &feed{engine: e, table: t, selection: s, judge: e.core.judgeOf(t), owesAll: since != kv.SinceNow && since != ""}
	if f.owesAll && since != kv.SinceStart {
		token, err := parseWatchToken(t.name, since)
		if err != nil {
			return nil, err
		}
		if token.epoch == t.epoch && !token.position.IsZero() {
			if r := resume(token.position); r != nil {
				f.resumption, f.judge, f.owesAll = *r, token.judge, false
				return f, nil
			}
		}
	}
	f.reader = t.log.Follow()
	return f, nil
}

// taker is given a key or a mark, and reports whether it wants more.
type taker func(key string, mark kv.WatchMark) bool

// drain gives what is due, and returns a channel that is closed when there is more; nil when the
// taker has had enough. Errors: ErrOverloaded, ErrNoTable.
func (f *feed) drain(take taker) (news <-chan struct{}, err error) {
	if !f.giveAll(take) || !f.giveTold(take) {
		return nil, nil
	}
	for f.giveRejudged(take) && f.giveSynced(take) {
		if news != nil {
			return news, nil
		}
		var key string
		switch key, news, err = f.reader.Next(); {
		case errors.Is(err, changes.ErrOverrun):
			return nil, errWatchOverloaded
		case err != nil:
			return nil, ErrNoTable
		case news == nil && !f.give(key, take):
			return nil, nil
		}
	}
	return nil, nil
}

func (f *feed) give(key string, take taker) bool { return !f.selection.MatchKey(key) || take(key, "") }

func (f *feed) giveAll(take taker) bool {
	if !f.owesAll {
		return true
	}
	if !take("", kv.Restarted) {
		return false
	}
	for key := range f.table.keys(f.selection) {
		if !f.give(key, take) {
			return false
		}
	}
	f.owesAll = false
	return true
}

func (f *feed) giveTold(take taker) bool {
	for len(f.told) > 0 {
		key := string(f.told[0])
		if f.told = f.told[1:]; !f.give(key, take) {
			return false
		}
	}
	f.told = nil
	return true
}

// giveRejudged gives all conflicts when they are judged by another rule than the watcher has seen.
func (f *feed) giveRejudged(take taker) bool {
	now := f.engine.core.space.rejudged.Load() + 1
	if now == f.compared {
		return true
	}
	judge := f.engine.core.judgeOf(f.table)
	if judge != f.judge && slices.ContainsFunc(f.table.conflicts(), func(key string) bool { return !f.give(key, take) }) {
		return false
	}
	f.judge, f.compared = judge, now
	return true
}

func (f *feed) giveSynced(take taker) bool {
	if f.isSynced || !f.reader.IsCaughtUp() {
		return true
	}
	f.isSynced = true
	return take("", kv.Synced)
}

// change reads what drain has given, and says whether the watcher is to see it.
func (f *feed) change(ctx context.Context, key string, mark kv.WatchMark) (c Change, isShown bool) {
	c = Change{Table: f.table.name, Mark: mark}
	if mark == "" {
		c.Entry = f.engine.read(ctx, f.engine.core.space.current(f.table), key)
		c.Deleted = isAbsent(c.Entry)
		f.noteDoubt(c.Entry)
		if c.Deleted && f.owesAll || !c.Deleted && !f.selection.MatchValue(c.Entry.Value) {
			return c, false
		}
	}
	c.Token = f.token()
	return c, true
}

// noteDoubt remembers whether another node may show the same versions of a key as something else.
func (f *feed) noteDoubt(e Entry) {
	delete(f.inDoubt, e.Key)
	if len(e.Siblings) < 2 {
		return
	}
	if f.engine.core.judgeOf(f.table) != f.judge {
		f.judge, f.compared = noJudge, 0
	}
	if e.State == Unavailable {
		if f.inDoubt == nil {
			f.inDoubt = map[string]struct{}{}
		}
		f.inDoubt[e.Key] = struct{}{}
	}
}

// token names what was given so far. It is asked for after the key was read.
func (f *feed) token() string {
	t := watchToken{epoch: f.table.epoch, judge: f.judge}
	switch {
	case f.owesAll:
	case len(f.told) > 0:
		t.position = f.from.Seeing(f.reader.Position())
	default:
		t.position = f.reader.Position()
	}
	if len(f.inDoubt) > 0 {
		t.judge = noJudge
	}
	return t.text(f.table.name)
}
