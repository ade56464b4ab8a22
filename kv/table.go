package kv

import (
	"cmp"
	"context"
	"fmt"
	"time"
)

// TableType says how a table's keys are indexed.
type TableType string

// The table types.
const (
	// Set indexes keys by hash: fastest, no order.
	Set TableType = "set"
	// OrderedSet keeps keys in order: Match with a literal prefix is a range scan.
	OrderedSet TableType = "ordered_set"
)

// AckLevel says how many nodes have applied a write when it returns.
type AckLevel string

// The acknowledgement levels.
const (
	// AckLocal returns once this node has applied the write.
	AckLocal AckLevel = "local"
	// AckOne waits for one node besides this one.
	AckOne AckLevel = "one"
	// AckQuorum waits for a majority of the known members, this node included.
	AckQuorum AckLevel = "quorum"
	// AckAll waits for every connected member. A member that leaves meanwhile is not waited for.
	AckAll AckLevel = "all"
)

// AckLevels are all levels, in the order above.
func AckLevels() []AckLevel { return []AckLevel{AckLocal, AckOne, AckQuorum, AckAll} }

// Policy says what a reader sees of a conflict that no handler decides.
type Policy string

// The policies for tables without a handler.
const (
	// Keep shows the latest value and says that there are siblings.
	Keep Policy = "keep"
	// LWW shows the version with the latest stamp; where that is a delete, the key is absent.
	LWW Policy = "lww"
	// RestartNode is LWW, and the merging node restarts once for each conflict.
	RestartNode Policy = "restart"
)

// Deletes says what becomes of a delete that a concurrent put has not seen, nor it the put.
type Deletes string

// What becomes of deletes.
const (
	// HiddenDeletes lets the put win unseen.
	HiddenDeletes Deletes = "hidden"
	// VisibleDeletes keeps the delete as a version without a value beside the put, so that the
	// handler decides.
	VisibleDeletes Deletes = "visible"
)

// Storage says where a table is kept.
type Storage string

// Where tables are kept.
const (
	// InMemory keeps a table in the memory of its nodes alone. TableInfo leaves it out.
	InMemory Storage = "memory"
	// OnDisk keeps a table on disc too, so that it outlives the processes.
	OnDisk Storage = "disc"
)

// Canonical maps the spelling "disk" to [OnDisk], whose value in JSON, in stored data and between
// nodes is "disc". It returns any other value unchanged.
func (s Storage) Canonical() Storage {
	if s == "disk" {
		return OnDisk
	}
	return s
}

// Sync says whether writes to a table on disc wait until they are there.
type Sync string

// When a table on disc is written there.
const (
	// SyncAlways acknowledges a write once it is on disc at every node that counts for its level.
	SyncAlways Sync = "always"
	// SyncNever acknowledges a write once it is in memory there. The disc follows, soon as a rule.
	SyncNever Sync = "never"
)

// Patience is for how long changes may wait to be written to disc. It is 0 for SyncAlways, and
// for what is no Sync.
func (s Sync) Patience() time.Duration {
	if s == SyncNever {
		return MaxSync
	}
	d, err := time.ParseDuration(string(s))
	if err != nil {
		return 0
	}
	return min(max(d, 0), MaxSync)
}

// MaxSync is the longest time that a Sync may name, and for which changes wait at most.
const MaxSync = 10 * time.Second

// Order says where the writes of a table are decided.
type Order string

// Where writes are decided.
const (
	// AnyOrder lets every node take plain writes by itself. TableInfo leaves it out.
	AnyOrder Order = "any"
	// HomeOrder sends all writes through the homes of their keys, so that connected nodes make no
	// conflicts. A context is a condition then, and a batch all or nothing for each home.
	HomeOrder Order = "home"
)

// TableAlterer is a Store whose tables can change.
type TableAlterer interface {
	// AlterTable gives a table other options in the whole cluster; zero fields of o stay as they are.
	// The type and whether it is replicated cannot change: ErrBadOption. With storage OnDisk it returns
	// once every connected member with a disc has the table there; InMemory drops the sync.
	AlterTable(ctx context.Context, name string, o TableOptions) (TableInfo, error)
}

// TableOptions say what a table is like; see also [TableAlterer]. Zero fields mean the defaults: set, all, keep,
// hidden, the table's own name.
type TableOptions struct {
	Type       TableType `json:"type"`
	Ack        AckLevel  `json:"ack"`
	Unresolved Policy    `json:"unresolved"`
	Deletes    Deletes   `json:"deletes"`
	// Handler is the plugin that judges this table's conflicts: a built-in one, or one that is
	// installed, now or later. A name that is misspelt is no error: TableInfo.Active is nil until a
	// module of that name is there, and meanwhile Unresolved decides.
	Handler string `json:"handler"`
	// Local tables are not replicated.
	Local bool `json:"local"`
	// Storage is where the table is kept. For a new table without one the node decides that creates
	// it; a table that is there agrees with that, also without a Sync.
	Storage Storage `json:"storage,omitempty"`
	// Sync is when a table on disc is written there: SyncAlways, the default, which TableInfo
	// leaves out; SyncNever; or a time such as "100ms", MaxSync at most.
	Sync Sync `json:"sync,omitempty"`
	// Order is where writes are decided. A table that is there agrees with none.
	Order Order `json:"order,omitempty"`
	// TTL is the time to live of what is written without one; TableInfo leaves NoTTL out. A table
	// that is there agrees with the empty one.
	TTL TTL `json:"ttl,omitempty"`
	// Consistency is the kind of table. Only a whole node takes Strong, and no record of the
	// catalogue or of a backup has it.
	Consistency Consistency `cbor:"-" json:"consistency,omitempty"`
}

// String names the options as the command line takes them.
func (o TableOptions) String() string {
	return fmt.Sprintf("type=%s ack=%s unresolved=%s deletes=%s handler=%s local=%t storage=%s sync=%s order=%s ttl=%s",
		o.Type, o.Ack, o.Unresolved, o.Deletes, o.Handler, o.Local, cmp.Or(o.Storage, InMemory), cmp.Or(o.Sync, SyncAlways),
		cmp.Or(o.Order, AnyOrder), cmp.Or(o.TTL, NoTTL))
}

// TableInfo describes one table at this node.
type TableInfo struct {
	Name      string       `json:"name"`
	Epoch     uint64       `json:"epoch"`
	Options   TableOptions `json:"options"`
	Keys      int          `json:"keys"`
	Bytes     int64        `json:"bytes"`
	Conflicts int          `json:"conflicts"`
	// Unstable counts the mutations that some known member has not confirmed yet.
	Unstable int `json:"unstable"`
	// Active is the handler record in force, nil when no handler is installed.
	Active *Handler `json:"active,omitempty"`
	// Earlier are the records before it whose modules are installed, the latest last; a bounded
	// number of them. Rollback goes back to them.
	Earlier []Handler `json:"earlier,omitempty"`
	// Shadow is the handler that runs beside it without effect, nil when there is none.
	Shadow *Handler `json:"shadow,omitempty"`
	// RejectedOptions are what another node asked for when both sides of a split created the table.
	RejectedOptions []TableOptions `json:"rejected_options,omitempty"`
	// Voters are the nodes of which a consistent table needs a majority.
	Voters []string `json:"voters,omitempty"`
}
