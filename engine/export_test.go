package engine

import (
	"runtime"
	"slices"
	"weak"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/busykeys"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/readinfo"
	"github.com/kvnode/kvnode/kv"
)

// ForgeToken makes a well-formed token of any context, as only a member can.
func ForgeToken(e *Engine, table, key string, seen clock.Context) (string, error) {
	t, err := e.shared.store.table(table)
	if err != nil {
		return "", err
	}
	return e.shared.token(t, key, seen, nil, readinfo.Info{}), nil
}

// NumActors counts the entries of a key's full context.
func NumActors(e *Engine, table, key string) int {
	_, seen := auditedPartition(e, table, key).read(key)
	return len(seen)
}

// IsPartial reports whether a node cannot expand a context.
func IsPartial(e *Engine, table, key, context string) bool {
	got, err := (&Driver{engine: e, core: e.loop.core}).ExpandContext(table, key, context)
	return err == nil && got.IsPartial
}

// LastWrite returns the time up to which a node would warn of unchecked writes to a table.
func LastWrite(e *Engine, table string) int64 {
	t, _ := e.shared.store.table(table)
	return t.checks.warnings.lastWrite.Load()
}

// NumQuarantines counts the quarantine records of the catalogue.
func NumQuarantines(e *Engine) int {
	return e.shared.store.numQuarantines()
}

// Unstable counts the mutations, those of the catalogue included, that are not known to be at every
// known member.
func Unstable(e *Engine) int {
	n := 0
	for _, p := range e.shared.everyPartition() {
		p.mu.RLock()
		n += p.rep.NumUnstable()
		p.mu.RUnlock()
	}
	return n
}

// LoseModule removes a module's first chunk, as if the node that had it died before it was
// replicated.
func LoseModule(e *Engine, sha256 string) error {
	_, events, err := e.shared.deleteCatalogue(chunkKey(sha256, 0), e.shared.stamp())
	e.shared.report(events...)
	return err
}

// Break flips a bit of a stored value, as faulty memory does. The empty table name means the
// catalogue.
func Break(e *Engine, table, key string, sibling int) {
	p := auditedPartition(e, table, key)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rep.Get(key)[sibling].Value[0] ^= 1
}

// Forge replaces the value under the dot of a key's version, with matching checksums.
func Forge(e *Engine, table, key, value string) {
	p := auditedPartition(e, table, key)
	p.mu.Lock()
	defer p.mu.Unlock()
	v := p.rep.Get(key)[0]
	p.rep.Correct(key, []replica.Version{{Dot: v.Dot, Stamp: v.Stamp, Value: []byte(value)}})
}

// Remove makes a node lose the versions of a key, as if it had applied a covering write whose dot
// it already knew.
func Remove(e *Engine, table, key string) {
	p := auditedPartition(e, table, key)
	p.mu.Lock()
	defer p.mu.Unlock()
	gone := replica.Packed{Key: key, Object: replica.Object{Context: p.rep.Context(key)}}
	if _, err := p.rep.Receive(replica.Delta{Objects: []replica.Packed{gone}}); err != nil {
		panic("remove: " + err.Error())
	}
}

// Give lets a node receive objects of a key, as if a member had sent them.
func Give(e *Engine, table, key string, deltas ...replica.Delta) error {
	t, err := e.shared.store.table(table)
	if err != nil {
		return err
	}
	p := t.partition(key)
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, d := range deltas {
		if _, err := p.rep.Receive(d); err != nil {
			return err
		}
	}
	e.post(conflictNoticed{t: t, key: key})
	return nil
}

// Sums returns the audit sum of a key's partition at a node.
func Sums(e *Engine, table, key string) [2]uint64 {
	p := auditedPartition(e, table, key)
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.Sum()
}

// CatalogueKey returns the first key of the catalogue with a prefix.
func CatalogueKey(e *Engine, prefix string) string {
	p := e.shared.store.catalogue
	p.mu.RLock()
	defer p.mu.RUnlock()
	for key := range p.rep.Prefix(prefix) {
		return key
	}
	return ""
}

func auditedPartition(e *Engine, table, key string) *partition {
	if table == "" {
		return e.shared.store.catalogue
	}
	t, err := e.shared.store.table(table)
	if err != nil {
		panic("no table " + table)
	}
	return t.partition(key)
}

// WatchLog is the number of changes that are kept for a table's watchers, outdated ones included.
func WatchLog(e *Engine, table string) int {
	t, err := e.shared.store.table(table)
	if err != nil {
		return 0
	}
	return t.log.Len()
}

// WatchBytes is what the change logs of all tables count against the node's bound.
func WatchBytes(e *Engine) int64 { return e.shared.store.changeLogs.Used() }

// Remembers reports whether a node still tracks which catalogue mutations another incarnation has.
func Remembers(e *Engine, member clock.Actor) bool {
	p := e.shared.store.catalogue
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.Knows(member, clock.Dot{Actor: p.rep.Self(), Counter: 1})
}

// NumRetirements counts the retirement records that a node knows.
func NumRetirements(e *Engine) int { return len(e.shared.store.retirements()) }

// NumShadowTallies counts the tables for which a node has a shadow report.
func NumShadowTallies(e *Engine) int {
	b := e.shared.store.shadows
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.m)
}

// NumTombstones counts the keys of all tables of which nothing but deletes is left.
func NumTombstones(e *Engine) int { return e.shared.store.numTombstones() }

// inStep is an input that runs in the step.
type inStep func(*Core)

func (do inStep) apply(c *Core) { do(c) }

// HomeOf returns the name of a key's home in a node's view.
func HomeOf(e *Engine, table, key string) clock.Actor {
	home := make(chan clock.Actor)
	e.post(inStep(func(c *Core) { home <- c.members.homeOf(c.shared.store.tables[table], key) }))
	return <-home
}

// NumHeld counts the stored keys of a table, including expired ones.
func NumHeld(e *Engine, table string) (n int) {
	t, _ := e.shared.store.table(table)
	for _, p := range t.parts {
		n += p.numKeys()
	}
	return n
}

// WriteUnsent writes a value whose mutation is lost on its way to all other members.
func WriteUnsent(e *Engine, table, key string, value []byte) (err error) {
	t, _ := e.shared.store.table(table)
	t.partition(key).update(func(r *replica.Replica) {
		_, err = r.Write(replica.Write{Key: key, Value: value})
		r.Drain(kv.MaxValueBytes)
	})
	return err
}

// MaybeRunBatches performs an effect if it runs Redis commands. The next Step takes the results.
func MaybeRunBatches(d *Driver, effect Effect) {
	if f, ok := effect.(*runBatches); ok {
		d.engine.runJobs(f.jobs)
	}
}

// HistoryBytes returns the memory that the node's records of edits take.
func HistoryBytes(e *Engine) int64 {
	used, _ := e.shared.historyUse()
	return used
}

// WatchRelease returns a function that reports whether all replicas of a table have become garbage.
func WatchRelease(e *Engine, table string) (isReleased func() bool) {
	t, _ := e.shared.store.table(table)
	var replicas []weak.Pointer[replica.Replica]
	for _, p := range t.parts {
		p.view(func(r *replica.Replica) { replicas = append(replicas, weak.Make(r)) })
	}
	return func() bool {
		runtime.GC()
		runtime.GC() // empties the pools
		return !slices.ContainsFunc(replicas, func(r weak.Pointer[replica.Replica]) bool { return r.Value() != nil })
	}
}

// HoldStep queues an input that blocks the step until release is closed.
func HoldStep(e *Engine, release <-chan struct{}) { e.post(inStep(func(*Core) { <-release })) }

// ForgetResults drops the merged values that a node has cached for a table.
func ForgetResults(e *Engine, table string) {
	if t, err := e.shared.store.table(table); err == nil {
		t.views.clear()
	}
}

// ForgetMergedValues drops the merged values that clients have read of a table, as a lack of room does.
func ForgetMergedValues(e *Engine, table string) {
	e.shared.store.mergedValues.erase(table, func(string, clock.Timestamp) bool { return true })
}

// ForgetBusyKeys keeps a node from settling early at its next write. No write may be in progress.
func ForgetBusyKeys(e *Engine) { e.busyKeys = busykeys.Tracker{} }
