// Package kinds says what each kind of table is: its name, the options and verbs that it refuses, the
// feature level and backup format that it needs, and how the rest of the program must treat it.
//
// All of that is in one table, in table.go, with a row for each [Kind]. Each table option is declared
// once, in options.go. Code outside a kind's own files does not look at the options that select a kind.
// It asks for a [Traits] value instead, or for a refusal:
//
//	if kinds.Has(options, kinds.Forwarded) { ... }
//	if err := kinds.Of(options).Refuse(kinds.Indexes, name); err != nil { ... }
//
// Every kind is a variety of Eventual or of Strong. A table can be of two varieties at once: a bag can be
// sharded, and tables that both sides of a network split created merge into one, such as a content table
// that is also a Redis table. [Of] names such a table after one of them, and [TraitsOf] gives it the
// traits of all.
package kinds

import (
	"fmt"
	"math/bits"
	"strings"

	"github.com/kvnode/kvnode/kv"
)

// Kind is a kind of table.
type Kind uint8

// The kinds.
const (
	Eventual Kind = iota
	Local
	Owned
	Content
	Redis
	Strong
	StrongRedis
	Bag
	Sharded
	numKinds
)

// All returns the kinds, the eventual ones first.
func All() []Kind {
	all := make([]Kind, numKinds)
	for k := range numKinds {
		all[k] = k
	}
	return all
}

// Of returns the kind of a table. The options of a strong table must have their Consistency, which
// stored options lack.
func Of(o kv.TableOptions) Kind {
	selected := selectedBy(&o)
	for _, k := range [...]Kind{Sharded, Bag, StrongRedis, Strong, Content, Redis, Owned, Local} {
		if selected.has(k) {
			return k
		}
	}
	return Eventual
}

// IsPlain reports whether a table is eventual, and of no other kind. Rights on key prefixes count only in
// such a table.
func IsPlain(o kv.TableOptions) bool { return selectedBy(&o) == 1<<Eventual }

// kindSet has a bit for each Kind.
type kindSet uint16

func (s kindSet) has(k Kind) bool { return s&(1<<k) != 0 }

// selectedBy returns every kind that the options ask for, whether or not they fit together.
func selectedBy(o *kv.TableOptions) kindSet {
	selected, redis := kindSet(1<<Eventual), Redis
	if o.Consistency == kv.Strong {
		selected, redis = 1<<Strong, StrongRedis
	}
	if o.Local {
		selected |= 1 << Local
	}
	if o.Owned != "" {
		selected |= 1 << Owned
	}
	if o.Copies != 0 {
		selected |= 1 << Content
	}
	if o.Type == kv.Redis {
		selected |= 1 << redis
	}
	if o.Type == kv.Bag {
		selected |= 1 << Bag
	}
	if !o.Shards.IsZero() {
		selected |= 1 << Sharded
	}
	return selected
}

// String returns the kind's name, which is one word.
func (k Kind) String() string { return rows[k].name }

// Summary says in a few words what the kind is for.
func (k Kind) Summary() string { return rows[k].summary }

// Flags returns the flags of 'kvnode table create' that select the kind.
func (k Kind) Flags() string { return rows[k].flags }

// Base returns Eventual or Strong, whichever the kind is a variety of.
func (k Kind) Base() Kind { return rows[k].base }

// BackupFormat returns the lowest major version of a backup that has a table of the kind.
func (k Kind) BackupFormat() int { return rows[k].backupFormat }

// Precedence decides what happens if both sides of a network split create a table of the same name. The
// table that has the name afterwards is of the kind with the higher number.
func (k Kind) Precedence() int { return rows[k].precedence }

// IsCache reports whether a table evicts keys, or is a Redis table with a time to live. The options must
// be without defaults.
func IsCache(o kv.TableOptions) bool { return o.Evict != "" || o.Type == kv.Redis && o.TTL != "" }

// IsVolatile reports whether a table loses its keys when all nodes stop, which its user may not expect. A table
// that evicts keys or ties them to their owners is meant to lose them.
func IsVolatile(o kv.TableOptions) bool {
	return o.Storage != kv.OnDisk && o.Evict == "" && !Has(o, Linearizable|OwnedKeys)
}

// UsesSites reports whether a table has kv.SiteScope or kv.AckRemote.
func UsesSites(o kv.TableOptions) bool { return o.Scope == kv.SiteScope || o.Ack == kv.AckRemote }

// Traits is a set of properties that tables have because of their kind.
type Traits uint16

// The traits.
const (
	// Linearizable tables are kept by Raft groups. They have versions and transactions, and no conflicts.
	Linearizable Traits = 1 << iota
	// Unreplicated tables have separate keys on each node, which no other member or read replica sees.
	Unreplicated
	// OwnedKeys are written only by the node whose name they start with, and deleted when it is gone.
	OwnedKeys
	// References are stored in place of the values, whose chunks are on only some nodes.
	References
	// TypedValues are stored in the encoding of package redis/value, and are not what readers see.
	TypedValues
	// SingleHome tables have one home node, which orders the writes to all keys.
	SingleHome
	// ManyValues means that a key has a set of values.
	ManyValues
	// KeyRanges of the table are kept by separate Raft groups.
	KeyRanges
	// Forwarded tables are not copied by read replicas, which forward all requests for them.
	Forwarded
	// NoHandler tables never run a conflict handler.
	NoHandler
	// NoThreeWay tables merge in their own way, and cannot have kv.MergeThreeWay.
	NoThreeWay
)

// TraitsOf returns the traits of a table. Stored options, which lack Consistency, do not give those of
// Strong. It takes a few nanoseconds and does not allocate; the fastest paths keep its result.
func TraitsOf(o *kv.TableOptions) (all Traits) {
	for s := selectedBy(o); s != 0; s &= s - 1 {
		all |= rows[bits.TrailingZeros16(uint16(s))].traits
	}
	return all
}

// Has reports whether a table has any of the wanted traits.
func Has(o kv.TableOptions, wanted Traits) bool { return TraitsOf(&o).Has(wanted) }

// Has reports whether t includes any of the wanted traits.
func (t Traits) Has(wanted Traits) bool { return t&wanted != 0 }

// Verb is an operation, or a family of operations, that some kind refuses.
type Verb uint8

// The verbs.
const (
	// Value reads the one value of a key.
	Value Verb = iota
	// MatchValues selects keys by a pattern for their values.
	MatchValues
	// Update stands for the writes that depend on what a key has.
	Update
	Incr
	// Remove deletes by value.
	Remove
	Functions
	Transactions
	// CompareValue is a transaction's condition on a value.
	CompareValue
	Indexes
	Transform
	// Shards lists, splits or merges shards.
	Shards
	Explain
	// Conflicts lists or settles conflicts.
	Conflicts
	// Handlers activates, rolls back, disables or shadows a handler.
	Handlers
	// Replay runs a module on recorded conflicts.
	Replay
	numVerbs
)

// Refuse returns the kv.ErrUnsupported, with advice, with which the kind refuses a verb on the named
// table. If the kind has the verb, it returns nil and does not allocate.
func (k Kind) Refuse(v Verb, table string) error {
	text := rows[k].refuses[v]
	if text == "" {
		return nil
	}
	return fmt.Errorf("%w: %s", kv.ErrUnsupported, strings.ReplaceAll(text, "{table}", table))
}
