package kinds

import (
	"cmp"

	"github.com/kvnode/kvnode/kv"
)

// row describes one kind. The exported methods of Kind explain the columns.
type row struct {
	name, summary, flags string
	base                 Kind
	// traits, excludes and ignores add to those of the base.
	traits Traits
	// excludes lists the options that the kind cannot have, in the order in which they are checked. It
	// allows all others.
	excludes []exclusion
	// ignores lists further options that it cannot have, but that its store does not look at.
	ignores      []exclusion
	refuses      refusals
	backupFormat int
	precedence   int
}

// exclusion refuses an option if it is set. With only, it refuses just that value, and with except, all
// other values.
type exclusion struct {
	option, only, except string
	// leavesChoice says that several values remain, so that the kind still allows the option.
	leavesChoice bool
	// text follows the error, which is kv.ErrBadOption unless err is set.
	text string
	err  error
}

// refusals has the text of the error for each verb that a kind refuses. {table} stands for the table's name.
type refusals [numVerbs]string

// and returns r with more refusals, which replace those of the same verb.
func (r refusals) and(more refusals) refusals {
	for v := range r {
		r[v] = cmp.Or(more[v], r[v])
	}
	return r
}

//nolint:gochecknoglobals // it is never written, and requests read it without building it again
var rows = [numKinds]row{
	Eventual: {
		name: "eventual", summary: "stays writable during a network split, and merges concurrent writes",
		base: Eventual, backupFormat: 1, precedence: 1,
		excludes: []exclusion{
			{option: "watch_previous", text: "watch_previous: an eventual table has no single order of changes, and its watches skip states: use a strong table"},
			{option: "shards", text: "shards: only a strong table can be sharded: create one with --consistency strong, or spread large values with --copies"},
			{option: "type", only: string(kv.Bag), leavesChoice: true, text: "type: only a strong table can be a bag: add --consistency strong, or use the handler set-union"},
		},
		refuses: eventualRefusals(),
	},
	Local: {
		name: "local", summary: "has separate keys on each node", flags: "--local",
		base: Eventual, backupFormat: 1, precedence: 1,
		traits: Unreplicated,
		excludes: withoutDocuments("a local", []exclusion{
			{option: "order", only: string(kv.HomeOrder), text: `order "home": the keys of a local table have no home node other than the one that stores them`},
			{option: "scope", only: string(kv.SiteScope), text: "scope: a local table never waits for another node: leave it out"},
			{
				option: "ack", only: string(kv.AckRemote), leavesChoice: true, err: kv.ErrUnsupported,
				text: "a local table is not replicated, so it has no ack=remote: use a table without --local",
			},
		}),
		refuses: eventualRefusals(),
	},
	Owned: {
		name: "owned", summary: "each node writes its own keys, which are deleted when it is gone", flags: "--owned GRACE",
		base: Eventual, backupFormat: 4, precedence: 0,
		traits: OwnedKeys | NoThreeWay,
		excludes: withoutDocuments("an owned", []exclusion{
			{option: "type", only: string(kv.Set), leavesChoice: true, text: cannotHave("an owned", "type set")},
			{option: "local", text: cannotHave("an owned", "local")},
			{option: "order", only: string(kv.HomeOrder), text: cannotHave("an owned", "order home")},
			{option: "deletes", only: string(kv.VisibleDeletes), text: cannotHave("an owned", "deletes visible")},
			{option: "ttl", except: string(kv.NoTTL), text: cannotHave("an owned", "ttl")},
			{option: "evict", only: string(kv.EvictLRU), text: "evict: the owners of an owned table would write its keys again: leave one of the options out"},
			{option: "copies", text: contentIsShared},
		}),
		refuses: eventualRefusals().and(refusals{Update: onlyByOwner, Incr: onlyByOwner}),
	},
	Content: {
		name: "content", summary: "stores large values, each on only some nodes", flags: "--copies NUMBER",
		base: Eventual, backupFormat: 1, precedence: 2,
		traits: References | Forwarded | NoHandler | NoThreeWay,
		excludes: withoutDocuments("a content", []exclusion{
			{option: "local", text: contentIsShared},
			{option: "owned", text: contentIsShared},
			{option: "handler", err: kv.ErrUnsupported, text: "a content table " + hasNoHandler},
			{option: "evict", only: string(kv.EvictLRU), text: "evict: the values of a content table are not in memory: leave one of the options out"},
			{option: "scope", only: string(kv.SiteScope), text: "scope: the values of a content table may be in another site: leave one of the options out"},
		}),
		ignores: handlerOptions("content"),
		refuses: eventualRefusals().and(refusals{
			MatchValues: needsValues("a pattern for values"),
			Incr:        needsValues("a counter"),
			Functions:   needsValues("a function"),
			Indexes:     "{table} is a content table, whose values are not on every node: keep the fields to look up in a table without --copies, and index that",
			Shards:      notSharded,
			Handlers:    "{table} is a content table, which " + hasNoHandler,
			Replay:      "a content table " + hasNoHandler,
		}),
	},
	Redis: {
		name: "redis", summary: "serves Redis clients, and stays writable during a network split", flags: "--type redis",
		base: Eventual, backupFormat: 6, precedence: 2,
		traits:   TypedValues | SingleHome | Forwarded | NoThreeWay,
		excludes: redisExclusions(),
		refuses: eventualRefusals().and(refusals{
			Functions: redisHasNoFunctions,
			Indexes:   "a Redis table has no indexes: use SCAN, or keep JSON documents in a table of another type",
		}),
	},
	Strong: {
		name: "strong", summary: "has transactions and no conflicts, and needs a majority", flags: "--consistency strong",
		base: Strong, backupFormat: 1, precedence: 3,
		traits: Linearizable | NoHandler,
		excludes: withoutDocuments("a strong", []exclusion{
			{option: "unresolved", text: "unresolved: " + strongHasNoConflicts},
			{option: "deletes", text: "deletes: " + strongHasNoConflicts},
			{option: "handler", text: "handler: " + strongHasNoConflicts},
			{option: "order", text: "order: a majority orders the writes of a strong table: leave it out"},
			{option: "evict", except: string(kv.NoEviction), text: "evict: a strong table is on disk, and never loses a key: use an eventual table"},
			{option: "scope", except: string(kv.ClusterScope), text: "scope: a strong table waits for a majority, in whichever sites: use an eventual table"},
			{
				option: "ack", only: string(kv.AckRemote), leavesChoice: true, err: kv.ErrUnsupported,
				text: "a strong table has no ack=remote: leave it out, and run three sites so that every majority spans two",
			},
			{option: "accept_old_writes", text: "accept_old_writes: " + strongIsNotOffline},
			{option: "refuse_old_writes", text: "refuse_old_writes: " + strongIsNotOffline},
			{option: "local", text: "local: a strong table is replicated: leave it out"},
			{option: "sync", except: string(kv.SyncAlways), text: "sync: a strong table is always synced: leave it out"},
		}),
		ignores: append(handlerOptions("strong"),
			exclusion{option: "owned", text: "only an eventual table can be owned: in a strong table, use keys with a time to live"},
			exclusion{option: "copies", text: "only an eventual table can have copies: leave one of the options out"}),
		refuses: strongRefusals().and(refusals{Shards: notSharded}),
	},
	StrongRedis: {
		name: "strong-redis", summary: "serves Redis clients, and needs a majority", flags: "--consistency strong --type redis",
		base: Strong, backupFormat: 6, precedence: 3,
		traits:   TypedValues | Forwarded,
		excludes: redisExclusions(),
		refuses: strongRefusals().and(refusals{
			Functions:    redisHasNoFunctions,
			Transactions: "a Redis table has only the transactions and locks of Redis: use MULTI, EVAL or SET with NX",
			Indexes:      redisHasNoLayout,
			Transform:    redisHasNoLayout,
			Shards:       notSharded,
		}),
	},
	Bag: {
		name: "bag", summary: "is a strong table with several values for each key", flags: "--consistency strong --type bag",
		base: Strong, backupFormat: 3, precedence: 3,
		traits: ManyValues,
		refuses: strongRefusals().and(refusals{
			Value:        "{table} is a bag, whose keys have several values: use Get",
			Update:       needsOneValue("an update"),
			Incr:         needsOneValue("incr"),
			Functions:    needsOneValue("a function"),
			CompareValue: needsOneValue("a condition on the value"),
			Shards:       notSharded,
		}),
	},
	Sharded: {
		name: "sharded", summary: "is a strong table that is spread over the cluster", flags: "--consistency strong --shards MIN..MAX",
		base: Strong, backupFormat: 5, precedence: 3,
		traits: KeyRanges | Forwarded,
		excludes: []exclusion{{
			option: "ack", only: string(kv.AckAll), leavesChoice: true, err: kv.ErrUnsupported,
			text: "a sharded table has no ack=all: leave it out, since a majority of the copies has every write",
		}},
		refuses: strongRefusals().and(refusals{Indexes: shardsHaveNoLayout, Transform: shardsHaveNoLayout}),
	},
}

// The texts that the table has more than once.
const (
	contentIsShared      = "a table with copies cannot be local or owned: leave one of the options out"
	hasNoHandler         = "has no handler: use --unresolved, or 'kvnode conflict resolve'"
	notSharded           = "{table} is not sharded: create a table with --consistency strong --shards 1..16"
	onlyByOwner          = "this is an owned table: put or delete each key by name at its owner, without a condition or expiry"
	redisHasNoFunctions  = "a Redis table has no functions: use EVAL"
	redisHasNoLayout     = "a Redis table has no indexes or transforms: use SCAN and EVAL, or a table of another type"
	shardsHaveNoLayout   = "a sharded table has no indexes or transforms: use a table without --shards, or scan and update its keys"
	strongHasNoConflicts = "a strong table has no conflicts: leave it out"
)

func eventualRefusals() refusals {
	needsStrong := func(feature string) string {
		return "{table} is an eventual table: " + feature + " needs a table with --consistency strong"
	}
	return refusals{
		Remove:       needsStrong("deleting by value"),
		Transform:    needsStrong("a transform"),
		Shards:       needsStrong("sharding"),
		Transactions: "{table} is an eventual table: a transaction needs tables with --consistency strong",
	}
}

func strongRefusals() refusals {
	const hasNoConflicts = "{table} is a strong table, which has no conflicts and no handler"
	return refusals{
		Explain:   "{table} is a strong table, which has one version of each key, and nothing to explain",
		Conflicts: hasNoConflicts,
		Handlers:  hasNoConflicts,
		Replay:    hasNoConflicts,
	}
}

func redisExclusions() []exclusion {
	return withoutDocuments("a Redis", []exclusion{
		{option: "order", except: string(kv.AnyOrder), text: cannotHave("a Redis", "order")},
		{option: "deletes", except: string(kv.VisibleDeletes), text: cannotHave("a Redis", "deletes")},
		{option: "unresolved", except: string(kv.LWW), text: cannotHave("a Redis", "unresolved")},
		{option: "local", text: cannotHave("a Redis", "local")},
		{option: "owned", text: cannotHave("a Redis", "owned")},
		{option: "copies", text: cannotHave("a Redis", "copies")},
		{option: "shards", err: kv.ErrUnsupported, text: "a Redis table cannot be sharded, because a script may use any of its keys: use several tables"},
	})
}

func handlerOptions(kind string) []exclusion {
	why := ": a " + kind + " table has no conflict handler: leave the option out"
	return []exclusion{
		{option: "merge", text: "merge" + why},
		{option: "handler_config", text: "handler configuration" + why},
		{option: "removals", text: "removals" + why},
	}
}

func cannotHave(kind, option string) string {
	return kind + " table cannot have the option " + option + ": leave it out"
}

func needsValues(feature string) string {
	return "{table} is a content table: " + feature + " needs a table without --copies"
}

func needsOneValue(feature string) string {
	return feature + " needs one value for each key, and {table} is a bag: read the key, and put or remove values, in a transaction"
}
