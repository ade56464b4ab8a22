package kv

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"
)

// Design decisions.
//
// Why is AckAll the default acknowledgement level?
//
// An acknowledged write then survives the loss of any one node, even without disks, provided that another ready node
// was connected. It waits only for ready, connected nodes, so neither a network split nor a node that is copying the
// data blocks anybody.
//
// Why does --site not change acknowledgement levels?
//
// If it did, three nodes in three zones would each be the majority of their own site, and quorum would silently mean
// one node.

// TableType selects how a table's keys are indexed.
type TableType string

// The table types.
const (
	// Set indexes keys by hash, which is fastest but unordered. A strong table keeps its keys in
	// order whatever its type.
	Set TableType = "set"
	// OrderedSet keeps keys in order, so that a pattern with a literal prefix is a range scan.
	OrderedSet TableType = "ordered_set"
	// Bag gives each key a set of values. Put adds to them, [Remover] removes one, and readers get
	// Entry.Values. Only a strong table can be a bag.
	Bag TableType = "bag"
	// Redis is the type of the tables that Redis clients use. A key holds a string, a counter, a hash or
	// a set; see [ValueType]. The table cannot have the options Unresolved, Deletes, Local, Order,
	// Owned, Copies or Shards.
	Redis TableType = "redis"
)

// AckLevel selects how many nodes must have applied a write before the call returns. A write to a
// strong table always waits for a majority of the voters, so only AckAll changes anything there.
type AckLevel string

// The acknowledgement levels. In a table with [SiteScope], AckOne, AckQuorum and AckAll count only the
// members in the site of the node that receives the write.
const (
	// AckLocal returns once this node has applied the write.
	AckLocal AckLevel = "local"
	// AckOne waits for one other node.
	AckOne AckLevel = "one"
	// AckQuorum waits for a majority of the known members, including this node.
	AckQuorum AckLevel = "quorum"
	// AckAll waits for every connected member. It stops waiting for a member that disconnects.
	AckAll AckLevel = "all"
	// AckRemote waits like AckQuorum, and also for one member of another site, so that the write
	// survives the loss of a site. Strong and local tables refuse it.
	AckRemote AckLevel = "remote"
)

// AckLevels returns the levels from AckLocal to AckAll, which any cluster of two nodes can meet. It
// leaves out AckRemote, which needs two sites.
func AckLevels() []AckLevel { return []AckLevel{AckLocal, AckOne, AckQuorum, AckAll} }

// Policy selects what readers see of a conflict in an eventual table that has no handler.
type Policy string

// The policies.
const (
	// Keep shows the latest value and reports the siblings as unresolved.
	Keep Policy = "keep"
	// LWW (last writer wins) shows the version with the latest timestamp. If that is a delete, the
	// key is absent.
	LWW Policy = "lww"
	// RestartNode is like LWW, and also restarts the merging node once for each conflict.
	RestartNode Policy = "restart"
)

// Deletes selects what happens in an eventual table when a delete and a put are concurrent.
type Deletes string

// The treatments of concurrent deletes.
const (
	// HiddenDeletes lets the put win, without a conflict.
	HiddenDeletes Deletes = "hidden"
	// VisibleDeletes keeps the delete as a sibling without a value, so that the handler decides.
	VisibleDeletes Deletes = "visible"
)

// Removals selects what json-merge and plugins with rules make of a removal and a concurrent edit inside what it has removed.
type Removals string

// The treatments of concurrent removals. The rules delete-wins and edit-wins override them for a place.
const (
	// RemovalsWin keeps a removed document, object, array or text removed. This is the default for a new table.
	RemovalsWin Removals = "win"
	// RemovalsLose brings it back as the edit has it, as in the tables that version 0.4.0 has created.
	RemovalsLose Removals = "lose"
)

// Storage selects where a table is stored.
type Storage string

// The kinds of storage.
const (
	// InMemory stores a table only in the memory of its nodes. TableInfo may report it as empty.
	InMemory Storage = "memory"
	// OnDisk also stores a table on disk, so that it survives when all nodes stop. Its value is
	// spelled "disc"; see [Storage.Canonical].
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

// Sync selects whether a write to a table on disk waits for the disk. It is one of the constants,
// or a duration such as "100ms" for which writes may remain only in memory. Strong tables allow
// only SyncAlways.
type Sync string

// The sync modes.
const (
	// SyncAlways acknowledges a write once it is on disk at every node that counts towards its
	// AckLevel.
	SyncAlways Sync = "always"
	// SyncNever acknowledges a write once it is in memory at those nodes. It usually reaches the
	// disk soon afterwards.
	SyncNever Sync = "never"
)

// Patience returns how long a write may wait before it is flushed to disk. It is 0 for SyncAlways
// and for an invalid value.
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

// MaxSync is the longest duration that a Sync may specify, and the longest that a write waits to be
// flushed.
const MaxSync = 10 * time.Second

// Order selects which node orders the writes to a key of an eventual table.
type Order string

// The write orders.
const (
	// AnyOrder lets every node apply unconditional writes by itself. This is the default, which
	// TableInfo reports as empty.
	AnyOrder Order = "any"
	// HomeOrder forwards every write to its key's home node, so that connected nodes create no
	// conflicts. WithContext then acts as a condition, and a batch is atomic only for the keys of
	// each home node; see [RefusedKeysError].
	HomeOrder Order = "home"
)

// Eviction selects whether an eventual table loses keys when the memory of a node is full.
type Eviction string

// The eviction policies.
const (
	// NoEviction keeps every key, so that writes are refused instead. This is the default, which
	// TableInfo reports as empty.
	NoEviction Eviction = "none"
	// EvictLRU deletes approximately the least recently used keys, on all nodes, to make room for
	// writes to any table.
	EvictLRU Eviction = "lru"
)

// Values of TableOptions.Schema.
const (
	// AnyJSON is the schema that accepts any JSON that the handler json-merge can read.
	AnyJSON = "true"
	// NoSchema accepts any bytes. This is the default, which TableInfo reports as empty.
	NoSchema = "none"
)

// MaxSchemaBytes is the maximum size of TableOptions.Schema.
const MaxSchemaBytes = 64 << 10

// TableAlterer is a Store that can change the options of a table.
type TableAlterer interface {
	// AlterTable changes a table's options in the whole cluster. Zero fields of o are left
	// unchanged. Changing Type, Local or Consistency is ErrBadOption, and a strong table can change
	// only Ack, TTL and the numbers in Shards.
	//
	// With OnDisk it returns once every connected member that has a disk has stored the table.
	// InMemory clears Sync.
	AlterTable(ctx context.Context, name string, o TableOptions) (TableInfo, error)
}

// DefaultHandler is a Handler for AlterTable that returns a table to the plugin of its own name. If there is no such
// plugin, the table is left without a handler.
const DefaultHandler = "-"

// TableOptions configures a table. Zero fields mean the defaults. For an eventual table these are
// Set, AckAll, Keep, HiddenDeletes and a handler named like the table. For a strong table they are
// OrderedSet and AckQuorum; it refuses Unresolved, Deletes, Handler, Local, Order and Evict
// with ErrBadOption.
//
// When CreateTable finds that the table exists, an empty Storage, Sync, Order, TTL, Evict, Scope,
// Deletes, Schema or History matches whatever the table has.
//
// The options decide the kind of a table.
type TableOptions struct {
	Type       TableType `json:"type"`
	Ack        AckLevel  `json:"ack"`
	Unresolved Policy    `json:"unresolved"`
	Deletes    Deletes   `json:"deletes"`
	// Handler names the plugin that resolves the table's conflicts. One that can merge deletes brings
	// VisibleDeletes, and one that merges JSON the schema AnyJSON, unless those options were chosen.
	// A new table can name a plugin that is installed later, and refuses writes with ErrNoPlugin until
	// then. A name that is almost that of another plugin is refused at once.
	Handler string `json:"handler"`
	// Local tables are not replicated.
	Local bool `json:"local"`
	// Storage selects where the table is stored. By default an eventual table follows the
	// configuration of the node that creates it. A strong table is stored where the voters store
	// theirs.
	Storage Storage `json:"storage,omitempty"`
	// Sync selects when writes to a table on disk are flushed. The default is SyncAlways, which
	// TableInfo reports as empty.
	Sync Sync `json:"sync,omitempty"`
	// Order selects which node orders the writes to a key. The default is AnyOrder.
	Order Order `json:"order,omitempty"`
	// TTL is the time to live of keys that are written without one. The default is NoTTL, which
	// TableInfo reports as empty.
	TTL TTL `json:"ttl,omitempty"`
	// Evict makes an eventual table a cache. Such a table cannot be owned, three-way or a content
	// table. The default is NoEviction, which TableInfo reports as empty.
	Evict Eviction `json:"evict,omitempty"`
	// Scope selects which members a request may wait for. Strong, content and local tables refuse
	// SiteScope. The default is ClusterScope, which TableInfo reports as empty.
	Scope Scope `json:"scope,omitempty"`
	// AcceptOldWrites makes a three-way table accept what devices wrote to an earlier table of its name.
	// A restore sets it when it has finished.
	AcceptOldWrites bool `json:"accept_old_writes,omitempty"`
	// RefuseOldWrites asks AlterTable to turn AcceptOldWrites off. TableInfo never reports it.
	RefuseOldWrites bool `cbor:"-" json:"refuse_old_writes,omitempty"`
	// Consistency is the kind of table. Strong needs a kvnode.Node, not a bare engine. The field is
	// not encoded in CBOR, because the catalogue and backups record the kind in other ways.
	Consistency Consistency `cbor:"-" json:"consistency,omitempty"`
	// WatchPrevious makes watches deliver the value that each change replaced; see Change.Previous.
	// Only a strong table can have it, and it cannot be altered.
	WatchPrevious bool `json:"watch_previous,omitempty"`
	// Owned, if not empty, makes an eventual table an owned one. Each node or read replica can then
	// only put and delete keys that start with its name and a slash, and its keys are deleted once
	// it has been gone for this long. The table is an OrderedSet, and the option cannot be altered.
	Owned Grace `json:"owned,omitempty"`
	// Copies, if not 0, makes an eventual table a content table, whose values are stored on this many
	// nodes; see [ContentStore]. It is on disk by default if a member has a disk, and cannot be local
	// or owned, or have a handler. The number can be altered, but not from or to 0.
	Copies int `json:"copies,omitempty"`
	// Shards, unless it is zero, spreads a strong table over the cluster. Whether a table is sharded
	// is fixed when it is created.
	Shards ShardPolicy `json:"shards,omitzero"`
	// Merge asks CreateTable or AlterTable for a merge mode. The handler must be installed or built
	// in. Empty means the handler's default for a new table, and matches any existing one. The mode
	// belongs to the handler's activation, so TableInfo reports it in Active and not here.
	Merge MergeMode `cbor:"-" json:"merge,omitempty"`
	// HandlerConfig asks CreateTable or AlterTable for a handler configuration of at most
	// MaxHandlerConfigBytes, which the handler must accept. The empty string means none. nil leaves the
	// configuration unchanged, and matches any existing table. TableInfo reports it in Active.
	HandlerConfig *string `cbor:"-" json:"handler_config,omitempty"`
	// Removals asks CreateTable or AlterTable for a treatment of concurrent removals. Empty leaves it unchanged, and
	// matches any existing table. It stays when the handler or its configuration changes. TableInfo reports it in Active.
	Removals Removals `cbor:"-" json:"removals,omitempty"`
	// Schema is the text of a JSON Schema that refers to no file or URL. A plain eventual table then
	// refuses the values that break it with ErrInvalidValue, except for violations that the key's
	// current value has too. AlterTable removes it with NoSchema, and does not check stored values.
	Schema string `json:"schema,omitempty"`
	// History is how long the edits of each key are kept; see [HistoryStore]. It needs a three-way table on disk with
	// VisibleDeletes. The default is NoTTL, which keeps nothing, and which TableInfo reports as empty. AlterTable with NoTTL
	// removes what was kept.
	History TTL `json:"history,omitempty"`
	// Documents asks CreateTable for a table of JSON documents: the handler json-merge, OrderedSet,
	// OnDisk, VisibleDeletes and the schema AnyJSON. Other fields override these parts, and TableInfo
	// reports only the parts.
	Documents bool `cbor:"-" json:"documents,omitempty"`
	// IfNotExists makes CreateTable accept a table that exists, whatever its kind and options. It
	// suits a program that creates its tables at startup, which an operator may have altered since.
	IfNotExists bool `cbor:"-" json:"if_not_exists,omitempty"`
}

// String formats the options with the names that the command line uses.
func (o TableOptions) String() string {
	s := fmt.Sprintf("type=%s ack=%s unresolved=%s deletes=%s handler=%s local=%t storage=%s sync=%s order=%s ttl=%s",
		o.Type, o.Ack, o.Unresolved, o.Deletes, o.Handler, o.Local, cmp.Or(o.Storage, InMemory), cmp.Or(o.Sync, SyncAlways),
		cmp.Or(o.Order, AnyOrder), cmp.Or(o.TTL, NoTTL))
	if o.WatchPrevious {
		s += " watch_previous=true"
	}
	if o.Evict != "" {
		s += " evict=" + string(o.Evict)
	}
	if o.Scope != "" {
		s += " scope=" + string(o.Scope)
	}
	if o.AcceptOldWrites {
		s += " accept_old_writes=true"
	}
	if o.Schema != "" {
		s += fmt.Sprintf(" schema=%.100s", o.Schema)
	}
	if o.History != "" {
		s += " history=" + string(o.History)
	}
	if o.Copies != 0 {
		s += fmt.Sprintf(" copies=%d", o.Copies)
	}
	if o.Owned != "" {
		s += " owned=" + string(o.Owned)
	}
	if p := o.Shards; !p.IsZero() {
		s += fmt.Sprintf(" shards=%d..%d key_group_separator=%q shard_keys=%s shard_bytes=%s shard_load=%s", cmp.Or(p.Min, 1), p.Max,
			p.Separator, shardLimitText(p.Keys), shardLimitText(cmp.Or(p.Bytes, DefaultShardBytes)), shardLimitText(p.Load))
	}
	return s
}

func shardLimitText(limit int64) string {
	if limit == 0 || limit == NoShardLimit {
		return "none"
	}
	return strconv.FormatInt(limit, 10)
}

// TableInfo describes a table as the local node sees it. Conflicts, Unstable and the handlers apply
// only to eventual tables.
type TableInfo struct {
	Name      string       `json:"name"`
	Epoch     uint64       `json:"epoch"`
	Options   TableOptions `json:"options"`
	Keys      int          `json:"keys"`
	Bytes     int64        `json:"bytes"`
	Conflicts int          `json:"conflicts"`
	// Undecided is the number of Conflicts that need a person: those that are Kept, Failed, Quarantined or
	// Disabled. In a table with a handler it may lag by some seconds.
	Undecided int `json:"undecided,omitempty"`
	// TotalBytes is the size of a content table with all its values, each counted once. Its Bytes include
	// only the chunks that this node stores. It is 0 for other tables.
	TotalBytes int64 `json:"total_bytes,omitempty"`
	// Expiring is the number of Keys that have an expiry time. It is 0 for a strong table.
	Expiring int `json:"expiring,omitempty"`
	// History is zero unless this node keeps edits of the table.
	History HistoryInfo `json:"history,omitzero"`
	// Counts is what this node has done with an eventual table.
	Counts TableCounts `json:"counts,omitzero"`
	// Unstable counts the writes that some known member has not confirmed yet.
	Unstable int `json:"unstable"`
	// Active is the active handler, or nil if none is installed.
	Active *Handler `json:"active,omitempty"`
	// Earlier lists a limited number of previous handlers whose modules are still installed, oldest
	// first. Store.Rollback returns to them.
	Earlier []Handler `json:"earlier,omitempty"`
	// Shadow is the table's shadow, or nil; see Store.ActivateShadow.
	Shadow *Handler `json:"shadow,omitempty"`
	// RejectedOptions holds the options that lost when both sides of a network split created the
	// table.
	RejectedOptions []TableOptions `json:"rejected_options,omitempty"`
	// Home names the home node of an eventual Redis table. It is empty just after the table is created.
	Home string `json:"home,omitempty"`
	// Voters names the nodes of which a strong table needs a majority.
	Voters []string `json:"voters,omitempty"`
	// Indexes lists the table's indexes, oldest first.
	Indexes []IndexInfo `json:"indexes,omitempty"`
	// Jobs lists the table's running jobs and its 16 most recently finished ones, by ID. For an eventual
	// table it has the build of each index on this node.
	Jobs []Job `json:"jobs,omitempty"`
	// Existed is set by CreateTable if the table was there already.
	Existed bool `json:"existed,omitempty"`
}

// TableCounts counts what one node has done with an eventual table since it started. The sums over
// all nodes are those of the cluster.
type TableCounts struct {
	// Hits and Misses count the reads of keys that existed and that did not. Only Redis tables and
	// tables that evict count them.
	Hits   uint64 `json:"hits"`
	Misses uint64 `json:"misses"`
	// Evicted and Expired count the keys that the node has deleted for those reasons.
	Evicted uint64 `json:"evicted"`
	Expired uint64 `json:"expired"`
	// RoutineMerges counts the siblings that were left out of the conflict journal, such as those of
	// counters in a table with SiteScope. Several nodes may count the same siblings.
	RoutineMerges uint64 `json:"routine_merges,omitempty"`
}
