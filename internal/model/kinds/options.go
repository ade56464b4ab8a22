package kinds

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// The values of two options, as the help describes them. Writes have flags that take the same.
const (
	AckLevels = "local, one (one other node), quorum (a majority of the known members), all (all " +
		"connected members) or remote (quorum, and a member of another site). Strong tables always wait for at least a majority of the voters"
	TTLValues = "a number of seconds, a value such as 30m, 12h or 7d, or none"
)

// Option declares a field of kv.TableOptions. Its validation, its record in the catalogue when it is
// altered, its flags and its row in 'kvnode table info' follow from the declaration.
type Option struct {
	// Name is the field's name in JSON.
	Name string
	// Usage is the help of the flag, with the name of its value in backquotes. DefaultText says what a new
	// table gets without the flag.
	Usage, DefaultText string
	// IsAlterable is false if the option is fixed when a table is created.
	IsAlterable bool
	field

	// implied is the value that is stored as empty. If it is set, an empty value also matches whatever an
	// existing table has.
	implied string
	// isRare options are shown only if they are set.
	isRare bool
	// isUnstored options are not kept with the table's other options.
	isUnstored bool
	// check returns kv.ErrBadOption if the option has an invalid value. It is called only if that is set.
	check func(kv.TableOptions) error
	// show replaces the text for people.
	show func(kv.TableOptions) string
}

// Options returns the declarations of all table options. Do not change them.
func Options() []Option { return options }

//nolint:gochecknoglobals // it is never written
var options = []Option{
	{
		Name: "documents", field: boolean(func(o *kv.TableOptions) *bool { return &o.Documents }),
		Usage: "a table of JSON documents that people edit: short for --handler json-merge --type ordered_set --storage disk " +
			"--deletes visible --schema true, which other flags override",
		isRare: true, isUnstored: true,
	},
	{
		Name: "if_not_exists", field: boolean(func(o *kv.TableOptions) *bool { return &o.IfNotExists }),
		Usage:  "succeed if a table of this name exists, even with another kind or other options",
		isRare: true, isUnstored: true,
	},
	{
		Name: "type", field: text(func(o *kv.TableOptions) *kv.TableType { return &o.Type }),
		Usage:       "table `TYPE`: set, ordered_set (efficient range and prefix scans), bag (several values for each key; only for strong tables) or redis (for Redis clients)",
		DefaultText: "set; ordered_set for strong and owned tables",
		check:       func(o kv.TableOptions) error { return oneOf("type", o.Type, kv.Set, kv.OrderedSet, kv.Bag, kv.Redis) },
	},
	{
		Name: "consistency", field: text(func(o *kv.TableOptions) *kv.Consistency { return &o.Consistency }),
		Usage: "`KIND` of table: eventual (eventually consistent; stays writable during a network split) or " +
			"strong (strongly consistent; has transactions, needs a majority)",
		DefaultText: "eventual", isRare: true, isUnstored: true,
	},
	{
		Name: "ack", field: text(func(o *kv.TableOptions) *kv.AckLevel { return &o.Ack }), IsAlterable: true,
		Usage: "acknowledgement `LEVEL` of writes: " + AckLevels, DefaultText: "all; quorum for strong tables",
		check: func(o kv.TableOptions) error { return tablerules.CheckAck(o.Ack) },
	},
	{
		Name: "unresolved", field: text(func(o *kv.TableOptions) *kv.Policy { return &o.Unresolved }), IsAlterable: true,
		Usage: "`POLICY` for conflicts when there is no handler: keep (all siblings), lww (the latest write wins) or restart (like lww, " +
			"and the merging node restarts)", DefaultText: "keep",
		check: func(o kv.TableOptions) error {
			return oneOf("unresolved", o.Unresolved, kv.Keep, kv.LWW, kv.RestartNode)
		},
	},
	{
		Name: "deletes", field: text(func(o *kv.TableOptions) *kv.Deletes { return &o.Deletes }), IsAlterable: true,
		Usage: "`MODE` for a delete that conflicts with a write: hidden (the write wins), or visible (both " +
			"are kept as siblings, and the handler decides)",
		DefaultText: "visible if the handler can merge deletes, otherwise hidden",
		check:       func(o kv.TableOptions) error { return oneOf("deletes", o.Deletes, kv.HiddenDeletes, kv.VisibleDeletes) },
	},
	{
		Name: "handler", field: text(func(o *kv.TableOptions) *string { return &o.Handler }), IsAlterable: true,
		Usage: "`PLUGIN` that resolves conflicts", DefaultText: "the plugin named after the table",
		check: checkHandler,
	},
	{
		Name: "merge", field: compound(func(o *kv.TableOptions) *kv.MergeMode { return &o.Merge }), IsAlterable: true,
		isUnstored: true,
	},
	{
		Name: "handler_config", field: compound(func(o *kv.TableOptions) **string { return &o.HandlerConfig }), IsAlterable: true,
		isUnstored: true,
	},
	{
		Name: "removals", field: text(func(o *kv.TableOptions) *kv.Removals { return &o.Removals }), IsAlterable: true,
		Usage: "`RESULT` for the removal of a document, object, array or text that is edited concurrently, under json-merge " +
			"or a plugin with rules: win, or lose (the edit brings it back)",
		DefaultText: string(kv.RemovalsWin), isRare: true, isUnstored: true,
	},
	{
		Name: "schema", field: text(func(o *kv.TableOptions) *string { return &o.Schema }), IsAlterable: true,
		Usage:       "JSON `SCHEMA` that values must match: a file (- for standard input), the JSON itself, true (any JSON) or none",
		DefaultText: kv.NoSchema, implied: kv.NoSchema, isRare: true,
	},
	{
		Name: "history", field: text(func(o *kv.TableOptions) *kv.TTL { return &o.History }), IsAlterable: true,
		Usage: "keep each edit for a `DURATION` such as 30d, to list and undo it; none removes what was kept. It needs a three-way " +
			"table on disk with visible deletes, as --documents creates",
		DefaultText: string(kv.NoTTL), implied: string(kv.NoTTL), isRare: true,
		check: checkHistory,
	},
	{
		Name: "local", field: boolean(func(o *kv.TableOptions) *bool { return &o.Local }),
		Usage: "do not replicate the table",
	},
	{
		Name: "storage", field: text(func(o *kv.TableOptions) *kv.Storage { return &o.Storage }), IsAlterable: true,
		Usage:       "`STORAGE` of the table: memory, or disk to survive a restart of all nodes",
		DefaultText: "the node's --storage; disk for content tables, if a node has --data",
		check:       func(o kv.TableOptions) error { return tablerules.CheckStorage(o.Storage.Canonical()) },
		show:        showStorage,
	},
	{
		Name: "sync", field: text(func(o *kv.TableOptions) *kv.Sync { return &o.Sync }), IsAlterable: true,
		Usage: "`WHEN` a table on disk is synced: always (before a write is acknowledged), at an interval such as 100ms (10s at most), or " +
			"never. With an interval or never, a crash of all nodes at once loses the latest writes",
		DefaultText: string(kv.SyncAlways), implied: string(kv.SyncAlways),
		check: checkSync, show: showSync,
	},
	{
		Name: "order", field: text(func(o *kv.TableOptions) *kv.Order { return &o.Order }), IsAlterable: true,
		Usage: "`WHERE` writes are ordered: any (on the node that receives them) or home (on each key's home " +
			"node, so that connected nodes create no conflicts)",
		DefaultText: string(kv.AnyOrder), implied: string(kv.AnyOrder),
		check: func(o kv.TableOptions) error { return oneOf("order", o.Order, kv.AnyOrder, kv.HomeOrder) },
	},
	{
		Name: "scope", field: text(func(o *kv.TableOptions) *kv.Scope { return &o.Scope }), IsAlterable: true,
		Usage: "`SCOPE` within which --ack and home nodes apply: cluster, or site (requests do not wait for other sites, but conditions " +
			"and counters are atomic only within a site)",
		DefaultText: string(kv.ClusterScope), implied: string(kv.ClusterScope), isRare: true,
		check: func(o kv.TableOptions) error { return oneOf("scope", o.Scope, kv.ClusterScope, kv.SiteScope) },
	},
	{
		Name: "ttl", field: text(func(o *kv.TableOptions) *kv.TTL { return &o.TTL }), IsAlterable: true,
		Usage:       "time to live of keys that are written without one, as a `DURATION`: " + TTLValues,
		DefaultText: string(kv.NoTTL), implied: string(kv.NoTTL),
		check: checkTTL,
	},
	{
		Name: "evict", field: text(func(o *kv.TableOptions) *kv.Eviction { return &o.Evict }), IsAlterable: true,
		Usage: "`POLICY` when a node's memory is full: none (refuse writes) or lru (delete the least recently used " +
			"keys, as a cache does)",
		DefaultText: string(kv.NoEviction), implied: string(kv.NoEviction), isRare: true,
		check: func(o kv.TableOptions) error { return oneOf("evict", o.Evict, kv.EvictLRU, kv.NoEviction) },
	},
	{
		Name: "accept_old_writes", field: boolean(func(o *kv.TableOptions) *bool { return &o.AcceptOldWrites }), IsAlterable: true,
		Usage:  "accept what devices wrote to an earlier table of this name, before a drop or a restore",
		isRare: true,
	},
	{
		Name: "refuse_old_writes", field: boolean(func(o *kv.TableOptions) *bool { return &o.RefuseOldWrites }), IsAlterable: true,
		Usage:  "turn --accept-old-writes off; it is off in a new table",
		isRare: true, isUnstored: true,
	},
	{
		Name: "owned", field: text(func(o *kv.TableOptions) *kv.Grace { return &o.Owned }),
		Usage: "let each node write only keys that start with its name and a slash, and delete them when it has been " +
			"gone for `GRACE`: a duration such as 15s, or forever",
		isRare: true,
	},
	{
		Name: "copies", field: number(func(o *kv.TableOptions) *int { return &o.Copies }), IsAlterable: true,
		Usage:       "`NUMBER` of nodes that store each value of a content table, whose values may have up to 64 GiB",
		DefaultText: "none; every node has every value", isRare: true,
		check: checkCopies,
	},
	{
		Name: "watch_previous", field: boolean(func(o *kv.TableOptions) *bool { return &o.WatchPrevious }),
		Usage:  "let watches deliver the value that each change replaced; only for strong tables",
		isRare: true,
	},
	{
		Name: "shards", field: compound(func(o *kv.TableOptions) *kv.ShardPolicy { return &o.Shards }), IsAlterable: true,
		check: func(o kv.TableOptions) error { return CheckShardPolicy(o.Shards) },
	},
}

// Named returns the declaration of an option. It panics if there is none.
func Named(name string) Option {
	return options[slices.IndexFunc(options, func(option Option) bool { return option.Name == name })]
}

// Flag returns the name of the option's flag.
func (option Option) Flag() string { return strings.ReplaceAll(option.Name, "_", "-") }

// IsStored reports whether the catalogue keeps the option with the table.
func (option Option) IsStored() bool { return !option.isUnstored }

// Shown returns the value of the option's row in 'kvnode table info', or "" if the table has no such row.
// A Compound option has none.
func (option Option) Shown(o kv.TableOptions) string {
	isSet := option.IsSet(o)
	switch {
	case option.Form == Compound, !isSet && (option.isRare || !Of(o).Base().Allows(option.Name)):
		return ""
	case option.show != nil:
		return option.show(o)
	case option.Form == Boolean && isSet:
		return "yes"
	case option.Form == Boolean:
		return "no"
	}
	return cmp.Or(option.Get(o), option.implied)
}

// StorageName spells a storage for people. JSON keeps the value of [kv.OnDisk], which is "disc".
func StorageName(s kv.Storage) string {
	if s == kv.OnDisk {
		return "disk"
	}
	return string(cmp.Or(s, kv.InMemory))
}

func showStorage(o kv.TableOptions) string { return StorageName(o.Storage) }

func showSync(o kv.TableOptions) string {
	if o.Storage != kv.OnDisk {
		return ""
	}
	return string(cmp.Or(o.Sync, kv.SyncAlways))
}

// Form is the form of an option's value.
type Form uint8

// The forms.
const (
	Text Form = iota
	Boolean
	Number
	// Compound options have flags and rows of their own making, and cannot be set from text.
	Compound
)

// field reads and writes one field of kv.TableOptions.
type field struct {
	Form Form
	// get returns "" for the zero value.
	get    func(*kv.TableOptions) string
	set    func(*kv.TableOptions, string)
	assign func(to, from *kv.TableOptions)
}

// IsSet reports whether the option is not zero.
func (f field) IsSet(o kv.TableOptions) bool { return f.get(&o) != "" }

// Get returns the option as text, which is empty if it is zero.
func (f field) Get(o kv.TableOptions) string { return f.get(&o) }

// Set sets an option that is not Compound. Text that is not of the option's form sets it to zero.
func (f field) Set(o *kv.TableOptions, value string) { f.set(o, value) }

func newField[T comparable](form Form, at func(*kv.TableOptions) *T, parse func(string) T) field {
	return field{
		Form: form,
		get: func(o *kv.TableOptions) string {
			var zero T
			if *at(o) == zero {
				return ""
			}
			return fmt.Sprint(*at(o))
		},
		set:    func(o *kv.TableOptions, value string) { *at(o) = parse(value) },
		assign: func(to, from *kv.TableOptions) { *at(to) = *at(from) },
	}
}

func text[T ~string](at func(*kv.TableOptions) *T) field {
	f := newField(Text, at, func(value string) T { return T(value) })
	f.get = func(o *kv.TableOptions) string { return string(*at(o)) }
	return f
}

func boolean(at func(*kv.TableOptions) *bool) field {
	return newField(Boolean, at, func(value string) bool { return value == "true" })
}

func number(at func(*kv.TableOptions) *int) field {
	return newField(Number, at, func(value string) int {
		n, _ := strconv.Atoi(value)
		return n
	})
}

func compound[T comparable](at func(*kv.TableOptions) *T) field { return newField(Compound, at, nil) }
