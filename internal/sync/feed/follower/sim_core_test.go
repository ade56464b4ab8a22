package follower_test

// The simulated cores. As in a real core, the log of an eventual table has each key once, at its latest
// change, and a value is read some time after its key was taken from the log.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/publisher"
	"github.com/kvnode/kvnode/kv"
)

// The kinds of table. Each has its own sequence of writes, of which a core has applied a prefix.
const (
	eventual = iota
	strong
)

const numTables, numKeys = 2, 4

// cell is a key after its last write.
type cell struct {
	version int
	exists  bool
}

// tableState has the ID 0 while the table does not exist.
type tableState struct {
	id   uint64
	keys [numKeys]cell
}

// state is that of the tables of one kind after a write.
type state [numTables]tableState

func tableName(kind, table int) string { return "es"[kind:kind+1] + strconv.Itoa(table) }
func tableIndex(t feed.Table) int      { return int(t.Name[1] - '0') }

func (s *state) tables(kind int) (tables []feed.Table) {
	for i, t := range s {
		if t.id != 0 {
			tables = append(tables, feed.Table{Name: tableName(kind, i), ID: t.id, Options: kv.TableOptions{Consistency: []kv.Consistency{"", kv.Strong}[kind]}})
		}
	}
	return tables
}

// changedAfter returns the keys that changed after a version, in the order of their latest changes.
func (t *tableState) changedAfter(version int) (keys []int) {
	for key, c := range t.keys {
		if c.version > version {
			keys = append(keys, key)
		}
	}
	slices.SortStableFunc(keys, func(a, b int) int { return cmp.Compare(t.keys[a].version, t.keys[b].version) })
	return keys
}

func (t *tableState) entry(key int) *kv.Entry {
	if !t.keys[key].exists {
		return &kv.Entry{Key: strconv.Itoa(key), Deleted: true}
	}
	return new(entry(strconv.Itoa(key), strconv.Itoa(t.keys[key].version)))
}

// core implements feed.Source. world.mu guards its fields.
type core struct {
	*world
	name string
	// applied is the last write of each kind that it has, and floor the last that its log has forgotten.
	applied, floor [2]int
	// An isolated core gets no writes. An empty one is also isolated, and knows only itself.
	isIsolated, isEmpty bool
	// A lost core cannot be reached, and the others do not list a forgotten one.
	isLost, isForgotten bool
	// member is its name in the cluster, and lineage that of its data unless it is empty.
	member  string
	lineage feed.Lineage

	publisher *publisher.Publisher
	// breaks ends its connections.
	breaks []context.CancelFunc
}

// restartLocked ends the core's feeds, and empties its logs.
func (c *core) restartLocked() {
	c.cutLocked()
	c.floor = c.applied
	c.publisher = publisher.New(publisher.Config{
		Source: c, Devices: c, RingBytes: c.ringBytes, ChunkBytes: c.chunkBytes, SourceBytes: c.sourceBytes, Metrics: c.metrics,
	})
}

func (c *core) cutLocked() {
	for _, cancel := range c.breaks {
		cancel()
	}
	c.breaks = nil
}

func (c *core) stateLocked(kind int) *state {
	if c.isEmpty {
		return new(state)
	}
	return c.history[kind][c.applied[kind]]
}

// tableLocked returns the state of an eventual table, unless it has been dropped or replaced.
func (c *core) tableLocked(t feed.Table) (*tableState, error) {
	if found := &c.stateLocked(eventual)[tableIndex(t)]; found.id == t.ID {
		return found, nil
	}
	return nil, kv.ErrNoTable
}

func (c *core) Cluster() feed.Cluster {
	c.yield(c.name)
	c.mu.Lock()
	defer c.mu.Unlock()
	cluster := feed.Cluster{Name: "sim", Self: c.member, Lineage: c.lineage}
	if c.isEmpty {
		cluster.Lineage = feed.Lineage{Origins: []uint64{uint64(c.name[0])}}
	}
	for _, other := range c.cores {
		if other == c || !c.isEmpty && !other.isForgotten {
			isReached := other == c || !c.isIsolated && !other.isIsolated && !other.isLost
			cluster.Cores = append(cluster.Cores, feed.Core{Name: other.member, HTTP: other.name, IsReached: isReached})
		}
	}
	return cluster
}

func (c *core) Now() time.Time {
	c.yield(c.name)
	return time.Now()
}

func (c *core) Tables() ([]feed.Table, error) {
	c.yield(c.name)
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stateLocked(eventual).tables(eventual), nil
}

func (c *core) Follow(t feed.Table) (feed.Log, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, err := c.tableLocked(t)
	return &liveLog{core: c, table: t, position: c.applied[eventual]}, err
}

func (c *core) Resume(_ context.Context, t feed.Table, token string) (feed.Log, error) {
	var given, seen int
	if _, err := fmt.Sscan(token, &given, &seen); err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	found, err := c.tableLocked(t)
	switch {
	case err != nil:
		return nil, err
	case given < c.floor[eventual] || seen > c.applied[eventual]:
		return nil, feed.ErrCannotResume
	}
	return &catchUpLog{core: c, table: t, keys: found.changedAfter(given)}, nil
}

func (c *core) Copy(t feed.Table) (feed.Log, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	found, err := c.tableLocked(t)
	if err != nil {
		return nil, err
	}
	keys := slices.DeleteFunc(found.changedAfter(-1), func(key int) bool { return !found.keys[key].exists })
	return &catchUpLog{core: c, table: t, keys: keys}, nil
}

func (c *core) CatchUp(ctx context.Context) error {
	c.pause(ctx, c.readTime)
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.isIsolated {
		c.applied[eventual] = c.latestLocked(eventual)
	}
	return ctx.Err()
}

func (c *core) Strong() (feed.StrongView, []string) {
	c.yield(c.name)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isEmpty {
		return nil, nil
	}
	return &strongView{world: c.world, history: c.history[strong][:c.applied[strong]+1], floor: c.floor[strong]}, nil
}

func (c *core) AwaitStrong(ctx context.Context, at feed.Position) error {
	hasReached := func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.isEmpty || uint64(c.applied[strong]) >= at.Version
	}
	for !hasReached() && ctx.Err() == nil {
		c.pause(ctx, 100*time.Millisecond)
	}
	return ctx.Err()
}

// liveLog is the log from Follow.
type liveLog struct {
	*core
	table    feed.Table
	position int
}

func (l *liveLog) Read(ctx context.Context, visit func(*kv.Entry) bool) (isDone bool, err error) {
	for {
		key, isAtEnd, err := l.next()
		if isAtEnd || err != nil {
			return isAtEnd, err
		}
		if e, err := l.read(ctx, key); err != nil || !visit(e) {
			return false, err
		}
	}
}

func (l *liveLog) next() (key int, isAtEnd bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t, err := l.tableLocked(l.table)
	if err != nil {
		return 0, false, err
	}
	keys := t.changedAfter(l.position)
	if len(keys) == 0 {
		l.position = l.applied[eventual]
		return 0, true, nil
	}
	if l.position = t.keys[keys[0]].version; l.position <= l.floor[eventual] {
		return 0, false, errors.New("the log has forgotten a change")
	}
	return keys[0], false, nil
}

// read returns a key's entry, and lets time pass before and after it looks.
func (l *liveLog) read(ctx context.Context, key int) (*kv.Entry, error) {
	l.pause(ctx, l.readTime)
	defer l.pause(ctx, l.readTime)
	l.mu.Lock()
	defer l.mu.Unlock()
	t, err := l.tableLocked(l.table)
	if err != nil {
		return nil, err
	}
	return l.enlarge(t.entry(key)), ctx.Err()
}

func (l *liveLog) Token() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return fmt.Sprint(l.position, l.applied[eventual])
}

func (*liveLog) Close() {}

// catchUpLog is the log from Resume or Copy.
type catchUpLog struct {
	liveLog
	keys []int
}

func (l *catchUpLog) Read(ctx context.Context, visit func(*kv.Entry) bool) (isDone bool, err error) {
	for continues := true; continues && len(l.keys) > 0; l.keys = l.keys[1:] {
		l.pause(ctx, l.catchUpTime)
		e, err := l.read(ctx, l.keys[0])
		if err != nil {
			return false, err
		}
		l.pause(ctx, l.catchUpTime)
		continues = visit(e)
	}
	return len(l.keys) == 0, nil
}

// strongView implements feed.StrongView. A version is an index of history.
type strongView struct {
	world   *world
	history []*state
	floor   int
}

func (v *strongView) last() *state         { return v.history[len(v.history)-1] }
func (v *strongView) Tables() []feed.Table { return v.last().tables(strong) }
func (*strongView) Close()                 {}

func (v *strongView) State() feed.StrongState {
	return feed.StrongState{History: 1, Version: uint64(len(v.history) - 1), Time: time.Now()}
}

func (v *strongView) Changes(after uint64, tables map[uint64]feed.Table, visit func(table, version uint64, e *kv.Entry) bool) error {
	if after < uint64(v.floor) {
		return feed.ErrCannotResume
	}
	for version := int(after) + 1; version < len(v.history); version++ {
		for _, t := range v.history[version] {
			for _, key := range t.changedAfter(version - 1) {
				if _, isWanted := tables[t.id]; isWanted && !visit(t.id, uint64(version), v.world.enlarge(t.entry(key))) {
					return nil
				}
			}
		}
	}
	return nil
}

func (v *strongView) Scan(table feed.Table, visit func(*kv.Entry) bool) error {
	t := &v.last()[tableIndex(table)]
	for key, c := range t.keys {
		if c.exists && !visit(v.world.enlarge(t.entry(key))) {
			break
		}
	}
	return nil
}

func (v *strongView) Get(table feed.Table, key string) (kv.Entry, error) {
	n, _ := strconv.Atoi(key)
	return *v.world.enlarge(v.last()[tableIndex(table)].entry(n)), nil
}
