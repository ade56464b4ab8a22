package publisher_test

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

// fakeCore is a feed.Source. All its writes have one sequence of versions, and a token is a version.
type fakeCore struct {
	// catchUp is what CatchUp does, and afterVisit runs after each entry of a log from Follow.
	catchUp    func(context.Context) error
	afterVisit func()

	mu      sync.Mutex
	version uint64
	// floor is the last version that the logs have forgotten.
	floor    uint64
	tables   map[string]feed.Table
	writes   []fakeWrite
	reachesB bool
	// While pending is set, the core has no replica of the strong tables.
	pending []string
	// numOpen counts the logs and views that are not closed, and numVisits the entries of followed logs.
	numOpen, numVisits int
}

type fakeWrite struct {
	table, version uint64
	key, value     string
}

func (w fakeWrite) entry() *kv.Entry {
	if w.value == "" {
		return &kv.Entry{Key: w.key}
	}
	e := &kv.Entry{Key: w.key, Value: []byte(w.value), State: kv.Single, Siblings: []kv.Version{{Value: []byte(w.value)}}}
	if w.value == "overlap" {
		e.Overlaps, e.NumOverlaps = []string{"", "/x"}, 3
	}
	// A value such as "resolved:x" is the result of a conflict in that state.
	if state, rest, hasConflict := strings.Cut(w.value, ":"); hasConflict {
		e.State, e.Siblings = kv.State(state), []kv.Version{{Value: []byte("1" + rest)}, {Value: []byte("2" + rest)}, {Deleted: true}}
	}
	return e
}

// latest returns the last write of each of a table's keys that changed after a version, oldest first.
func latest(writes []fakeWrite, table, after uint64) (all []fakeWrite) {
	for _, w := range writes {
		if w.table == table && w.version > after {
			all = append(slices.DeleteFunc(all, func(old fakeWrite) bool { return old.key == w.key }), w)
		}
	}
	return all
}

func (c *fakeCore) change(do func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	do()
}

// create creates or replaces a table. It is strong if its name starts with s.
func (c *fakeCore) create(name string) {
	c.change(func() {
		c.version++
		t := feed.Table{Name: name, ID: c.version}
		if strings.HasPrefix(name, "s") {
			t.Options.Consistency = kv.Strong
		}
		c.tables[name] = t
	})
}

// write makes writes of the form "TABLE KEY=VALUE" with one version. An empty value is a delete.
func (c *fakeCore) write(writes ...string) {
	c.change(func() {
		c.version++
		for _, w := range writes {
			table, pair, _ := strings.Cut(w, " ")
			key, value, _ := strings.Cut(pair, "=")
			c.writes = append(c.writes, fakeWrite{c.tables[table].ID, c.version, key, value})
		}
	})
}

func (c *fakeCore) Cluster() feed.Cluster {
	c.mu.Lock()
	defer c.mu.Unlock()
	cores := []feed.Core{{Name: "a", IsReached: true}, {Name: "b", IsReached: c.reachesB}}
	return feed.Cluster{Self: "a", Cores: cores, Lineage: feed.Lineage{Origins: []uint64{1}, Ancestors: []uint64{3}, AcceptedAt: 1}}
}

func (*fakeCore) Now() time.Time { return time.Now() }

func (c *fakeCore) tablesLocked(kind kv.Consistency) []feed.Table {
	return slices.DeleteFunc(slices.Collect(maps.Values(c.tables)), func(t feed.Table) bool { return t.Options.Consistency != kind })
}

func (c *fakeCore) Tables() ([]feed.Table, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tables == nil {
		return nil, kv.ErrNotReady
	}
	return c.tablesLocked(""), nil
}

func (c *fakeCore) Follow(t feed.Table) (feed.Log, error) {
	l := &fakeLog{core: c, table: t, isLive: true}
	c.change(func() { l.at, c.numOpen = c.version, c.numOpen+1 })
	return l, nil
}

func (c *fakeCore) Resume(_ context.Context, t feed.Table, token string) (feed.Log, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	at, err := strconv.ParseUint(token, 10, 64)
	if err != nil || at < c.floor || at > c.version {
		return nil, feed.ErrCannotResume
	}
	c.numOpen++
	return &fakeLog{core: c, table: t, at: at}, nil
}

func (c *fakeCore) Copy(t feed.Table) (feed.Log, error) {
	c.change(func() { c.numOpen++ })
	return &fakeLog{core: c, table: t}, nil
}

func (c *fakeCore) CatchUp(ctx context.Context) error {
	if c.catchUp == nil {
		return nil
	}
	return c.catchUp(ctx)
}

func (c *fakeCore) Strong() (feed.StrongView, []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pending != nil {
		return nil, c.pending
	}
	c.numOpen++
	return &fakeView{core: c, version: c.version, floor: c.floor, tables: c.tablesLocked(kv.Strong), writes: c.writes}, nil
}

func (c *fakeCore) AwaitStrong(ctx context.Context, at feed.Position) error {
	for hasReached := false; ctx.Err() == nil; <-time.After(10 * time.Millisecond) {
		if c.change(func() { hasReached = c.version >= at.Version }); hasReached {
			return nil
		}
	}
	return ctx.Err()
}

type fakeLog struct {
	core   *fakeCore
	table  feed.Table
	at     uint64
	isLive bool
}

func (l *fakeLog) next() (next []fakeWrite, err error) {
	c := l.core
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.tables[l.table.Name].ID != l.table.ID:
		return nil, kv.ErrNoTable
	case l.isLive && l.at < c.floor:
		return nil, kv.ErrOverloaded
	}
	if next = latest(c.writes, l.table.ID, l.at); len(next) > 0 && l.isLive {
		c.numVisits++
	}
	return next, nil
}

func (l *fakeLog) Read(_ context.Context, visit func(*kv.Entry) bool) (bool, error) {
	for {
		next, err := l.next()
		if len(next) == 0 {
			return err == nil, err
		}
		l.at = next[0].version
		wantsMore := visit(next[0].entry())
		if l.isLive && l.core.afterVisit != nil {
			l.core.afterVisit()
		}
		if !wantsMore {
			return false, nil
		}
	}
}

func (l *fakeLog) Token() string { return strconv.FormatUint(l.at, 10) }

func (l *fakeLog) Close() { l.core.change(func() { l.core.numOpen-- }) }

type fakeView struct {
	core           *fakeCore
	version, floor uint64
	tables         []feed.Table
	writes         []fakeWrite
}

func (v *fakeView) State() feed.StrongState {
	return feed.StrongState{History: 1, Version: v.version}
}

func (v *fakeView) Tables() []feed.Table { return v.tables }

func (v *fakeView) Changes(after uint64, tables map[uint64]feed.Table, visit func(table, version uint64, e *kv.Entry) bool) error {
	if after < v.floor {
		return feed.ErrCannotResume
	}
	for _, w := range v.writes {
		if _, ok := tables[w.table]; ok && w.version > after && !visit(w.table, w.version, w.entry()) {
			break
		}
	}
	return nil
}

func (v *fakeView) Scan(t feed.Table, visit func(*kv.Entry) bool) error {
	for _, w := range latest(v.writes, t.ID, 0) {
		if w.value != "" && !visit(w.entry()) {
			break
		}
	}
	return nil
}

func (v *fakeView) Get(t feed.Table, key string) (kv.Entry, error) {
	all := latest(v.writes, t.ID, 0)
	return *all[slices.IndexFunc(all, func(w fakeWrite) bool { return w.key == key })].entry(), nil
}

func (v *fakeView) Close() { v.core.change(func() { v.core.numOpen-- }) }
