package replica

import (
	"iter"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/ordered"
)

// Defaults for Options.
const (
	DefaultMaxDotKeys      = 65536
	DefaultMaxSiblings     = 256
	DefaultMaxSiblingBytes = 16 << 20
	DefaultListKeys        = 6
)

// Options configures a replica. A zero field selects the default.
type Options struct {
	// Ordered also keeps the keys in a B-tree, which makes iteration in key order cheap. It costs a
	// second copy of each key, and time whenever one is added or removed. The default is false.
	Ordered bool
	// MaxDotKeys limits the dot log, whose records take about 130 bytes each. The default is 65536.
	// Beyond the limit the oldest records are dropped, and a peer that lacks one of them needs a
	// full transfer. If all nodes that have such a mutation die before that, peers can differ
	// although their clocks are equal; Sum reveals it, and a full transfer in each direction
	// repairs it.
	MaxDotKeys int
	// MaxSiblings is the number of siblings at which a key rejects writes that replace none of
	// them. The default is 256.
	MaxSiblings int
	// MaxSiblingBytes is the same limit for the total size of the siblings. The default is 16 MiB.
	MaxSiblingBytes int
	// ListKeys is the largest span, in keys, whose versions a full transfer compares directly
	// instead of dividing it further. The default is 6. A smaller value costs more round trips, a
	// larger one more bytes for each isolated difference.
	ListKeys int
	// HasTags reserves timestamps for tags; see [Tag]. Without it, Write.Tag is ignored.
	HasTags bool
	// Contending, unless it is nil, makes expired values leave no trace in the merges of a three-way table. Among
	// returns siblings without those that had expired before the key was created again. It is not a function
	// field, because Options must stay comparable.
	Contending interface {
		Among(siblings []Version) []Version
	}
}

// Replica is one partition of a table on one node. Create it with New or Restore.
type Replica struct {
	self    clock.Actor
	options Options
	// taggedUntil limits the rate of tagged timestamps; see admitsTag.
	taggedUntil clock.Timestamp
	taggedUsers taggedUsers // see NameTags

	clock    clock.Clock
	deferred deferredDots
	hybrid   clock.Hybrid
	hash     *uint64 // cached hash of the clock, or nil

	objects   store
	incoming  *IncomingTransfer // the transfer in progress, or nil
	live      int               // number of keys with a value
	bytes     int64             // size of those keys and their values
	sum       sum128
	conflicts ordered.Strings
	contested int // number of keys with two or more values
	// differing and differingValues are the results of NumDiffering.
	differing, differingValues int
	expiries                   expiryQueue
	expiryRule                 ExpiryRule
	scratch                    scratch
	candidates                 ordered.Tree[hashedKey] // keys with ancestors but no history; nil if none
	sweep                      ancestrySweep
	forgetFrom                 hashedKey // where ForgetOverwritten continues
	forgotten                  *Ancestry // shared by all forgotten ancestries
	rootAncestry               *Ancestry // shared by all versions that overwrote nothing
	numAncestries              int       // number of keys with ancestors
	histories                  histories
	members                    []clock.Actor // as of the last collection; nil before the first
	threeWay                   threeWay

	stripQueue    stripQueue
	writers       map[clock.Actor]int                        // number of stored versions by actor
	final         map[clock.Actor]clock.Entry                // accepted mutations of each dead actor
	finalizing    map[clock.Actor]struct{}                   // actors in final whose mutations have not all arrived
	unknownLosses bool                                       // see IsVague
	tombstones    map[clock.Actor]ordered.Tree[tombstoneKey] // keys with only tombstones, by the first one's actor
	deletedSince  map[clock.Actor]uint64                     // the first of those that may have ancestors; see ForgetDeleted
	stable        map[clock.Actor]*stableClock               // by member, while tombstones or ancestries exist
	horizon       horizon

	notifier notifier
	meter    meter // nil if there is none

	log        *dotLog
	outbox     outbox
	watermarks map[clock.Actor]*clock.Clock // what each other member is known to have

	dirty         map[string]Predecessor // keys changed since Keep; nil if changes are not tracked
	dirtyBytes    int64                  // size of those keys and their values
	isStateDirty  bool                   // the clock or its metadata has changed since Keep
	outdated      []uint64               // hashes of keys; see spill_contexts.go
	restoredClock *clock.Clock           // the clock at Restore, until all members cover it
	// newestRestored is the result of NewestRestored.
	newestRestored clock.Timestamp

	storesPatches, hasStoredPatches bool // see StorePatches
	dependents                      dependentRecords
}

// scratch holds a key's single version before and after a change, to avoid allocating.
type scratch struct {
	old, next [1]Version
}

// New returns an empty replica that writes as the actor self. It panics if self is zero.
func New(self clock.Actor, o Options) *Replica {
	if self.IsZero() {
		panic("replica: self is the zero actor")
	}
	o = o.withDefaults()
	r := &Replica{
		self:         self,
		options:      o,
		forgotten:    &Ancestry{},
		rootAncestry: &Ancestry{fromRoot: true},
		writers:      map[clock.Actor]int{},
		final:        map[clock.Actor]clock.Entry{},
		finalizing:   map[clock.Actor]struct{}{},
		tombstones:   map[clock.Actor]ordered.Tree[tombstoneKey]{},
		stable:       map[clock.Actor]*stableClock{},
		log:          newDotLog(o.MaxDotKeys),
		watermarks:   map[clock.Actor]*clock.Clock{},
	}
	r.objects.forgotten, r.objects.rootAncestry = r.forgotten, r.rootAncestry
	if o.Ordered {
		r.objects.order = &order{}
	}
	return r
}

func (o Options) withDefaults() Options {
	if o.MaxDotKeys <= 0 {
		o.MaxDotKeys = DefaultMaxDotKeys
	}
	if o.MaxSiblings <= 0 {
		o.MaxSiblings = DefaultMaxSiblings
	}
	if o.MaxSiblingBytes <= 0 {
		o.MaxSiblingBytes = DefaultMaxSiblingBytes
	}
	if o.ListKeys <= 0 {
		o.ListKeys = DefaultListKeys
	}
	return o
}

// Adopt hands the replica over to the node's next incarnation, whose actor self must never have
// written anywhere. The data, the clock and the dot log are kept. Unsent mutations stay in the
// outbox and are sent with all logged dots of their keys, like mutations of any other actor.
func (r *Replica) Adopt(self clock.Actor) {
	if self.IsZero() {
		panic("replica: self is the zero actor")
	}
	r.noteAuthor()
	r.self = self
	r.incoming = nil
	r.outbox.touchAll()
	r.ForgetMember(self)
}

// Self returns the actor under which this replica writes.
func (r *Replica) Self() clock.Actor {
	return r.self
}

// Clock returns a copy of the clock: the set of mutations that this replica has.
func (r *Replica) Clock() clock.Clock {
	return r.clock.Clone()
}

// Entry returns a copy of the clock's entry for an actor.
func (r *Replica) Entry(a clock.Actor) clock.Entry {
	return r.clock.Entry(a).Clone()
}

// Has reports whether the clock contains a mutation.
func (r *Replica) Has(d clock.Dot) bool { return r.clock.Has(d) }

// Actors returns the actors in the clock, sorted.
func (r *Replica) Actors() []clock.Actor {
	return r.clock.Actors()
}

// ClockHash returns the hash of the clock. It caches the result, so it needs the write lock.
func (r *Replica) ClockHash() uint64 {
	if r.hash == nil {
		h := r.clock.Hash()
		r.hash = &h
	}
	return *r.hash
}

// clockChanged must be called after every change to the clock or to the final entries.
func (r *Replica) clockChanged() {
	r.hash = nil
	r.isStateDirty = r.dirty != nil
}

// Len returns the number of keys that have a value.
func (r *Replica) Len() int {
	return r.live
}

// Bytes returns the total size of the keys that have a value, and of their values.
func (r *Replica) Bytes() int64 {
	return r.bytes
}

// NumConflicts returns the number of keys that have two or more versions, at least one of which is
// a value.
func (r *Replica) NumConflicts() int {
	return r.conflicts.Len()
}

// NumContested returns the number of keys that have two or more values. Unlike NumConflicts, it
// excludes keys where a single value conflicts with tombstones.
func (r *Replica) NumContested() int {
	return r.contested
}

// NumDiffering returns the number of keys that NumConflicts counts, and of those that NumContested counts,
// without the keys whose siblings are all equal.
func (r *Replica) NumDiffering() (conflicts, contested int) {
	return r.differing, r.differingValues
}

// NumUnstable returns the number of mutations in the dot log, which some member may still lack.
func (r *Replica) NumUnstable() int {
	return r.log.len()
}

// Sum returns the audit sum: the sum of all keys' fingerprints modulo 2^128, high word first.
// Replicas with equal clocks have equal sums unless there is a bug or memory is corrupt.
func (r *Replica) Sum() [2]uint64 {
	return r.sum
}

// Get returns the key's versions sorted by dot, including tombstones, or nil if there are none. The
// slice is immutable and may be retained.
func (r *Replica) Get(key string) []Version {
	if c := r.objects.find(key); c != nil {
		return r.objects.versions(c, nil)
	}
	return nil
}

// Sole returns the key's version if it has exactly one, which may be a tombstone or have expired.
// Unlike Get, it does not allocate.
func (r *Replica) Sole(key string) (v Version, ok bool) {
	c := r.objects.find(key)
	ok = c != nil && r.objects.sole(c, &v)
	return v, ok
}

// Context returns the key's filled causal context in a new map. A write with this context replaces
// the versions that Get returns.
func (r *Replica) Context(key string) clock.Context {
	return r.filled(Object{Context: r.storedContext(key)})
}

// AppendContext appends the key's filled context to dst as one dot per actor, sorted.
func (r *Replica) AppendContext(dst []clock.Dot, key string) []clock.Dot {
	return r.appendFilled(dst, r.storedContext(key))
}

// appendFilled is AppendContext for a key with the given stored context.
func (r *Replica) appendFilled(dst []clock.Dot, stored clock.Context) []clock.Dot {
	from := len(dst)
	for a, e := range r.clock.All() {
		if e.Base > 0 {
			dst = append(dst, clock.Dot{Actor: a, Counter: max(e.Base, stored[a])})
		}
	}
	for a, n := range stored {
		if r.clock.Base(a) == 0 {
			dst = append(dst, clock.Dot{Actor: a, Counter: n})
		}
	}
	slices.SortFunc(dst[from:], clock.Dot.Compare)
	return dst
}

func (r *Replica) storedContext(key string) clock.Context {
	if r.stripQueue.keys == 0 {
		return nil
	}
	return r.objects.context(r.objects.find(key))
}

// All yields every key that has a value, with its versions. The keys are sorted only if the replica
// is ordered. The replica must not be modified during the iteration.
func (r *Replica) All() iter.Seq2[string, []Version] {
	if r.options.Ordered {
		return r.Ascend("")
	}
	return skipTombstones(r.objects.all())
}

// Ascend yields the keys that have a value in key order, starting at from. An unordered replica has
// to sort its keys first.
func (r *Replica) Ascend(from string) iter.Seq2[string, []Version] {
	return skipTombstones(r.objects.ascend(from))
}

// Prefix yields the keys that have a value and start with prefix, in key order. An unordered
// replica has to sort its keys first.
func (r *Replica) Prefix(prefix string) iter.Seq2[string, []Version] {
	return func(yield func(string, []Version) bool) {
		for key, versions := range r.Ascend(prefix) {
			if !strings.HasPrefix(key, prefix) || !yield(key, versions) {
				return
			}
		}
	}
}

// Keys returns up to limit keys that have a value and sort after the given key, in key order. An
// unordered replica has to sort its keys first.
func (r *Replica) Keys(after string, limit int) []string {
	var keys []string
	if limit <= 0 {
		return nil
	}
	r.objects.ascendKeys(after+"\x00", func(key string) bool {
		if r.spilledCell(key) != nil || !IsAbsent(r.Get(key)) {
			keys = append(keys, key)
		}
		return len(keys) < limit
	})
	return keys
}

// Conflicts yields the keys counted by NumConflicts, in key order. It uses an index and does not
// visit other keys.
func (r *Replica) Conflicts() iter.Seq[string] {
	return r.conflicts.Scan
}

// filled returns the context of o joined with the bases of the clock.
func (r *Replica) filled(o Object) clock.Context {
	ctx := r.clock.Bases()
	ctx.Join(o.Context)
	return ctx
}

// skipTombstones filters out the entries that have no value.
func skipTombstones(entries iter.Seq2[string, entry]) iter.Seq2[string, []Version] {
	return func(yield func(string, []Version) bool) {
		for key, e := range entries {
			if !IsAbsent(e.Versions) && !yield(key, e.Versions) {
				return
			}
		}
	}
}

// keysWithVersion returns, sorted, the keys that have a version or tombstone whose dot satisfies is.
func (r *Replica) keysWithVersion(is func(clock.Dot) bool) []string {
	var buf [1]Version
	return r.objects.keysWhere(func(c *cell) bool {
		if c.isSpilled() {
			return is(r.objects.spilled(c).head.Dot)
		}
		return slices.ContainsFunc(r.objects.versions(c, &buf), func(v Version) bool { return is(v.Dot) })
	})
}

// IsOrdered reports whether the replica keeps a sorted index; see [Options].
func (r *Replica) IsOrdered() bool { return r.options.Ordered }

// Between yields the keys in the range [from, to), in ascending or descending order. An empty to
// means no upper bound. Keys without a value are included. The replica must be ordered.
func (r *Replica) Between(from, to string, reverse bool) iter.Seq[string] {
	keys := &r.objects.order.keys
	return func(yield func(string) bool) {
		keys.Walk(ordered.Range[string]{From: from, To: to, Descending: reverse}, yield)
	}
}

// FromHash visits the stored keys in the order of their hashes, from the given one on, until visit
// returns false. The hashes are the same at all replicas.
func (r *Replica) FromHash(from uint64, visit func(hash uint64, key string, versions []Version) bool) {
	var rooms slab[[1]Version]
	r.objects.trie.ascend(from, func(k slot) bool {
		at := k.hashedKey()
		return at.keyHash < from || visit(at.keyHash, at.key, r.objects.versions(k.cell, rooms.one()))
	})
}

// Behind yields the keys that follow last in hash order, which is the same on all replicas. last
// need not exist; if it is empty, all keys are yielded. Keys without a value are included.
func (r *Replica) Behind(last string) iter.Seq[string] {
	var from hashedKey
	if last != "" {
		from = hashed(last)
	}
	return func(yield func(string) bool) {
		r.objects.trie.ascend(from.keyHash, func(k slot) bool { return !from.isBefore(k.hashedKey()) || yield(k.key()) })
	}
}
