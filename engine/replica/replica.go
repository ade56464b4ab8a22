// Package replica is one partition of a table at one node: which versions of its keys are known, which mutations are known, and what peers
// still need. It is a pure state machine: it starts no goroutine, takes no lock, reads no clock, draws no random number and does no I/O. The
// caller holds a lock around every call; calls that only read (Get, Context, Check, Len, the iterators) may run side by side.
//
// The algorithms are those of DottedDB (Gonçalves, Almeida, Baquero, Fonte, SRDS 2017) under full replication: a node-wide dotted clock, objects
// whose contexts are stored stripped of what that clock says, deletes without tombstones, and anti-entropy by the mutations that a peer lacks.
package replica

import (
	"iter"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/clock"
	"github.com/tidwall/btree"
)

// Defaults of Options.
const (
	DefaultMaxDotKeys      = 65536
	DefaultMaxSiblings     = 256
	DefaultMaxSiblingBytes = 16 << 20
	DefaultListKeys        = 6
)

// Options shape a replica. A field that is zero has its default.
type Options struct {
	// Ordered keeps the keys in a B-tree too, so that iteration in key order is cheap from any key.
	// Default false. It costs a second copy of each key, and time when one comes or goes.
	Ordered bool
	// MaxDotKeys bounds the log of mutations that are not yet known to be everywhere, in entries of about 130 bytes. Default 65536. Past it the
	// oldest go, and a peer that lacks one of those must take everything. If the nodes that have such a mutation then die before any peer took
	// everything, peers can differ under equal clocks; Sum shows it, and a full transfer each way mends it.
	MaxDotKeys int
	// MaxSiblings is the number of siblings of a key from which on a write that replaces none is refused. Default 256.
	MaxSiblings int
	// MaxSiblingBytes is the size in bytes of the siblings of a key from which on a write that replaces none is refused. Default 16 MiB.
	MaxSiblingBytes int
	// ListKeys is the number of keys up to which a full transfer compares versions one by one, and above which it compares the sums of spans of
	// keys. Default 6. Fewer cost more round trips, more cost bytes for a lone difference.
	ListKeys int
}

// Replica is one partition of a table at one node. Make it with New.
type Replica struct {
	self    clock.Actor
	options Options

	clock    clock.Clock
	deferred deferredDots
	hybrid   clock.Hybrid
	hash     *uint64 // the clock's hash; nil when the clock changed since

	objects       store
	incoming      *IncomingTransfer // the transfer that is under way here, or nil
	live          int               // keys with a value
	bytes         int64             // size of those keys and their values
	sum           sum128
	conflicts     btree.Set[string]
	contested     int // keys with two or more values
	expiries      expiryQueue
	scratch       scratch
	candidates    *btree.BTreeG[hashedKey] // the keys with pasts to which no trail leads any more; nil for none
	sweep         ancestrySweep
	forgotten     *Ancestry // stands for all pasts that are not remembered
	rootAncestry  *Ancestry // stands for those of versions that have overwritten nothing
	numAncestries int       // keys with versions that have pasts
	histories     histories
	members       []clock.Actor // the known members, as of the last collection; nil before the first

	stripQueue    stripQueue
	writers       map[clock.Actor]int                         // how many versions are here of each actor
	final         map[clock.Actor]clock.Entry                 // dead actors and those of their mutations that count
	finalizing    map[clock.Actor]struct{}                    // those of sealed whose entries are not closed yet
	unknownLosses bool                                        // some lost mutations of the dead are known here without their keys
	tombstones    map[clock.Actor]*btree.BTreeG[tombstoneKey] // keys of which deletes are left alone, by the first of these
	stable        map[clock.Actor]*stableClock                // what the members have seen, while there are such keys, or pasts

	notifier notifier

	log        *dotLog
	outbox     outbox
	watermarks map[clock.Actor]*clock.Clock // what each other member is known to have

	dirty         map[string]struct{} // the keys that have changed since Keep, or nil where nothing is kept
	isStateDirty  bool                // so has the clock, or what belongs to it
	restoredClock *clock.Clock        // what was known when the replica was restored, until all members have that
}

// scratch is room for the sole versions of a key before and after one change.
type scratch struct {
	old, next [1]Version
}

// New returns an empty replica at the incarnation self, which must not be the zero Actor.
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
		tombstones:   map[clock.Actor]*btree.BTreeG[tombstoneKey]{},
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

// Adopt hands the replica to the next incarnation of its node. Data, clock and log stay; mutations that were not sent yet stay in the outbox,
// and travel with everything that is not stable of their keys, as news of another actor do. self must never have written anywhere.
func (r *Replica) Adopt(self clock.Actor) {
	if self.IsZero() {
		panic("replica: self is the zero actor")
	}
	r.self = self
	r.incoming = nil
	r.outbox.touchAll()
	r.ForgetMember(self)
}

// Self returns the incarnation that writes here.
func (r *Replica) Self() clock.Actor {
	return r.self
}

// Clock returns a copy of the clock: the mutations that this replica has.
func (r *Replica) Clock() clock.Clock {
	return r.clock.Clone()
}

// Entry returns what is known of an actor's mutations, as a copy.
func (r *Replica) Entry(a clock.Actor) clock.Entry {
	return r.clock.Entry(a).Clone()
}

// Actors returns the actors of whose mutations any are known, in the order of their bytes.
func (r *Replica) Actors() []clock.Actor {
	return r.clock.Actors()
}

// ClockHash returns the hash of the clock. It remembers it until the clock changes, so that it counts as a call that writes.
func (r *Replica) ClockHash() uint64 {
	if r.hash == nil {
		h := r.clock.Hash()
		r.hash = &h
	}
	return *r.hash
}

// clockChanged follows each change of the clock, and of what is known of dead actors.
func (r *Replica) clockChanged() {
	r.hash = nil
	r.isStateDirty = r.dirty != nil
}

// Len returns the number of keys with a value.
func (r *Replica) Len() int {
	return r.live
}

// Bytes returns the size in bytes of the keys with a value and of their values.
func (r *Replica) Bytes() int64 {
	return r.bytes
}

// NumConflicts returns the number of keys with two or more versions, one of which is a value.
func (r *Replica) NumConflicts() int {
	return r.conflicts.Len()
}

// NumContested returns the number of keys with two or more versions that are values: NumConflicts without the keys at which a lone value meets deletes.
func (r *Replica) NumContested() int {
	return r.contested
}

// NumUnstable returns the number of mutations in the log: those that some known member may still lack.
func (r *Replica) NumUnstable() int {
	return r.log.len()
}

// Sum returns the audit sum: the sum over all keys of a hash of the key, its dots, stamps and values, modulo 2^128, high word first. Replicas
// with equal clocks have equal sums; anything else is a bug or broken memory.
func (r *Replica) Sum() [2]uint64 {
	return r.sum
}

// Get returns the versions of the key sorted by dot, deletes included, nil when it has none. The slice stays valid and is never changed.
func (r *Replica) Get(key string) []Version {
	e, _ := r.objects.get(key)
	return e.Versions
}

// Sole returns the version of a key that has exactly one, which may be a delete or have expired.
// Unlike Get it allocates nothing.
func (r *Replica) Sole(key string) (v Version, ok bool) {
	c := r.objects.trie.find(hashed(key))
	ok = c != nil && r.objects.sole(c, &v)
	return v, ok
}

// Context returns everything that this replica knows of the key, as a new map: what a write must name to replace what Get returns.
func (r *Replica) Context(key string) clock.Context {
	return r.filled(Object{Context: r.storedContext(key)})
}

// AppendContext appends Context to dst, as the last dot of each actor, sorted.
func (r *Replica) AppendContext(dst []clock.Dot, key string) []clock.Dot {
	from, stored := len(dst), r.storedContext(key)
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
	return r.objects.context(r.objects.trie.find(hashed(key)))
}

// All yields every key that has a value, with its versions: in key order when the replica is ordered, in no order otherwise. The replica must not be changed
// during the iteration.
func (r *Replica) All() iter.Seq2[string, []Version] {
	if r.options.Ordered {
		return r.Ascend("")
	}
	return skipTombstones(r.objects.all())
}

// Ascend yields the keys with a value from the given key on, in key order. A replica that is not ordered sorts all its keys first.
func (r *Replica) Ascend(from string) iter.Seq2[string, []Version] {
	return skipTombstones(r.objects.ascend(from))
}

// Prefix yields the keys that have a value and begin with prefix, in key order. A replica that is not ordered sorts all its keys first.
func (r *Replica) Prefix(prefix string) iter.Seq2[string, []Version] {
	return func(yield func(string, []Version) bool) {
		for key, versions := range r.Ascend(prefix) {
			if !strings.HasPrefix(key, prefix) || !yield(key, versions) {
				return
			}
		}
	}
}

// Keys returns up to limit keys that have a value and come after the given key, in key order. A replica that is not ordered sorts all its
// keys first.
func (r *Replica) Keys(after string, limit int) []string {
	var keys []string
	if limit <= 0 {
		return nil
	}
	for key := range r.Ascend(after + "\x00") {
		keys = append(keys, key)
		if len(keys) == limit {
			break
		}
	}
	return keys
}

// Conflicts yields the keys with two or more versions, one of which is a value, in key order. It costs nothing for the keys that have one.
func (r *Replica) Conflicts() iter.Seq[string] {
	return r.conflicts.Scan
}

// filled returns the context of o joined with the bases of the clock.
func (r *Replica) filled(o Object) clock.Context {
	ctx := r.clock.Bases()
	ctx.Join(o.Context)
	return ctx
}

// skipTombstones leaves out the entries that have no value.
func skipTombstones(entries iter.Seq2[string, entry]) iter.Seq2[string, []Version] {
	return func(yield func(string, []Version) bool) {
		for key, e := range entries {
			if !IsAbsent(e.Versions) && !yield(key, e.Versions) {
				return
			}
		}
	}
}

// keysWithVersion returns the keys that have a version for which is is true, deletes included, sorted.
func (r *Replica) keysWithVersion(is func(Version) bool) []string {
	var buf [1]Version
	return r.objects.keysWhere(func(c *cell) bool { return slices.ContainsFunc(r.objects.versions(c, &buf), is) })
}
